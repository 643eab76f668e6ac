package endtoend

import (
	"bytes"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func expectSaid(t *testing.T, said string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(said, part) {
			t.Errorf("%q is not in:\n%s", part, said)
		}
	}
}

// runPrinted lets a shell run the one command that erase has printed, with more flags. Its environment names no server.
func runPrinted(t *testing.T, said, more string) string {
	t.Helper()
	printed := regexp.MustCompile(`(?m)^  oncelog erase .*`).FindAllString(said, -1)
	if len(printed) != 1 || strings.Contains(printed[0], "--yes") || !strings.Contains(printed[0], "--url=") {
		t.Fatalf("the printed commands are %q:\n%s", printed, said)
	}
	out, err := exec.Command("sh", "-c", printed[0]+more).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", printed[0], err, out)
	}
	return string(out)
}

// eraseAt runs erase with the server in a flag, and returns all that it prints.
func (g *serverProcess) eraseAt(args ...string) string {
	g.tb.Helper()
	var said bytes.Buffer
	if code := runCommand(g.tb.Context(), append([]string{"erase", "--url", g.url}, args...), nil, &said, &said); code != exitOK {
		g.tb.Fatalf("erase %q: exit code %d\n%s", args, code, &said)
	}
	return said.String()
}

// TestEraseTakesSpellingsAndNothingElse: a name goes however it is written, and names that only begin or end like it stay.
func TestEraseTakesSpellingsAndNothingElse(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	g.appendTexts("t", "René", "RENE\u0301.pdf", "Ren&eacute;", `"Ren\u0026#xE9;"`, "name=Ren%E9", "Rene",
		"Ren&eacute;e", "Ren%E9e")
	g.oncelog("topic", "create", "latin")
	latin := exec.Command("oncelog", "produce", "latin", "--url", g.url)
	latin.Stdin = strings.NewReader("Dear Ren\xe9,\n")
	if out, err := latin.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	expectSaid(t, g.eraseAt("--contains", "Ren", "--yes"), "8 records skipped", "0 records match.")
	expectSaid(t, g.eraseAt("--contains", "Rene", "--partial", "--yes"), "1 record skipped, because an accent",
		"\n1 record erased")
	expectSaid(t, g.eraseAt("--contains", "René", "--yes"), "\n6 records erased")
	if left := g.oncelog("consume", "t") + g.oncelog("consume", "latin"); left != "Ren&eacute;e\nRen%E9e\n" {
		t.Errorf("left: %q", left)
	}
}

// TestErasePointsOutLanguageSpellings: they stay, until the user runs the printed command, which keeps all other conditions.
func TestErasePointsOutLanguageSpellings(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	const name, capitals = "-O'Groß $HOME", "-O'GROSS $HOME"
	g.appendTexts("t", name, name+" or "+capitals, capitals, capitals+"S")
	g.appendTexts("other", capitals)
	expectSaid(t, g.eraseAt("--contains="+name, "--topic", "t", "--partial", "--dry-run"),
		"2 other records contain "+capitals, " --partial")
	said := g.eraseAt("--contains="+name, "--topic", "t", "--yes")
	expectSaid(t, said, "1 other record contains "+capitals, "2 records erased", "the other records that are counted above")
	expectSaid(t, runPrinted(t, said, " --yes"), "\n1 record erased")
	if left := g.oncelog("consume", "t") + g.oncelog("consume", "other"); left != capitals+"S\n"+capitals+"\n" {
		t.Errorf("left: %q", left)
	}
}

// TestEraseCountsOtherPlaces: Stripe's customer.created has the customer's id in another place than the other events.
func TestEraseCountsOtherPlaces(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	g.appendTexts("payments", `{"type":"customer.created","data":{"object":{"id":"cus_17"}}}`,
		`{"data":{"object":{"customer":"cus_17"}}}`, `{"data":{"object":{"customer":"cus_170"}}}`)
	const where = "body:/data/object/customer=cus_17"
	expectSaid(t, g.eraseAt("--where", where+"*", "--dry-run"), "2 records match.\n1 other record contains cus_17.")
	if said := g.eraseAt("--where", where, "--where", "body:/data/object/customer=cus_18", "--dry-run"); strings.Contains(said, "other record") {
		t.Error(said)
	}

	said := g.eraseAt("--where", where, "--yes")
	expectSaid(t, said, "1 other record contains cus_17.", "\n1 record erased")
	expectSaid(t, runPrinted(t, said, ""), `"id":"cus_17"`, "1 record matches.")
	if left := g.oncelog("consume", "payments"); strings.Count(left, "\n") != 2 {
		t.Errorf("left: %s", left)
	}
}

// TestEraseNamesCopiedTopics: only those with matches, and only if the consumer is that of a real copy.
func TestEraseNamesCopiedTopics(t *testing.T) {
	t.Parallel()
	g, target := newServerProcess(t, "--auto-create-topics", "1"), newServerProcess(t)
	g.appendTexts("copied", "anna")
	g.appendTexts("unaffected", "bert")
	g.appendTexts("edited", "anna")
	g.oncelog("copy", g.url, target.url, "copied", "unaffected")
	if _, err := g.client.CommitPosition(t.Context(), "edited", "copy-editor", 0, openapi.CommitRequest{NextOffset: 1}); err != nil {
		t.Fatal(err)
	}

	for _, flag := range []string{"--dry-run", "--yes"} {
		if said := g.eraseAt("--contains", "anna", flag); strings.Count(said, "copy has read") != 1 ||
			!strings.Contains(said, "copy has read copied,") {
			t.Errorf("%s: %s", flag, said)
		}
	}
}
