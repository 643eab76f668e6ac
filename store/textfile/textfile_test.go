package textfile_test

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store/textfile"
)

func encodeUTF16(text string, order binary.AppendByteOrder) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func TestCleanGivesTheSameText(t *testing.T) {
	t.Parallel()
	const want = "Malmö 🚲\nsecond line\n"
	crlf := strings.ReplaceAll(want, "\n", "\r\n")
	for name, data := range map[string]string{
		"clean":         want,
		"mark and CRLF": textfile.BOM + crlf,
		"CR":            strings.ReplaceAll(want, "\n", "\r"),
		"joined files":  textfile.BOM + "Malmö 🚲\n" + textfile.BOM + "second line\n",
		"UTF-16LE":      encodeUTF16(textfile.BOM+crlf, binary.LittleEndian),
		"UTF-16BE":      encodeUTF16(textfile.BOM+want, binary.BigEndian),
	} {
		if got, err := textfile.Clean([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%s: Clean = %q, %v; want %q", name, got, err, want)
		}
	}

	for _, data := range []string{"", "P", "\xef\xbb", "Malm\xf6\n", "a\rb\n", strings.Repeat("a", 5000) + "\x00\n"} {
		if got, err := textfile.Clean([]byte(data)); err != nil || string(got) != data {
			t.Errorf("Clean(%q) = %q, %v; want it unchanged", data, got, err)
		}
	}
}

func TestBinaryFilesAreRefused(t *testing.T) {
	t.Parallel()
	var tarred, zipped bytes.Buffer
	errTar := tar.NewWriter(&tarred).WriteHeader(&tar.Header{Name: "orders.jsonl"})
	if err := errors.Join(errTar, zip.NewWriter(&zipped).Close()); err != nil {
		t.Fatal(err)
	}

	for name, data := range map[string]string{
		"tar":                tarred.String(),
		"zip":                zipped.String(),
		"gzip":               gzipped("some text"),
		"SQLite":             "SQLite format 3\x00\x10\x00",
		"lines before zeros": "%PDF-1.7\n1 0 obj\nstream\nx\x9c\x00",
		"UTF-32":             "\xff\xfe\x00\x00a\x00\x00\x00",
		"unmarked UTF-16":    encodeUTF16("text\n", binary.LittleEndian),
	} {
		got, err := textfile.Clean([]byte(data))
		if len(got) > 0 || !errors.Is(err, textfile.ErrNotText) {
			t.Errorf("%s: got %q, %v; want only ErrNotText", name, got, err)
		}
	}
}

func TestReadSecret(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "secret")
	for data, want := range map[string]string{
		"":                               "",
		textfile.BOM + " pass word ":     " pass word ",
		textfile.BOM + "\r\nsé\r\n \r\n": "sé",
		encodeUTF16(textfile.BOM+"sé\r\n", binary.LittleEndian): "sé",
	} {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := textfile.ReadSecret(path); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

// The pipe stays open, so a reader that wants more than the line never returns.
func TestReaderDoesNotWaitForTheNextLine(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]string{"\n": "\n", "a\n": "a\n", "\xff\xfea\x00\n\x00": "a\n"} {
		r, w := io.Pipe()
		go func() { _, _ = io.WriteString(w, data) }()
		if got, err := bufio.NewReader(textfile.NewReader(r)).ReadString('\n'); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add("Malmö 🚲\r\n")
	f.Add("\xff\xfe\x3d\xd8")

	f.Fuzz(func(t *testing.T, text string) {
		_, _ = textfile.Clean([]byte(text))
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return
		}
		in := iotest.OneByteReader(strings.NewReader(encodeUTF16(textfile.BOM+text, binary.BigEndian)))
		if got, err := io.ReadAll(iotest.OneByteReader(textfile.NewReader(in))); err != nil || string(got) != text {
			t.Errorf("%q was decoded from UTF-16 as %q, %v; want it unchanged", text, got, err)
		}
	})
}
