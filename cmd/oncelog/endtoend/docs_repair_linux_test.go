package endtoend

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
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

	if source, err := os.ReadFile(filepath.Join(g.data, "oncelog.db")); err != nil || !bytes.Equal(source, damaged) {
		t.Errorf("the repair has changed its source (%v)", err)
	}
	g.removeDataDir()
}

func TestRepairNamesTokensThatMatchARecoveredTopic(t *testing.T) {
	t.Parallel()
	w, g := newWalkthrough(t, "recovery"), newServerProcess(t)
	g.oncelog("topic", "create", "payments")
	g.stop()
	g.createToken("--name", "reports", "--scope", "consume", "--topic-prefix", "re")
	g.damageText(t, "payments")

	command := "oncelog restore --damaged " + g.data + " new-data"
	w.wantShownLines(command, `warning: the prefix "re" gives the token "reports" access … "recovered-0"`, w.run(command))
	g.removeDataDir()
}
