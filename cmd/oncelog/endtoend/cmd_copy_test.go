package endtoend

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestCopyThroughKills kills the command, and sometimes one of the servers, while records keep arriving. A final run
// must complete the copy. The test fails if copy uses a new idempotency key in each run.
func TestCopyThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	copyThroughKills(t, newServerProcess(t), newServerProcess(t))
}

func copyThroughKills(t *testing.T, from, to *serverProcess) {
	t.Helper()
	r := rand.New(rand.NewPCG(randomSeed(t), 0))
	retention, small := int64(1<<40), int64(8<<10)
	from.createTopic("mixed", 3, openapi.TopicConfig{RetentionBytes: &retention, MaxBatchBytes: &small})
	appendForms(t, from, "mixed", 1)
	produceMixed(t, from, 5000)
	if _, err := from.client.Trim(t.Context(), "mixed", 2, 100); err != nil {
		t.Fatal(err)
	}

	for round := range 6 {
		c := to.startCommand("copy", from.url, to.url, "mixed")
		if round > 0 {
			produceMixed(t, from, 1000)
		}

		time.Sleep(time.Duration(r.IntN(150)) * time.Millisecond) // the kill is to come at any moment
		switch round % 3 {
		case 1:
			to.restart(true)
		case 2:
			from.restart(true)
		}

		if err := c.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		c.cmd.Wait() //nolint:errcheck // it was killed
		t.Logf("killed after %d of %d records", countAppended(t, to, "mixed"), countAppended(t, from, "mixed"))
	}

	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "mixed")
	topic, err := to.client.Topic(t.Context(), "mixed")
	if err != nil || topic.RetentionBytes != retention || topic.MaxBatchBytes != small {
		t.Errorf("Topic = %+v, %v; want the source's retention and batch limit", topic, err)
	}
}

// If the source topic is recreated during a copy, its offsets belong to other records, so copy must stop.
func TestCopyNoticesANewSource(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	create := func() {
		from.createTopic("t", 1, openapi.TopicConfig{})
		appendForms(t, from, "t", 0)
	}

	create()
	f := newReadProxy(t, from, func(_ int, _ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Get("offset") == "0" {
			from.oncelog("topic", "delete", "t")
			create()
		}
		return false
	})

	if output := to.startCommand("copy", f.URL, to.url).wait(exitFailure); !strings.Contains(output, "position-lost") ||
		countAppended(t, to, "t") > 0 {
		t.Errorf("copy printed %q, want position-lost and an empty target", output)
	}
}

// After a restore of either server, the position of earlier runs no longer tells what the target has.
func TestCopyAfterARestore(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for i, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			from, to := newServerProcess(t), newServerProcess(t)
			g, file := []*serverProcess{from, to}[i], filepath.Join(t.TempDir(), "backup")
			from.createTopic("t", 1, openapi.TopicConfig{})
			appendForms(t, from, "t", 0)
			to.oncelog("copy", from.url, to.url)

			appendForms(t, from, "t", 0)
			g.oncelog("backup", file)
			to.oncelog("copy", from.url, to.url)

			g.stop()
			g.data += "-restored"
			g.oncelog("restore", file, g.data)
			g.start()
			appendForms(t, from, "t", 0)

			_, advice, _ := strings.Cut(to.startCommand("copy", from.url, to.url).wait(exitFailure), "run: oncelog ")
			from.oncelog(strings.Fields(strings.Replace(advice, "OFFSET", fmt.Sprint(countAppended(t, to, "t")), 1))...)
			to.oncelog("copy", from.url, to.url)
			expectCopy(t, from, to, "t")
		})
	}
}

func TestCopyNoticesANewTarget(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	appendForms(t, from, "t", 0)

	f := newReadProxy(t, from, func(_ int, _ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("cursor") && countAppended(t, to, "t") > 0 {
			to.oncelog("topic", "delete", "t")
			to.createTopic("t", 1, openapi.TopicConfig{})
		}
		return false
	})

	if output := to.startCommand("copy", f.URL, to.url).wait(exitFailure); !strings.Contains(output, "created again during the copy") {
		t.Errorf("copy printed %q, want it to report the recreated topic", output)
	}

	c := transfer.Copier{Source: from.client, Target: to.client}
	work, err := c.Plan(t.Context())
	must(t, err)
	to.oncelog("topic", "delete", "t")
	to.createTopic("t", 1, openapi.TopicConfig{})
	if _, err := c.Next(t.Context(), &work[0]); err == nil || countAppended(t, to, "t") > 0 {
		t.Errorf("with a plan for the deleted topic, Next = %v, want an error and an empty target", err)
	}
}

