// Package testkit contains the test helpers that cmd/oncelog and cmd/oncelog/endtoend share.
package testkit

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/oncelog/oncelog/store/textfile"
)

// Brief quotes s for a test failure message, and truncates it if it is long.
func Brief(s string) string {
	const maxBytes = 60
	if len(s) <= maxBytes {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%q… (%d bytes)", s[:maxBytes], len(s))
}

// SavedForms returns text in the file encodings that different programs produce, such as with a byte order
// mark, with CRLF line endings, in UTF-16 or gzipped. The map keys name the encodings.
func SavedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	var wide []byte
	for _, unit := range utf16.Encode([]rune(textfile.BOM + crlf)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}

	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, crlf)
	_ = w.Close()

	return map[string]string{
		"clean":   text,
		"bom":     textfile.BOM + text,
		"crlf":    crlf,
		"cr":      strings.ReplaceAll(text, "\n", "\r"),
		"unended": strings.TrimSuffix(text, "\n"),
		"utf16":   string(wide),
		"gzip":    packed.String(),
	}
}

// Pages returns the contents of the Markdown files in docs, keyed by names such as "http" or
// "internals/design". The project's top-level README has the key "README".
func Pages(tb testing.TB) map[string]string {
	tb.Helper()
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			tb.Fatal(err)
		}
		return string(text)
	}

	docs := os.DirFS(filepath.Join(projectRoot(tb), "docs"))
	guides, _ := fs.Glob(docs, "*.md") // Glob fails only if the pattern is malformed
	internals, _ := fs.Glob(docs, "internals/*.md")

	all := map[string]string{"README": read(filepath.Join(projectRoot(tb), "README.md"))}
	for _, file := range append(guides, internals...) {
		name := strings.TrimSuffix(file, ".md")
		// docs/README.md needs a different key from the project's top-level README.
		if name == "README" {
			name = "./README"
		}
		all[name] = read(filepath.Join(projectRoot(tb), "docs", file))
	}
	return all
}

// NamesFiles fails the test if a shell command mentions a repository path that does not exist. It is for
// documented commands that a test cannot run, because they need the network.
func NamesFiles(tb testing.TB, command string) {
	tb.Helper()
	for word := range strings.FieldsSeq(command) {
		if strings.Contains(word, "/") && !strings.Contains(word, ":") {
			if _, err := os.Stat(filepath.Join(projectRoot(tb), word)); err != nil {
				tb.Errorf("%s: %v", command, err)
			}
		}
	}
}

// projectRoot returns the relative path from the working directory to the directory that contains go.mod.
func projectRoot(tb testing.TB) string {
	tb.Helper()
	for dir := ".."; len(dir) < len("../../../../.."); dir = filepath.Join(dir, "..") {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	tb.Fatal("the test does not run inside the project")
	return ""
}
