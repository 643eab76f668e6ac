package endtoend

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
)

// copiedOnce returns two servers after a copy of the offsets 2 to 9, which are 0 to 7 in the target.
func copiedOnce(t *testing.T) (from, to *serverProcess) {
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
	from, to := copiedOnce(t)
	rollBack := snapshotOfTarget(t, to)
	from.appendCustomers(0, 10, 5)
	to.oncelog("copy", from.url, to.url)
	rollBack()
	to.run("copy", from.url, to.url).wait(exitFailure) // although there is nothing new to copy

	from.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "14")
	from.appendCustomers(0, 15, 5)
	why, advice, _ := strings.Cut(to.run("copy", from.url, to.url).wait(exitFailure), "run: oncelog ")
	if !strings.Contains(why, "the first of them is at offset 10 ") {
		t.Fatal(why)
	}
	from.oncelog(strings.Fields(strings.Replace(advice, "OFFSET", "10", 1))...)
	to.oncelog("copy", from.url, to.url)
	expectCopy(t, from, to, "t")
}

func TestCopyStopsIfItsTargetIsRolledBackDuringTheRun(t *testing.T) {
	t.Parallel()
	from, to := copiedOnce(t)
	rollBack, rollBackAgain := snapshotOfTarget(t, to), snapshotOfTarget(t, to)
	from.appendCustomers(0, 10, 5)
	to.oncelog("copy", from.url, to.url)
	from.appendCustomers(0, 15, 5)
	c := transfer.Copier{Source: from.client, Target: to.client}
	work, err := c.Plan(t.Context())
	must(t, err)

	justBeforeTheAppend := proxyOf(t, to, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/batches") {
			rollBack()
		}
		return false
	})
	if said := to.run("copy", from.url, justBeforeTheAppend).wait(exitFailure); !strings.Contains(said, "stored after the gap") {
		t.Error(said)
	}
	to.run("copy", from.url, to.url).wait(exitFailure) // that batch does not hide the gap

	rollBackAgain()
	if _, err := c.Next(t.Context(), &work[0]); err == nil || !strings.Contains(err.Error(), "has lost records") || appended(t, to, "t") != 8 {
		t.Errorf("a plan from before the rollback went on: %v", err)
	}
}

func TestCopyTakesNoDeletionOrSeekForARollback(t *testing.T) {
	t.Parallel()
	from, to := copiedOnce(t)
	topic, err := to.client.Topic(t.Context(), "t")
	must(t, err)
	for i, c := range []struct {
		on      *serverProcess
		command string
		warns   bool
	}{
		{to, "topic erase t --partition 0 --offset 6,7", false},
		{from, "topic erase t --partition 0 --offset 13,14", false},
		{from, "consumers seek t copy-" + topic.ID + " --partition 0 --to 22", false},
		{to, "topic trim t --before latest", true},
		{from, "topic trim t --before 30", true},
	} {
		from.appendCustomers(0, 10+5*i, 5)
		c.on.oncelog(strings.Fields(c.command)...)
		if said := to.run("copy", from.url, to.url).wait(exitOK); strings.Contains(said, "could not check") != c.warns {
			t.Errorf("after %s: %s", c.command, said)
		}
	}
}
