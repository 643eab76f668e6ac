package endtoend

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// newServersAfterCopy returns two servers after a copy of the offsets 2 to 9, which are 0 to 7 in the target.
func newServersAfterCopy(t *testing.T) (from, to *serverProcess) {
	t.Helper()
	from, to = newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	from.appendCustomers(0, 0, 10)
	from.oncelog("topic", "trim", "t", "--before", "2")
	to.oncelog("copy", from.url, to.url)
	return from, to
}

// snapshotOfTarget copies a server's data directory, and returns a function that restarts the server on that copy.
func snapshotOfTarget(t *testing.T, g *serverProcess) (rollBack func()) {
	t.Helper()
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	g.stop()
	must(t, os.CopyFS(snapshot, os.DirFS(g.data)))
	g.start()
	return func() {
		g.stop()
		g.data = snapshot
		g.start()
	}
}

func TestCopyStopsAfterItsTargetWasRolledBack(t *testing.T) {
	t.Parallel()
	from, to := newServersAfterCopy(t)
	rollBack := snapshotOfTarget(t, to)
	from.appendCustomers(0, 10, 5)
	to.oncelog("copy", from.url, to.url)

	rollBack()
	to.startCommand("copy", from.url, to.url).wait(exitFailure) // although there is nothing new to copy

	from.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "14")
	from.appendCustomers(0, 15, 5)
	why, advice, _ := strings.Cut(to.startCommand("copy", from.url, to.url).wait(exitFailure), "run: oncelog ")
	if !strings.Contains(why, "the first of them is at offset 10 ") {
		t.Fatalf("copy printed %q, want the first lost record at offset 10", why)
	}

	from.oncelog(strings.Fields(strings.Replace(advice, "OFFSET", "10", 1))...)
	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "t")
}

func TestCopyStopsIfItsTargetIsRolledBackDuringTheRun(t *testing.T) {
	t.Parallel()
	from, to := newServersAfterCopy(t)
	rollBack, rollBackAgain := snapshotOfTarget(t, to), snapshotOfTarget(t, to)
	from.appendCustomers(0, 10, 5)
	to.oncelog("copy", from.url, to.url)
	from.appendCustomers(0, 15, 5)
	c := transfer.Copier{Source: from.client, Target: to.client}
	work, err := c.Plan(t.Context())
	must(t, err)

	justBeforeTheAppend := startInterceptingProxy(t, to, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/batches") {
			rollBack()
		}
		return false
	})

	output := to.startCommand("copy", from.url, justBeforeTheAppend).wait(exitFailure)
	if !strings.Contains(output, "stored after the gap") || strings.Contains(output, "delete") {
		t.Errorf("copy printed %q, want it to report the gap and not to advise a deletion", output)
	}
	to.startCommand("copy", from.url, to.url).wait(exitFailure) // that batch does not hide the gap

	rollBackAgain()
	if _, err := c.Next(t.Context(), &work[0]); err == nil || !strings.Contains(err.Error(), "has lost records") ||
		countAppended(t, to, "t") != 8 {
		t.Errorf("with a plan from before the rollback, Next = %v, want lost records and no append", err)
	}
}

func TestCopyTakesNoDeletionOrSeekForARollback(t *testing.T) {
	t.Parallel()
	from, to := newServersAfterCopy(t)
	topic, err := to.client.Topic(t.Context(), "t")
	must(t, err)

	for i, c := range []struct {
		on      *serverProcess
		command string
	}{
		{to, "topic erase t --partition 0 --offset 6,7"},
		{from, "topic erase t --partition 0 --offset 13,14"},
		{from, "consumers seek t copy-" + topic.ID + " --partition 0 --to 22"},
		{to, "topic trim t --before latest"},
		{from, "topic trim t --before 30"},
	} {
		from.appendCustomers(0, 10+5*i, 5)
		c.on.oncelog(strings.Fields(c.command)...)
		if output := to.startCommand("copy", from.url, to.url).wait(exitOK); strings.Contains(output, "could not check") {
			t.Errorf("after %s, copy printed %q, want no warning", c.command, output)
		}
	}
}

func TestCopyOfAnEmptiedPartitionWarnsOnlyAfterARollback(t *testing.T) {
	t.Parallel()
	for name, firstOffset := range map[string]string{"same offsets": "0", "shifted offsets": "2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newServerProcess(t), newServerProcess(t)
			expectWarning := func(want bool) {
				t.Helper()
				output := to.startCommand("copy", from.url, to.url).wait(exitOK)
				if strings.Contains(output, "rolled back") != want {
					t.Errorf("copy printed %q, want a warning: %v", output, want)
				}
			}

			from.createTopic("t", 1, openapi.TopicConfig{})
			from.appendCustomers(0, 0, 10)
			from.oncelog("topic", "trim", "t", "--before", firstOffset)
			expectWarning(false)

			rollBack := snapshotOfTarget(t, to)
			from.appendCustomers(0, 10, 5)
			expectWarning(false)

			from.oncelog("topic", "trim", "t", "--before", "latest")
			expectWarning(false)
			to.oncelog("topic", "trim", "t", "--before", "latest")
			expectWarning(false)

			rollBack()
			expectWarning(true)
		})
	}
}

