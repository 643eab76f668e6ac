package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
)

func TestConfigAsItIsSaved(t *testing.T) {
	t.Parallel()
	for form, text := range testkit.SavedForms("\n{\n  \"data\": \"Malmö\"\n}\n") {
		path := filepath.Join(t.TempDir(), "config.json")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		var said bytes.Buffer
		run(t.Context(), []string{"token", "list", "--config", path}, nil, io.Discard, &said)
		if !strings.Contains(said.String(), "no tokens in Malmö") {
			t.Errorf("%s: %s", form, &said)
		}
	}
}

// TestValuesAreNotHeldBack: an element is stored while its array is still being written.
func TestValuesAreNotHeldBack(t *testing.T) {
	t.Parallel()
	for _, c := range []produceCmd{{Input: "values"}, {IdempotencyKeyFrom: "each:/id"}} {
		synctest.Test(t, func(t *testing.T) {
			in, out := io.Pipe()
			defer out.Close()
			p := c.startInputReader(in, 100)
			defer close(p.done)
			go func() { _, _ = io.WriteString(out, "[\n{\"id\":1}") }()
			if first := <-p.chunks; len(first.lines) != 1 {
				t.Errorf("%+v", first)
			}
		})
	}
}

func TestProduceErrorsNameNoHiddenFlag(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"-i values --raw", "-k , --idempotency-key-from each:/id"} {
		if _, _, err := parseLine("produce t " + flags); err == nil || strings.Contains(err.Error(), "as-text") {
			t.Errorf("%s: %v", flags, err)
		}
	}
}
