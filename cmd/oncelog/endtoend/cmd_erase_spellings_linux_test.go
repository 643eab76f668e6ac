package endtoend

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

func wantPrintedParts(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("got %q, want %q in it", output, part)
		}
	}
}

// runPrinted lets a shell run the one command that erase has printed, with more flags. Its environment names no server.
func runPrinted(t *testing.T, output, more string) string {
	t.Helper()
	testenv.NeedPrograms(t, "sh")
	printed := regexp.MustCompile(`(?m)^  oncelog erase .*`).FindAllString(output, -1)
	if len(printed) != 1 || strings.Contains(printed[0], "--yes") || !strings.Contains(printed[0], "--url=") {
		t.Fatalf("got the commands %q, want one with --url and without --yes:\n%s", printed, output)
	}
	out, err := exec.Command("sh", "-c", printed[0]+more).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", printed[0], err, out)
	}
	return string(out)
}

// erase removes every spelling of a name, and keeps names that only begin or end like it.
func TestEraseTakesSpellingsAndNothingElse(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	g.appendTexts("t", "René", "RENE\u0301.pdf", "Ren&eacute;", `"Ren\u0026#xE9;"`, "name=Ren%E9", "Rene",
		"Ren&eacute;e", "Ren%E9e")
	g.oncelog("topic", "create", "latin")
	latin := exec.Command("oncelog", "produce", "latin", "--url", g.url)
	latin.Stdin = strings.NewReader("Dear Ren\xe9,\n")
	if out, err := latin.CombinedOutput(); err != nil {
		t.Fatalf("produce: %v\n%s", err, out)
	}

	wantPrintedParts(t, g.eraseAt("--contains", "Ren", "--yes"), "8 records skipped", "0 records match.")
	wantPrintedParts(t, g.eraseAt("--contains", "Rene", "--partial", "--yes"), "1 record skipped, because an accent",
		"\n1 record erased")
	wantPrintedParts(t, g.eraseAt("--contains", "René", "--yes"), "\n6 records erased")
	if left := g.oncelog("consume", "t") + g.oncelog("consume", "latin"); left != "Ren&eacute;e\nRen%E9e\n" {
		t.Errorf("got %q, want only the two longer names", left)
	}
}

// Language-specific spellings stay until the user runs the printed command, which keeps all other conditions.
func TestErasePointsOutLanguageSpellings(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	const name, capitals = "-O'Groß $HOME", "-O'GROSS $HOME"
	g.appendTexts("t", name, name+" or "+capitals, capitals, capitals+"S")
	g.appendTexts("other", capitals)
	wantPrintedParts(t, g.eraseAt("--contains="+name, "--topic", "t", "--partial", "--dry-run"),

		"2 other records contain "+capitals, " --partial")
	output := g.eraseAt("--contains="+name, "--topic", "t", "--yes")
	wantPrintedParts(t, output, "1 other record contains "+capitals, "2 records erased", "the other records that are counted above")
	wantPrintedParts(t, runPrinted(t, output, " --yes"), "\n1 record erased")

	if left := g.oncelog("consume", "t") + g.oncelog("consume", "other"); left != capitals+"S\n"+capitals+"\n" {
		t.Errorf("got %q, want only the longer name and the other topic's record", left)
	}
}

// Stripe's customer.created has the customer's id in another place than the other events, so erase points it out.
func TestEraseCountsOtherPlaces(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	g.appendTexts("payments", `{"type":"customer.created","data":{"object":{"id":"cus_17"}}}`,
		`{"data":{"object":{"customer":"cus_17"}}}`, `{"data":{"object":{"customer":"cus_170"}}}`)
	const where = "body:/data/object/customer=cus_17"
	wantPrintedParts(t, g.eraseAt("--where", where+"*", "--dry-run"), "2 records match.\n1 other record contains cus_17.")
	twoIDs := g.eraseAt("--where", where, "--where", "body:/data/object/customer=cus_18", "--dry-run")
	if strings.Contains(twoIDs, "other record") {
		t.Errorf("with two ids, erase printed %q, want no count of other records", twoIDs)
	}

	output := g.eraseAt("--where", where, "--yes")
	wantPrintedParts(t, output, "1 other record contains cus_17.", "\n1 record erased")
	wantPrintedParts(t, runPrinted(t, output, ""), `"id":"cus_17"`, "1 record matches.")
	if left := g.oncelog("consume", "payments"); strings.Count(left, "\n") != 2 {
		t.Errorf("got %q, want 2 records", left)
	}
}

// erase names a copied topic only if it has matches, and only if its consumer is that of a real copy.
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
		if output := g.eraseAt("--contains", "anna", flag); strings.Count(output, "copy has read") != 1 ||
			!strings.Contains(output, "copy has read copied,") {
			t.Errorf("erase %s printed %q, want one warning about the topic copied", flag, output)
		}
	}
}