func TestCopyKeepsOneMarkerForATopic(t *testing.T) {
	t.Parallel()
	from, to := newServersAfterCopy(t)
	markers := make(chan string, 10)
	proxy := startInterceptingProxy(t, to, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/producers/copied-") {
			markers <- r.URL.Path
		}
		return false
	})
	for i := range 2 {
		from.appendCustomers(0, 10+i, 1)
		to.oncelog("copy", from.url, proxy)
	}

	if len(markers) != 2 {
		t.Fatalf("two runs wrote %d markers, want 2", len(markers))
	}
	for _, want := range []string{"404 ", "200 "} {
		if got := fetchText(to.url + <-markers); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// manyRecords is more than a copy compares at once.
const manyRecords = 45_000

// appendNumbered appends count small records to partition 0 of topic t. They are all different.
func appendNumbered(t *testing.T, g *serverProcess, prefix string, count int) {
	t.Helper()
	for from := 0; from < count; from += 15_000 {
		var b batch.Builder
		for n := from; n < min(from+15_000, count); n++ {
			b.Add(&batch.Record{Value: fmt.Append(nil, prefix, n), Timestamp: batch.NoTimestamp})
		}
		_, err := g.client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{IdempotencyKey: fmt.Sprint(prefix, from)}, b.Encode().Bytes)
		must(t, err)
	}
}

// trimmedSource returns a server whose first offset is higher than any that its copy will have.
func trimmedSource(t *testing.T) *serverProcess {
	t.Helper()
	from := newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	appendNumbered(t, from, "trimmed", 2*manyRecords)
	appendNumbered(t, from, "kept", 100)
	from.oncelog("topic", "trim", "t", "--before", "-100")
	return from
}

// copy reports a loss only if it has evidence of one.
func TestCopyAfterTheMoveClaimsNoLoss(t *testing.T) {
	t.Parallel()
	from, to := trimmedSource(t), newServerProcess(t)
	to.oncelog("copy", from.url, to.url)
	appendNumbered(t, to, "live", manyRecords)

	if output := to.startCommand("copy", from.url, to.url).wait(exitOK); strings.Contains(output, "could not check") {
		t.Errorf("with the copied records still there, copy printed %q, want no warning", output)
	}

	to.oncelog("topic", "trim", "t", "--before", "200")
	if output := to.startCommand("copy", from.url, to.url).wait(exitOK); strings.Contains(output, "could not check") {
		t.Errorf("after a trim of the copied records, copy printed %q, want no warning", output)
	}
}

func TestCopyFindsALossFarFromTheEnd(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ kept, lost, live int }{
		"many are lost":                    {kept: 25_000, lost: manyRecords},
		"many are written after the loss":  {lost: 5, live: manyRecords},
		"some are written after many lost": {lost: manyRecords, live: 5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := trimmedSource(t), newServerProcess(t)
			appendNumbered(t, from, "older", c.kept)
			to.oncelog("copy", from.url, to.url)
			rollBack := snapshotOfTarget(t, to)
			appendNumbered(t, from, "lost", c.lost)
			to.oncelog("copy", from.url, to.url)
			rollBack()
			appendNumbered(t, to, "live", c.live)

			output := to.startCommand("copy", from.url, to.url).wait(exitFailure)
			if !strings.Contains(output, fmt.Sprintf("the first of them is at offset %d ", 2*manyRecords+100+c.kept)) ||
				strings.Contains(output, "delete") {
				t.Errorf("copy printed %q, want the first lost offset and no advice to delete", output)
			}
		})
	}
}

func TestCopyFindsALossAfterTheSourceHasTrimmedAllThatSurvived(t *testing.T) {
	t.Parallel()
	from, to := trimmedSource(t), newServerProcess(t)
	appendNumbered(t, from, "older", 25_000)
	to.oncelog("copy", from.url, to.url)
	rollBack := snapshotOfTarget(t, to)
	appendNumbered(t, from, "lost", 10)
	to.oncelog("copy", from.url, to.url)
	rollBack()

	from.oncelog("topic", "trim", "t", "--before", "-5")

	if output := to.startCommand("copy", from.url, to.url).wait(exitFailure); !strings.Contains(output, "has lost records") {
		t.Errorf("copy printed %q, want it to report lost records", output)
	}
}

func TestCopyDoesNotAdviseDeletingOthersRecords(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	for _, g := range []*serverProcess{from, to} {
		g.createTopic("t", 1, openapi.TopicConfig{})
		appendNumbered(t, g, g.url, 1)
	}

	if output := to.startCommand("copy", from.url, to.url).wait(exitFailure); !strings.Contains(output, "consumers seek") ||
		strings.Contains(output, "delete") {
		t.Errorf("copy printed %q, want the advice to seek and none to delete", output)
	}
}
