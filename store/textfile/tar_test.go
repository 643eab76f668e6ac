package textfile_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/textfile"
)

func tarArchive(t *testing.T, format tar.Format, name string) []byte {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)

	// GNU's format stores this large user ID in binary, with a line feed among its bytes.
	header := &tar.Header{Name: name, Size: 3, Format: format}
	if format == tar.FormatGNU {
		header.Uid = 0x100000a
	}

	errHeader := w.WriteHeader(header)
	_, errContent := io.WriteString(w, "{}\n")
	if err := errors.Join(errHeader, errContent, w.Close()); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func TestReaderRefusesArchives(t *testing.T) {
	plain := tarArchive(t, tar.FormatUSTAR, "orders.jsonl")
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(plain); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}

	for i, c := range []struct {
		in   io.Reader
		want string
	}{
		{bytes.NewReader(plain), "tar archive"},
		{&packed, "tar archive"},
		{io.MultiReader(bytes.NewReader(plain[:50]), bytes.NewReader(plain[50:])), "tar archive"},
		{bytes.NewReader(tarArchive(t, tar.FormatGNU, "orders.jsonl")), "tar archive"},
		{bytes.NewReader(tarArchive(t, tar.FormatPAX, strings.Repeat("ü", 200))), "tar archive"},
		{strings.NewReader("7z\xbc\xaf\x27\x1c\n"), "7z"},
		{strings.NewReader("Rar!\x1a\x07\n"), "RAR"},
		{strings.NewReader("\x04\x22\x4d\x18\n"), "lz4"},
	} {
		got, err := io.ReadAll(textfile.NewReader(c.in))
		if len(got) > 0 || err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("input %d: got %d bytes and %v, want only an error that names %s", i, len(got), err, c.want)
		}
	}
}

func TestReaderKeepsTextThatResemblesTar(t *testing.T) {
	for _, text := range []string{
		strings.Repeat("m", 257) + "ustar  " + strings.Repeat("d", 300) + "\n",
		strings.Repeat("\x00", 600) + "a log after copytruncate\n",
		"name\x00\x00\x00\x00" + strings.Repeat("1", 600), // it has digits in place of the checksum
		"short\x00\x00\x00\x00",
	} {
		if got, err := io.ReadAll(textfile.NewReader(strings.NewReader(text))); string(got) != text || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, text)
		}
	}
}

func TestReaderDoesNotWaitForATarHeaderAfterText(t *testing.T) {
	for _, first := range []string{`{"id":1}`, "zeros\x00\x00\x00\x00 in a line\n"} {
		later := strings.NewReader("later")
		in := textfile.NewReader(io.MultiReader(strings.NewReader(first), later))

		if n, err := in.Read(make([]byte, 100)); n != len(first) || err != nil || later.Len() == 0 {
			t.Errorf("%q: got %d bytes and %v, want only that text, without a further read", first, n, err)
		}
	}
}
