package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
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
		n, err := fmt.Fprint(newStdio(nil, &out, nil).out, given)
		if err != nil || n != len(given) || out.String() != want {
			t.Errorf("%q is printed as %q, not %q: %d, %v", given, &out, want, n, err)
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
	errTable := writeItems(newStdio(nil, &table, nil), outputFlags{}, items, "text last")
	errJSON := writeItems(newStdio(nil, &line, nil), outputFlags{outputJSON}, items, "")
	var read item
	if err := errors.Join(errTable, errJSON, json.Unmarshal(line.Bytes(), &read)); err != nil || read != items[0] {
		t.Errorf("%s is read as %q: %v", &line, read, err)
	}

	rows := strings.Split(table.String(), "\n")
	if len(rows) != 3 || strings.Index(rows[0], "LAST") != strings.Index(rows[1], "end") {
		t.Errorf("the table is not one row in two columns:\n%s", &table)
	}
	if all := strings.ReplaceAll(table.String()+line.String(), "\n", ""); strings.ContainsFunc(all, isTerminalControlRune) {
		t.Errorf("control characters are printed: %q", all)
	}
}

func TestExplainPutsJoinedErrorsOnOneLine(t *testing.T) {
	t.Parallel()
	refusal := &producer.Error{FromServer: true, Code: producer.CodeUnsupported, Detail: "one\ntwo", RequestID: "r"}
	if got, want := formatError(errors.Join(refusal, errors.New("three"))), "one two [unsupported, request r]; three"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestShellWordsSurviveAShell(t *testing.T) {
	t.Parallel()
	words := []string{
		"", "plain-1.0", "two words", "it's", `"$(echo no)" \n *`, "~", "=ls", "a;b", "größe", "\xff7'\\", hostileText,
	}
	script := `printf '%s\0'`
	for _, word := range words {
		script += " " + shellQuote(word)
	}
	if sanitizeLine(script) != script {
		t.Errorf("printing changes %q", script)
	}
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}

	got, err := exec.Command("bash", "-c", script).Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(got) != want {
		t.Errorf("%s prints %q, not %q: %v", script, got, want, err)
	}
}
