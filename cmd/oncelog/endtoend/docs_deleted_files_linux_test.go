package endtoend

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// deleteFilesOfServer starts a server with one record, and deletes the files that match a pattern in its data
// directory. It expects the advice wherever an operator may look.
func deleteFilesOfServer(t *testing.T, pattern, advice string) (*walkthrough, *serverProcess) {
	t.Helper()
	w, g := newWalkthrough(t, "recovery"), newServerWithAuth(t)
	w.useServer(g)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.appendRecords("payments", 0, textRecord("1"))

	w.run("rm -r '" + g.data + "'/" + pattern)
	awaitResponse(t, g.url+"/readyz", advice)

	request := openapi.AppendRequest{Records: []openapi.AppendRecord{{Value: []byte("2")}}}
	_, err := g.client.Append(t.Context(), "payments", 0, request)
	wantErrorCode(t, err, producer.CodeStorageFailed)
	if !strings.Contains(err.Error(), advice) {
		t.Errorf("the append got %v, want the advice %q", err, advice)
	}

	eventually(t, func() error {
		list, err := g.client.Findings(t.Context())
		found := slices.ContainsFunc(list.Findings, func(f openapi.Finding) bool { return strings.Contains(f.Advice, advice) })
		return errorUnless(found, "got the findings %v and %v, want the advice %q", list, err, advice)
	})
	waitUntil(t, startTimeout, "the log has the advice", func() bool { return strings.Contains(g.logs.tail(1000), advice) })
	g.wantOutputContains(exitFailure, "health", advice)

	metrics, err := g.client.Metrics(t.Context())
	if alert := `oncelog_unready{code="storage-failed"} 1`; !strings.Contains(string(metrics), alert) {
		t.Errorf("got the metrics %s and %v, want %s", metrics, err, alert)
	}

	awaitResponse(t, g.url+"/livez", `"ok"`)
	wantPaymentEvents(t, g, "1")
	return w, g
}

func TestRecoveryOfADeletedDirectory(t *testing.T) {
	t.Parallel()
	w, g := deleteFilesOfServer(t, "", "oncelog backup before any restart")
	awaitResponse(t, g.url+"/problems/storage-failed", "before any restart")

	w.stubs = map[string]func(){"systemctl stop oncelog": g.stop}
	w.runSection("The directory or oncelog.db is gone")
	g.removeDataDir()

	restored := newUnstartedServer(t)
	restored.data = filepath.Join(w.dir, "new-data")
	restored.startWithToken(restored.createToken("--scope", "admin"))
	restored.appendRecords("payments", 0, textRecord("3"))
	wantPaymentEvents(t, restored, "1 3")
}

func TestRecoveryOfADeletedJournal(t *testing.T) {
	t.Parallel()
	w, g := deleteFilesOfServer(t, "journal.1", "Restart the server cleanly")

	w.stubs = map[string]func(){"systemctl restart oncelog": func() { g.restart(false) }}
	w.runSection("Only files of the journal are gone")

	g.appendRecords("payments", 0, textRecord("3"))
	wantPaymentEvents(t, g, "1 3")
}

func TestRepairAfterADeletedJournalAndAKill(t *testing.T) {
	t.Parallel()
	w, g := deleteFilesOfServer(t, "journal.*", "Do not use SIGKILL")
	eventually(t, func() error { return g.logs.find("the records of the deleted journal have been saved", &struct{}{}) })
	g.kill()

	w.run("oncelog restore --damaged '" + g.data + "' new-data")
	g.data = filepath.Join(w.dir, "new-data")
	g.start()
	wantPaymentEvents(t, g, "1")
}

func TestServerWithABucketOutlivesItsFiles(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, newStoreInMockS3(t).withServeFlags()...)
	g.createTopic("payments", 1, openapi.TopicConfig{})

	g.removeDataDir()
	time.Sleep(2 * time.Second) // a server without a bucket would have noticed by now
	g.appendRecords("payments", 0, textRecord("1"))
	must(t, g.client.Ready(t.Context()))
	g.loseMachine()
}
