package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// defaultLimit is the largest record of a topic with default settings.
const defaultLimit = 1 << 20

// TestLinesStayAsTheyAre sends what a line may consist of with --raw, and reads it back.
func TestLinesStayAsTheyAre(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newGateway(t)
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
		cmd := exec.Command("oncelog", "produce", "--raw", "--url", g.url, name)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
			continue
		}
		want := input
		if !strings.HasSuffix(want, "\n") {
			want += "\n"
		}
		if got := g.oncelog("consume", name); got != want {
			t.Errorf("%s: sent %s, got %s", name, brief(want), brief(got))
		}
	}
}

// TestLineTooLong expects the lines before one that is too long to be stored, and a
// failure that names it.
func TestLineTooLong(t *testing.T) {
	t.Parallel()
	g := newGateway(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	cmd := exec.Command("oncelog", "produce", "--url", g.url, "t")
	cmd.Stdin = strings.NewReader("a\nb\n" + strings.Repeat("x", defaultLimit+1) + "\nc\n")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exitFailure || !bytes.Contains(out, []byte("line 3 has")) {
		t.Errorf("%v\n%s", err, out)
	}
	if got := g.oncelog("consume", "t"); got != "a\nb\n" {
		t.Errorf("stored: %s", brief(got))
	}
}

// TestLongestRecordInJSON: JSON writes a zero byte as \u0000.
func TestLongestRecordInJSON(t *testing.T) {
	t.Parallel()
	in := `{"valueText":"` + strings.Repeat(`\u0000`, defaultLimit) + `"}`
	l := &lineReader{in: bufio.NewReader(strings.NewReader(in)), most: defaultLimit, records: true}
	if r, err := l.next(); len(r.Value) != defaultLimit {
		t.Error(len(r.Value), err)
	}
}

// TestLargeLinesWait: while the server does not take them, the input is not read ahead.
func TestLargeLinesWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		in := strings.Repeat("short\n", 10) + strings.Repeat(strings.Repeat("x", 100_000)+"\n", 10)
		p := (&produceCmd{}).read(strings.NewReader(in), defaultLimit, 0)
		defer close(p.done)
		synctest.Wait()
		if n := p.consumed.Load(); n > 2*chunkBytes {
			t.Errorf("%d bytes are in memory", n)
		}
	})
}

func brief(s string) string {
	const most = 60
	if len(s) <= most {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%q… (%d bytes)", s[:most], len(s))
}

func TestDurations(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1d12h": 36 * time.Hour, "90m": 90 * time.Minute, "1.5s": 1500 * time.Millisecond, "0s": 0, "-1h": -time.Hour,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v", text, got, err)
		}
		if got, err := parseDuration(formatDuration(want)); err != nil || got != want {
			t.Errorf("%v is written as %q", want, formatDuration(want))
		}
	}
	for _, text := range []string{"", "d", "7", "7 d", "1.5d", "soon", "12h7d", "99999d"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("%q was taken for %v", text, got)
		}
	}
}

func TestByteSize(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]byteSize{
		"0": 0, "17": 17, "17B": 17, "1KiB": 1 << 10, "16 MiB": 16 << 20, "3GiB": 3 << 30, "7TiB": 7 << 40,
	} {
		var got byteSize
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "-1", "1.5MiB", "1MB", "1K", "MiB", "9223372036854775808", "8388608TiB", "1 000"} {
		var got byteSize
		if err := got.UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q was taken for %d", text, got)
		}
	}
	for size, want := range map[byteSize]string{0: "0B", 1023: "1023B", 1024: "1KiB", 1536: "1.5KiB", 16 << 20: "16MiB", 1<<30 + 1: "1.0GiB"} {
		if got := size.String(); got != want {
			t.Errorf("%d: %q, not %q", int64(size), got, want)
		}
	}
}
