package endtoend

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// damageText changes every copy of a text in a stopped server's database file, and returns the file's new content.
func (g *serverProcess) damageText(t *testing.T, text string) []byte {
	t.Helper()
	path := filepath.Join(g.data, "oncelog.db")
	content, err := os.ReadFile(path)
	must(t, err)

	content = bytes.ReplaceAll(content, []byte(text), make([]byte, len(text)))
	must(t, os.WriteFile(path, content, 0o600))
	return content
}

func TestRecoveryOfADamagedDisk(t *testing.T) {
	t.Parallel()
	w, g := newWalkthrough(t, "recovery"), newUnstartedServer(t)
	g.data = filepath.Join(w.dir, "oncelog-data")
	g.start()
	g.oncelog("topic", "create", "payments")
	g.appendTexts("payments", "first")
	g.appendTexts("payments", "on the bad block", "in the same batch")
	g.appendTexts("payments", "last")
	g.stop()
	damaged := g.damageText(t, "on the bad block")

	w.runSection("A damaged disk")
	w.served.mustRunWithInput("new\n", "produce", "payments")
	wantPaymentEvents(t, w.served, "first last new")
	w.served.oncelog("verify")

	if source, err := os.ReadFile(filepath.Join(g.data+".~1~", "oncelog.db")); err != nil || !bytes.Equal(source, damaged) {
		t.Errorf("the repair has changed its source (%v)", err)
	}

	w.served.stop()
	g.start() // with the configuration from before the repair
	wantPaymentEvents(t, g, "first last new")
	g.stop()
}

// The manual's steps after a repair store lost appends, webhooks and imported lines again.
func TestResendingTheRecordsThatARepairHasLost(t *testing.T) {
	t.Parallel()
	w, g := newWalkthrough(t, "recovery"), newServerProcess(t)
	g.oncelog("source", "set", "payments", "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
	g.oncelog("topic", "create", "orders")
	g.oncelog("topic", "create", "logs")

	// Each run of the import stores one batch. The lost one has a line that also occurs in an intact batch.
	const first, lost, last = "twice\n", "lost-line\ntwice\n", "  with spaces\n"
	g.mustRunWithInput(first, "produce", "logs", "--name", "app-log")
	g.mustRunWithInput(first+lost, "produce", "logs", "--name", "app-log")
	sendEverything := func(to *serverProcess) {
		to.mustRunWithInput(first+lost+last, "produce", "logs", "--name", "app-log")
		deliverEvents(t, to, "1", "lost-event", "3")
		w.run("curl --fail " + to.url + `/topics/orders/records -H 'Idempotency-Key: order-2' --json '{"order":2}'`)
	}
	sendEverything(g)
	g.stop()
	for _, text := range []string{"lost-line", "lost-event", `{"order":2}`} {
		g.damageText(t, text)
	}

	repair := "oncelog restore --damaged " + g.data + " new-data"
	w.wantShownLines(repair, `warning: … a repeated import … "Resend the lost records" …`, w.run(repair))
	g.removeDataDir()
	w.serve([]string{"--data", "new-data"}, "")
	w.useServer(w.served)
	sendEverything(w.served)
	wantPaymentEvents(t, w.served, "1 3 lost-event")

	w.writeFile("app.log", first+lost+last+"new\n")
	w.runSection("Resend the lost records")

	deliverEvents(t, w.served, "1", "lost-event", "4")
	wantPaymentEvents(t, w.served, "1 3 lost-event 4")
	for topic, want := range map[string]string{"orders": `{"order":2}`, "logs": first + last + "new\n" + lost} {
		if got := w.served.oncelog("consume", topic); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("the topic %s has %q, want %q", topic, got, want)
		}
	}
}

// A failed repair exits with code 3.
func TestFailedRepairExitsAsDamaged(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.oncelog("topic", "create", "payments")
	g.stop()

	// The repair keeps every intact row of "meta", so its result fails the check if one of them belongs elsewhere.
	file := filepath.Join(g.data, "oncelog.db")
	db, err := bbolt.Open(file, 0o600, nil)
	must(t, err)
	must(t, db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte("topics")).ForEach(tx.Bucket([]byte("meta")).Put) }))
	must(t, db.Close())
	wantExit(t, exitDamaged, "still damaged", "restore", "--damaged", file, t.TempDir())

	g.damageText(t, `"format"`)
	wantExit(t, exitDamaged, "you need a backup", "restore", "--damaged", g.data, t.TempDir())
	g.removeDataDir()
}

func TestRepairNamesTokensThatMatchARecoveredTopic(t *testing.T) {
	t.Parallel()
	w, g := newWalkthrough(t, "recovery"), newServerProcess(t)
	g.oncelog("topic", "create", "payments")
	g.stop()
	g.createToken("--name", "reports", "--scope", "consume", "--topic-prefix", "re")
	g.createToken("--name", "one", "--scope", "consume:recovered-0")
	g.damageText(t, "payments")

	command := "oncelog restore --damaged " + g.data + " new-data"
	output := w.run(command)
	w.wantShownLines(command, `warning: the prefix "re" gives the token "reports" access … "recovered-0"`, output)
	w.wantShownLines(command, `warning: … gives the token "one" access … "recovered-0"`, output)
	g.removeDataDir()
}
