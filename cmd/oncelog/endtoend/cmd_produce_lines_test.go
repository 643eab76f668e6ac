package endtoend

import (
	"bytes"
	"crypto/rand"
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// defaultLimit is the largest record of a topic with default settings.
const defaultLimit = 1 << 20

// produce --raw --input mixed stores any bytes that a line can have, and consume returns them unchanged.
func TestLinesStayAsTheyAre(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	random := make([]byte, 100_000)
	_, _ = rand.Read(random) // never fails

	longest := strings.Repeat("x", defaultLimit)
	inputs := map[string]string{
		"carriage-returns": "a\r\nb\r\r\n\r\n",
		"no-line-feed":     "first\nlast",
		"empty-lines":      "\n\n\na\n\n",
		"not-utf8":         "\xff\xfe\n\xc3\x28\nok\n\xed\xa0\x80\n",
		"zero-bytes":       "\x00\n\x00\x00\n",
		"json":             "{\"a\": 1}\nnull\n null\r\n\"x\"\n\u2028<>&\n",
		"random":           string(random),
		"longest":          "short\n" + longest + "\nshort\n",
		"longest-alone":    longest,
	}

	for name, input := range inputs {
		g.createTopic(name, 1, openapi.TopicConfig{})
		cmd := exec.Command("oncelog", "produce", "--raw", "--input", "mixed", "--url", g.url, name)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: produce: %v\n%s", name, err, out)
			continue
		}

		want := input
		if !strings.HasSuffix(want, "\n") {
			want += "\n"
		}
		if got := g.oncelog("consume", name); got != want {
			t.Errorf("%s: got %s, want %s", name, testkit.Brief(got), testkit.Brief(want))
		}
	}
}

// If a line is too long, produce stores the lines before it and fails with its number.
func TestLineTooLong(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	cmd := exec.Command("oncelog", "produce", "--url", g.url, "t")
	cmd.Stdin = strings.NewReader("a\nb\n" + strings.Repeat("x", defaultLimit+1) + "\nc\n")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exitFailure || !bytes.Contains(out, []byte("line 3 has")) {
		t.Errorf("produce = %v with %q, want a failure that names line 3", err, out)
	}
	if got := g.oncelog("consume", "t"); got != "a\nb\n" {
		t.Errorf("the topic has %s, want a and b", testkit.Brief(got))
	}
}