// TestCopyResumesAfterAnUncommittedBatch lets the command find what an earlier run has stored but not committed, while
// the source has grown.
func TestCopyResumesAfterAnUncommittedBatch(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 2, openapi.TopicConfig{})

	for range 2 {
		appendForms(t, from, "t", 0)
		to.oncelog("copy", from.url, to.url)
		expectCopy(t, from, to, "t")
	}

	topic, err := to.client.Topic(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}

	half := countAppended(t, from, "t") / 2
	appendForms(t, from, "t", 0)
	if _, err := from.client.CommitPosition(t.Context(), "t", "copy-"+topic.ID, 0,
		openapi.CommitRequest{NextOffset: half, Rewind: true}); err != nil {
		t.Fatal(err)
	}

	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "t")
}

// singleBatchTransport makes a server return one batch at a time, as if its memory were short.
type singleBatchTransport struct{}

func (singleBatchTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	q := r.URL.Query()
	if q.Has("maxBytes") {
		q.Set("maxBytes", "1")
		r.URL.RawQuery = q.Encode()
	}
	return http.DefaultTransport.RoundTrip(r)
}

// TestCopyResumesFromShorterResponses interrupts the command between a batch and its commit. Then the source returns less.
func TestCopyResumesFromShorterResponses(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	appendForms(t, from, "t", 0)
	appendForms(t, from, "t", 0)

	c := transfer.Copier{Source: from.client, Target: to.client}
	run := func() {
		t.Helper()
		work, err := c.Plan(t.Context())
		must(t, err)
		for p := &work[0]; p.Offset < p.End; {
			_, err := c.Next(t.Context(), p)
			must(t, err)
		}
		expectCopy(t, from, to, "t")
	}

	run()
	topic, err := to.client.Topic(t.Context(), "t")
	must(t, err)
	_, err = from.client.CommitPosition(t.Context(), "t", "copy-"+topic.ID, 0, openapi.CommitRequest{Rewind: true})
	must(t, err)
	c.Source, err = producer.NewClient(from.url, producer.WithTransport(singleBatchTransport{}))
	must(t, err)
	run()
}

