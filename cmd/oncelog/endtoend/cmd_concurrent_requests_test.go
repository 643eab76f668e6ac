package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// The tests in this file cover commands that send requests concurrently, to be fast despite network latency.

// newRequestBarrier returns a function that blocks until the given number of callers have arrived. The test fails if
// they do not arrive in time.
func newRequestBarrier(t *testing.T, callers int64) (arrive func()) {
	t.Helper()
	var come atomic.Int64
	complete := make(chan struct{})
	release := sync.OnceFunc(func() { close(complete) })
	return func() {
		if come.Add(1) == callers {
			release()
		}
		select {
		case <-complete:
		case <-time.After(startTimeout):
			t.Errorf("got %d requests in flight, want %d", come.Load(), callers)
			release()
		}
	}
}

// TestCommandsSendRequestsConcurrently holds some requests of a command back until there is one for each topic or
// partition. The command must still print its results in order.
func TestCommandsSendRequestsConcurrently(t *testing.T) {
	t.Parallel()
	const n = 4
	g, other := newServerProcess(t), newServerProcess(t)
	for i := range n {
		g.createTopic(fmt.Sprint("t", i), n, openapi.TopicConfig{})
		for p := range n {
			g.appendRecords(fmt.Sprint("t", i), p, textRecord(fmt.Sprintf("anna %d %d", i, p)))
		}

		// The lists ask only about topics that have a consumer or a source.
		g.oncelog("consumers", "seek", fmt.Sprint("t", i), "audit", "--to", "earliest")
		g.oncelog("source", "set", fmt.Sprint("t", i), "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
	}

	for _, c := range []struct{ command, held, prints string }{
		{"consume t0 --url URL", `^GET /topics/t0/partitions/\d/records`, "anna 0 0\nanna 0 1\nanna 0 2\nanna 0 3\n"},
		{"consumers seek t0 app --to latest --url URL", `^P\w+ /topics/t0/consumers/app/`, ""},
		{"consumers list --url URL", `/consumers$`, "app"},
		{"source list --url URL", `/source$`, ""},
		{"push list --url URL", `/consumers$`, ""},
		{"producers list t0 --url URL", `/producers$`, ""},
		{"verify --url URL", `/batches$`, "16 partitions, 16 batches, 16 records"},
		{"copy URL " + other.url, `^GET /topics/t\d/partitions/0/records`, ""},
		{
			"erase --contains anna --yes --url URL", `/erase$`,
			"t0: 4 records match\n  0:0  anna 0 0\n  1:0  anna 0 1\n  2:0  anna 0 2\nt1: ",
		},
		{"topic trim t0 --before latest --url URL", `^(POST|DELETE) `, ""},
	} {
		held, arrive, seen := regexp.MustCompile(c.held), newRequestBarrier(t, n), new(atomic.Bool)
		proxy := startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
			if held.MatchString(r.Method + " " + r.URL.Path) {
				seen.Store(true)
				arrive()
			}
			return false
		})

		got := g.oncelog(strings.Fields(strings.Replace(c.command, "URL", proxy, 1))...)
		if !seen.Load() {
			t.Errorf("%s: got no request that matches %s", c.command, c.held)
		}
		if !strings.Contains(got, c.prints) {
			t.Errorf("%s printed %q, want %q in it", c.command, got, c.prints)
		}
		if strings.HasPrefix(c.command, "copy") {
			expectCopy(t, g, other, "t3")
		}
	}
}

func TestCopyMarksOnlyTheConsumerThatItCreates(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("empty", 1, openapi.TopicConfig{})
	from.createTopic("t", 2, openapi.TopicConfig{})

	for _, want := range []bool{true, false} {
		from.appendRecords("t", 0, textRecord("one"))
		from.appendRecords("t", 1, textRecord("one"))
		to.oncelog("copy", from.url, to.url, "t", "empty", "t")
		expectCopy(t, from, to, "t")
		list, err := from.client.Consumers(t.Context(), "t", producer.Page{})
		if err != nil || len(list.Items) != 1 || list.Items[0].Scheduled != want {
			t.Fatalf("got %+v, %v; want scheduled: %t", list.Items, err, want)
		}
		_, err = from.client.SetScheduled(t.Context(), "t", list.Items[0].Name, false)
		must(t, err)
	}
}

