// Package testkit has what the command's own tests share with those in cmd/oncelog/endtoend.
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

// Brief quotes a text for the message of a test, and shortens a long one.
func Brief(s string) string {
	const maxBytes = 60
	if len(s) <= maxBytes {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%q… (%d bytes)", s[:maxBytes], len(s))
}

// SavedForms returns a text as different programs save it.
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
		"clean": text, "bom": textfile.BOM + text, "crlf": crlf, "cr": strings.ReplaceAll(text, "\n", "\r"),
		"unended": strings.TrimSuffix(text, "\n"), "utf16": string(wide), "gzip": packed.String(),
	}
}

// Pages returns the text of each page in docs by its name, such as "http" or "internals/design", and that of the
// project's README as "README".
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
	guides, _ := fs.Glob(docs, "*.md") // only a bad pattern fails
	internals, _ := fs.Glob(docs, "internals/*.md")
	all := map[string]string{"README": read(filepath.Join(projectRoot(tb), "README.md"))}
	for _, file := range append(guides, internals...) {
		name := strings.TrimSuffix(file, ".md")
		if name == "README" { // the list of the pages
			name = "./README"
		}
		all[name] = read(filepath.Join(projectRoot(tb), "docs", file))
	}
	return all
}

// NamesFiles checks a command that cannot be run, because it needs the network: the files that it names are there.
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

// projectRoot returns the path from the working directory to the top of the project.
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