// TestCopyTrimmed trims the source where the copy was interrupted between a batch and its commit.
func TestCopyTrimmed(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})

	var all, want []openapi.StoredRecord
	grow := func() {
		t.Helper()
		appendForms(t, from, "t", 0) // five records
		now := storedRecords(t, from, "t", 0)
		all = append(all, now[len(now)-5:]...)
	}

	c := transfer.Copier{Source: from.client, Target: to.client}

	// interrupted copies one batch without committing the position. It trims the source between the plan and the copy.
	interrupted := func(trim int64) {
		t.Helper()
		work, err := c.Plan(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		p := work[0]
		consumer, err := from.client.Consumer(t.Context(), "t", p.Consumer)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := from.client.Trim(t.Context(), "t", 0, trim); err != nil {
			t.Fatal(err)
		}

		for n := int64(0); n == 0; {
			if n, err = c.Next(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
		}

		at := openapi.CommitRequest{NextOffset: consumer.Partitions[0].NextOffset, Rewind: true}
		if _, err := from.client.CommitPosition(t.Context(), "t", p.Consumer, 0, at); err != nil {
			t.Fatal(err)
		}
	}

	finish := func(trim int64) {
		t.Helper()
		if _, err := from.client.Trim(t.Context(), "t", 0, trim); err != nil {
			t.Fatal(err)
		}
		if output := to.startCommand("copy", from.url, to.url).wait(0); !strings.Contains(output, "t/0: records may be missing") {
			t.Errorf("copy printed %q, want a warning that records may be missing", output)
		}
		if got := storedRecords(t, to, "t", 0); !reflect.DeepEqual(got, want) {
			t.Errorf("got %d records, want %d:\n%+v", len(got), len(want), got)
		}
	}

	grow()
	interrupted(0)
	want = all
	finish(3)
	grow()
	interrupted(7) // which copies record 7
	want = append(want[:5:5], all[7:]...)
	finish(7)
	grow()
	interrupted(11)
	grow()
	want = append(want, all[11], all[13], all[14])
	want = append(want, all[15:]...)
	finish(13)
}

// TestCopyBack copies to a server that still has the records that the other one got from it.
func TestCopyBack(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	old, next := newServerProcess(t), newServerProcess(t)
	old.createTopic("t", 2, openapi.TopicConfig{})
	appendForms(t, old, "t", 0)
	appendForms(t, old, "t", 1)
	next.oncelog("copy", old.url, next.url)
	appendForms(t, next, "t", 1)

	for range 2 {
		output := old.startCommand("copy", next.url, old.url).wait(exitFailure)
		if !strings.Contains(output, "oncelog consumers seek t copy-") {
			t.Errorf("copy printed %q, want the advice to seek", output)
		}
	}

	topic, err := old.client.Topic(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}

	next.oncelog("consumers", "seek", "t", "copy-"+topic.ID, "--partition", "0", "--to", "5")
	next.oncelog("consumers", "seek", "t", "copy-"+topic.ID, "--partition", "1", "--to", "5")
	old.oncelog("copy", next.url, old.url)
	expectCopy(t, next, old, "t")

	// Resuming from the position of the first copy would duplicate the records that were copied back.
	next.startCommand("copy", old.url, next.url).wait(exitFailure)
	expectCopy(t, old, next, "t")
}

// The source is unavailable between a batch and its commit, until the batch's idempotency key has expired in the
// target.
func TestCopyOutlastsItsKeys(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	short := int64(1000)
	from.createTopic("t", 1, openapi.TopicConfig{IdempotencyMs: &short})
	appendForms(t, from, "t", 0)

	var once sync.Once
	f := newReadProxy(t, from, func(_ int, w http.ResponseWriter, r *http.Request) (away bool) {
		if r.Method == http.MethodPut && countAppended(t, to, "t") > 0 {
			once.Do(func() {
				time.Sleep(1500 * time.Millisecond)
				w.WriteHeader(http.StatusBadGateway)
				away = true
			})
		}
		return away
	})

	to.oncelog("copy", f.URL, to.url)
	expectCopy(t, from, to, "t")
}

// A copy is interrupted between a batch and its commit. If the caller has its own idempotency keys, no other can
// resume it, because the target knows the batch only by its key.
func TestOnlyTheSameCallerResumesACopy(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	from, to := newServerProcess(t), newServerWithAuth(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	appendForms(t, from, "t", 0)
	first := to.createToken("--scope", "admin", "--name", "first", "--own-keys")
	c := transfer.Copier{Source: from.client, Target: to.clientWithToken(first)}
	work, err := c.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	if _, err := c.Next(t.Context(), &work[0]); err != nil {
		t.Fatal(err)
	}
	if _, err := from.client.CommitPosition(t.Context(), "t", work[0].Consumer, 0, openapi.CommitRequest{Rewind: true}); err != nil {
		t.Fatal(err)
	}

	to.startCommand("copy", from.url, to.url).wait(exitFailure)
	expectCopy(t, from, to, "t")
	root := to.env
	to.env = []string{tokenVariable + "=" + to.createToken("--scope", "consume", "--name", "reader")}
	output := to.startCommand("copy", from.url, to.url).wait(exitFailure)
	if !strings.HasPrefix(output, "oncelog: "+to.url+": this needs the scope produce") {
		t.Errorf("copy printed %q, want it to name the target and ask for the scope produce", output)
	}

	to.env = []string{tokenVariable + "=" + first}
	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "t")
	appendForms(t, from, "t", 0)
	to.env = root // once everything is committed, any caller can continue
	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "t")
}

// produceMixed appends n records to the partitions of a topic.
func produceMixed(t *testing.T, g *serverProcess, n int) {
	t.Helper()
	c := g.startCommand("produce", "mixed", "--key-separator", ":", "--batch-bytes", "2KiB")
	for i := range n {
		fmt.Fprintf(c.in, "%d:%s\n", i, strings.Repeat("x", i%200))
	}
	c.wait(exitOK)
}