// TestImportSpreadsItsLines imports lines of eight partitions in batches of five lines at most. Each partition must
// keep its order, and nothing may be stored after a bad line.
func TestImportSpreadsItsLines(t *testing.T) {
	t.Parallel()
	const lines, partitions = 100, 8
	g := newServerProcess(t)
	for topic, c := range map[string]struct {
		line60 string
		code   int
		stored int // the lines before this one are stored, and no others
	}{
		"plain":    {string(kibLine(60)), exitOK, lines},
		"repeated": {`{"id":"59","customer":"another"}`, exitFailure, lines},
		"escaped":  {`{"id":"5\u0039","customer":"another"}`, exitFailure, lines},
		"no-id":    {`{"customer":"another"}`, exitFailure, 60},
		"no-json":  {`{"id":60,"customer":"another",`, exitFailure, 60},
	} {
		g.createTopic(topic, partitions, openapi.TopicConfig{})
		var input string
		want := make([]string, partitions)
		for id := range lines {
			line := string(kibLine(id)) + "\n"
			if id == 60 && topic != "plain" {
				line = c.line60 + "\n"
			} else if id < c.stored {
				want[batch.KeyPartition(fmt.Append(nil, "c", id), partitions)] += line
			}
			input += line
		}

		arrive := newRequestBarrier(t, 4)
		proxy := startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPost {
				arrive()
			}
			return false
		})

		code, output := importFile(t, writeTempFile(t, input), topic, "--idempotency-key-from=each:/id",
			"--key-from=body:/customer", "--batch-bytes=5200", "--url", proxy)
		if code != c.code || code != exitOK && !strings.Contains(output, "line 61 ") {
			t.Errorf("%s: got exit code %d with %q, want %d; a failure must name line 61", topic, code, output, c.code)
		}
		if got := g.oncelog("consume", topic); got != strings.Join(want, "") {
			t.Errorf("%s: got %d lines, want those before line %d, in order", topic, strings.Count(got, "\n"), c.stored)
		}
	}
}

// importFile runs produce on a file, which unlike a pipe never makes it send a batch early.
func importFile(t *testing.T, file string, args ...string) (code int, output string) {
	t.Helper()
	in, err := os.Open(file)
	must(t, err)
	defer in.Close()
	cmd := exec.Command("oncelog", append([]string{"produce"}, args...)...)
	cmd.Stdin = in
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

func TestResendAtOnceKeepsEachKeysOrder(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--push-allow", "127.0.0.1")
	checkResendOrder(t, g, func(letters int) {
		printed := strings.Split(g.oncelog("push", "resend", "t", "shop", "--all"), "\n")
		for offset := range letters {
			if !strings.HasPrefix(printed[offset], fmt.Sprintf("partition 0 offset %d  accepted", offset)) {
				t.Fatalf("line %d is %q, want that offset to be accepted", offset, printed[offset])
			}
		}
	})
}

func TestPageResendsAtOnce(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	checkResendOrder(t, g, func(letters int) {
		p := openPage(t, g)
		p.visit("#/consumers/t/shop", "shop – oncelog")
		p.waitForText("#letters-open", fmt.Sprint(letters, " open"))
		p.clickButton(`[aria-label="Dead letters"]`, "Resend all")
		p.waitForText("#letters-report", fmt.Sprintf("%d of %[1]d dead letters were delivered.", letters))
	})
}

// checkResendOrder makes four letters for each of six customers, and checks what their push with a concurrency of 4 sends
// during resendAll.
func checkResendOrder(t *testing.T, g *serverProcess, resendAll func(letters int)) {
	t.Helper()
	const letters, customers, concurrency = 24, 6, 4
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.createTopic("dead", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, customerRecords(0, letters, customers, "")...)
	g.putPush("t", "shop", openapi.PushRequest{URL: newFaultyHandler(t).URL, DeadLetterTopic: "dead", MaxAttempts: new(1)})
	g.awaitOpenDeadLetters("t", letters)

	var mu sync.Mutex
	got, busy, arrive := map[string][]int{}, map[string]bool{}, newRequestBarrier(t, concurrency)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		event, _ := strconv.Atoi(string(body))
		key := r.Header.Get("Oncelog-Key")
		mu.Lock()
		if busy[key] || len(busy) == concurrency {
			t.Errorf("got event %d of %s while %v are in flight, want one per key and at most %d",
				event, key, busy, concurrency)
		}

		got[key], busy[key] = append(got[key], event), true
		mu.Unlock()
		arrive()
		mu.Lock()
		defer mu.Unlock()
		delete(busy, key)
	}))
	defer target.Close()
	g.putPush("t", "shop", openapi.PushRequest{URL: target.URL, DeadLetterTopic: "dead", Concurrency: new(concurrency)})

	resendAll(letters)
	g.awaitOpenDeadLetters("t", 0)

	mu.Lock()
	defer mu.Unlock()
	if len(got) != customers {
		t.Errorf("got events of %d keys, want %d", len(got), customers)
	}
	for key, events := range got {
		if len(events) != letters/customers || !slices.IsSorted(events) {
			t.Errorf("got the events %v for %s, want %d in order", events, key, letters/customers)
		}
	}
}
