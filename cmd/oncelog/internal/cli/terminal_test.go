package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// hostileText sets a terminal's title, clears its screen, and adds a line.
const hostileText = "\x1b]0;title\x07\u009b2J\u202e\nFORGED\tLINE\r"

func TestCleanerKeepsEachMessageOnOneLine(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"":                        "",
		"\n":                      "\n",
		"\nTitle:\n":              "\nTitle:\n",
		"größe 👩‍🔬 a\\b\n":        "größe 👩‍🔬 a\\b\n",
		"\x9b2J\n":                "\ufffd2J\n",
		"a " + hostileText + "\n": `a \u001b]0;title\u0007\u009b2J\u202e FORGED LINE ` + "\n",
	} {
		var out bytes.Buffer
		n, err := fmt.Fprint(NewStdio(nil, &out, nil).Out, given)

		if err != nil || n != len(given) {
			t.Errorf("printing %q returned %d, %v; want %d, nil", given, n, err, len(given))
		}
		if out.String() != want {
			t.Errorf("%q is printed as %q, want %q", given, &out, want)
		}
	}
}

func TestTablesAreCleanAndJSONKeepsItsContent(t *testing.T) {
	t.Parallel()
	type item struct {
		Text string `json:"text"`
		Last string `json:"last"`
	}

	items := []item{{hostileText, "end"}}
	var table, line bytes.Buffer
	errTable := WriteItems(NewStdio(nil, &table, nil), OutputFlags{}, items, "text last")
	errJSON := WriteItems(NewStdio(nil, &line, nil), OutputFlags{OutputJSON}, items, "")

	var read item
	if err := errors.Join(errTable, errJSON, json.Unmarshal(line.Bytes(), &read)); err != nil || read != items[0] {
		t.Errorf("%s is read as %q, %v; want %q", &line, read, err, items[0])
	}

	rows := strings.Split(table.String(), "\n")
	if len(rows) != 3 || strings.Index(rows[0], "LAST") != strings.Index(rows[1], "end") {
		t.Errorf("got this table, want a heading and one row in two aligned columns:\n%s", &table)
	}
	all := strings.ReplaceAll(table.String()+line.String(), "\n", "")
	if strings.ContainsFunc(all, isTerminalControlRune) {
		t.Errorf("control characters are printed: %q", all)
	}
}

func TestExplainPutsJoinedErrorsOnOneLine(t *testing.T) {
	t.Parallel()
	refusal := &producer.Error{FromServer: true, Code: producer.CodeUnsupported, Detail: "one\ntwo", RequestID: "r"}

	got := FormatError(errors.Join(refusal, errors.New("three")))

	if want := "one two [unsupported, request r]; three"; got != want {
		t.Errorf("formatError = %q, want %q", got, want)
	}
}

func TestShellWordsSurviveAShell(t *testing.T) {
	t.Parallel()
	words := []string{
		"", "plain-1.0", "two words", "it's", `"$(echo no)" \n *`, "~", "=ls", "a;b", "größe", "\xff7'\\", hostileText,
	}
	script := `printf '%s\0'`
	for _, word := range words {
		script += " " + ShellQuote(word)
	}

	if got := SanitizeLine(script); got != script {
		t.Errorf("sanitizeLine(%q) = %q, want it unchanged", script, got)
	}

	testenv.NeedPrograms(t, "bash")
	got, err := exec.Command("bash", "-c", script).Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(got) != want {
		t.Errorf("%s prints %q, %v; want %q", script, got, err, want)
	}
}
