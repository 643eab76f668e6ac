package endtoend

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// readRecordsOneByOne lets the reader of c get the records a and b in separate pages, and waits for their commit.
func readRecordsOneByOne(t *testing.T, g *serverProcess, c *commandProcess) {
	t.Helper()
	for _, text := range []string{"a", "b"} {
		g.appendTexts("t", text)
		c.wantLine(text)
	}

	eventually(t, func() error {
		at, err := g.client.Consumer(t.Context(), "t", "c")
		return errorUnless(err == nil && at.Lag == 0, "Consumer = %+v, %v; want no lag", at, err)
	})
}

func wantPositionOfFirstPartition(t *testing.T, g *serverProcess, want int64) openapi.ConsumerPosition {
	t.Helper()
	c, err := g.client.Consumer(t.Context(), "t", "c")
	must(t, err)
	if got := c.Partitions[0].NextOffset; got != want {
		t.Errorf("the position is %d, want %d", got, want)
	}
	return c.Partitions[0]
}

func TestConsumeGivesBackTheRecordAtWhichItsIdleReaderHasEnded(t *testing.T) {
	t.Parallel()
	forEachKindOfPipe(t, func(t *testing.T, open pipeOpener) {
		g := newServerProcess(t)
		g.createTopic("t", 1, openapi.TopicConfig{})
		c := startConsumeIntoPipe(t, g, open)
		readRecordsOneByOne(t, g, c)

		must(t, c.stdoutPipe.Close())
		eventually(t, func() error { return errorUnless(c.stderr.String() != "", "consume has not noticed the end") })
		c.wait(exitFailure)

		if position := wantPositionOfFirstPartition(t, g, 1); position.Holder != nil {
			t.Errorf("%s holds the partition, want it free", *position.Holder)
		}
		startConsumeIntoPipe(t, g, open).wantLine("b")
	})
}

func TestConsumeOnlyNamesItsLastRecordIfSomebodyElseHasGoneOn(t *testing.T) {
	t.Parallel()
	isLookup := func(r *http.Request, _ []byte) bool {
		return r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/c")
	}
	isRewind := func(_ *http.Request, body []byte) bool { return bytes.Contains(body, []byte(`"rewind":true`)) }

	for name, test := range map[string]struct {
		before       func(*http.Request, []byte) bool
		goOn         func(*testing.T, *serverProcess)
		wantPosition int64
	}{
		"a member holds the partition":    {isLookup, claimNextRecord, 2},
		"a member claims during a rewind": {isRewind, claimNextRecord, 2},
		"a run has taken the next record": {isLookup, func(_ *testing.T, g *serverProcess) {
			g.oncelog("consume", "t", "--consumer", "c", "-n", "1")
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newServerProcess(t)
			g.createTopic("t", 1, openapi.TopicConfig{})
			arrived, proceed := make(chan struct{}), make(chan struct{})
			holdRequest := sync.OnceFunc(func() { close(arrived); <-proceed })
			url := startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
				body, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(body))
				if test.before(r, body) {
					holdRequest()
				}
				return false
			})
			c := startConsumeIntoPipe(t, g, openPipe, "--url", url)
			readRecordsOneByOne(t, g, c)

			must(t, c.stdoutPipe.Close())
			eventually(t, func() error {
				select {
				case <-arrived:
					return nil
				default:
					return errorUnless(false, "consume has not tried to give its record back")
				}
			})
			g.appendTexts("t", "c")
			test.goOn(t, g)
			close(proceed)

			if said := c.wait(exitFailure); !strings.Contains(said, "oncelog consume t --partition 0 --from 1 -n 1") {
				t.Errorf("consume said %q, want a command that prints the record", said)
			}
			wantPositionOfFirstPartition(t, g, test.wantPosition)
			g.wantOutputMatches(exitOK, "consume t --partition 0 --from 1 -n 1", `^b\n$`)
		})
	}
}

func claimNextRecord(t *testing.T, g *serverProcess) {
	t.Helper()
	claims, err := g.client.Claim(t.Context(), "t", "c", openapi.ClaimRequest{Member: "other"})
	if err != nil || len(claims) != 1 {
		t.Errorf("Claim = %+v, %v; want the partition", claims, err)
	}
}

func TestConsumeGivesBackItsLastRecordAlthoughItsReleaseHasFailed(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	// Only a claim releases a lease, so the first one stays.
	var hasClaimed atomic.Bool
	url := startInterceptingProxy(t, g, func(w http.ResponseWriter, r *http.Request) bool {
		isRefused := strings.HasSuffix(r.URL.Path, "/claim") && hasClaimed.Swap(true)
		if isRefused {
			w.WriteHeader(http.StatusBadGateway)
		}
		return isRefused
	})

	g.appendTexts("t", "a")
	c := startConsumeIntoPipe(t, g, openPipe, "--url", url)
	c.wantLine("a")
	eventually(t, func() error {
		at, err := g.client.Consumer(t.Context(), "t", "c")
		return errorUnless(err == nil && at.Lag == 0, "Consumer = %+v, %v; want no lag", at, err)
	})

	must(t, c.stdoutPipe.Close())
	c.wait(exitFailure)

	if position := wantPositionOfFirstPartition(t, g, 0); position.Holder == nil {
		t.Error("the partition is free, want the command's lease to remain")
	}
}

func TestConsumeGivesBackItsLastRecordAcrossOffsetsWithoutRecords(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendTexts("t", "a", "erased", "erased too")
	_, err := g.client.Erase(t.Context(), "t", 0, openapi.EraseRequest{Offsets: []int64{1, 2}})
	must(t, err)

	c := startConsumeIntoPipe(t, g, openPipe)
	c.wantLine("a")
	must(t, c.stdoutPipe.Close())
	c.wait(exitFailure)

	wantPositionOfFirstPartition(t, g, 0)
}

func TestConsumerWithALimitCommitsExactlyWhatItHasPrinted(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 3, openapi.TopicConfig{})
	for _, partition := range []string{"0", "1", "2"} {
		g.mustRunWithInput(strings.ReplaceAll("P-a\nP-b\nP-c\nP-d\nP-e\n", "P", partition), "produce", "t", "--partition", partition)
	}

	var lines []string
	for _, script := range []string{
		"$consume -n 1 | head -n 1",
		"$consume -n 3 --workers 3 | cat",
		"$consume -n 2 >file; cat file",
		"$consume -n 4 --workers 3 >file; cat file",
		"$consume -n 5 | cat",
	} {
		shell := exec.Command("bash", "-eo", "pipefail", "-c", script)
		shell.Dir = t.TempDir()
		shell.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url, "consume=oncelog consume t --consumer c"), g.env...)
		output, err := shell.CombinedOutput()
		lines = append(lines, strings.Fields(string(output))...)

		at, errLookup := g.client.Consumer(t.Context(), "t", "c")
		if err != nil || errLookup != nil || int(at.Lag) != 15-len(lines) || at.Held != 0 {
			t.Fatalf("%s: got %q and %v, and Consumer = %+v, %v; want those lines committed", script, output, err, at, errLookup)
		}
	}

	if len(lines) != 15 {
		t.Errorf("got the lines %q, want 15", lines)
	}
	wantNoRepeatedLine(t, lines)
}
