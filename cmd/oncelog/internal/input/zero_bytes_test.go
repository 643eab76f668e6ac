package input

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/textfile"
)

// readValues returns the values of an input's records, each after its key and a "=" if it has one.
func readValues(o Options, input string) (values []string, _ error) {
	o.MaxBytes = cmp.Or(o.MaxBytes, defaultLimit)
	for reader := NewReader(strings.NewReader(input), o); ; {
		switch r, err := reader.Next(); {
		case errors.Is(err, io.EOF):
			return values, nil
		case err != nil:
			return values, err
		case r.Key != nil:
			values = append(values, string(r.Key)+"="+string(r.Value))
		default:
			values = append(values, string(r.Value))
		}
	}
}

func toUTF16(t *testing.T, text string, order unicode.Endianness) string {
	t.Helper()
	encoded, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func TestAppendedUTF16StopsTheInput(t *testing.T) {
	t.Parallel()
	for _, appended := range []string{"paid\r\n", "a\n", "Malmö paid\nnext\n", "оплачено\r\n", "\r\n", textfile.BOM + "да\n"} {
		for _, order := range []unicode.Endianness{unicode.LittleEndian, unicode.BigEndian} {
			for _, before := range []int{1, 2000} {
				input := strings.Repeat("first\r\n", before) + toUTF16(t, appended, order)

				got, err := readValues(Options{}, input)
				if len(got) != before || err == nil || !strings.Contains(err.Error(), "is in UTF-16") {
					t.Errorf("%q after %d lines: got %d records, %v; want a stop at UTF-16", appended, before, len(got), err)
				}
			}
		}
	}
}

func TestUTF16PassesIfItIsRawOrStored(t *testing.T) {
	t.Parallel()
	input := "first\n" + toUTF16(t, "one\r\ntwo\r\n", unicode.LittleEndian) + "last\n"

	for _, o := range []Options{{Raw: true}, {StoredRecords: 3}} {
		if got, err := readValues(o, input); len(got) != 4 || err != nil {
			t.Errorf("%+v: got %q, %v; want 4 records", o, got, err)
		}
	}
	if got, err := readValues(Options{StoredRecords: 2}, input); len(got) != 2 || err == nil {
		t.Errorf("with a new line in UTF-16: got %q, %v; want 2 records and an error", got, err)
	}
}

func TestRunOfZerosDoesNotStopTheInput(t *testing.T) {
	t.Parallel()
	zeros, tooMany := strings.Repeat("\x00", 5000), strings.Repeat("\x00", 3*defaultLimit)
	almostARead := strings.Repeat("a", 4093)

	for name, c := range map[string]struct {
		options Options
		input   string
		want    []string
	}{
		"text":                 {Options{}, "a\nb" + zeros + "c\nd\n", []string{"a", "b" + zeros + "c", "d"}},
		"at the start":         {Options{}, zeros + "{}\n{}\n", []string{zeros + "{}", "{}"}},
		"at the end of a read": {Options{}, almostARead + "\n" + zeros, []string{almostARead, zeros}},
		"JSON Lines":           {Options{}, "{}\n{" + zeros + "{}\n{}\n", []string{"{}", "{" + zeros + "{}", "{}"}},
		"more than a record":   {Options{}, "a\n" + tooMany + "b\n", []string{"a", "b"}},
		"a key separator":      {Options{KeySeparator: " "}, "a 1\n" + zeros, []string{"a=1"}},
		"a record key":         {Options{RecordKeyAt: new("/0")}, "[1]\n" + zeros + "[2]\n", []string{"1=[1]", "2=[2]"}},
		"idempotency keys":     {Options{IdempotencyKeyAt: new("/0")}, "[1]\n" + zeros + "[2]\n", []string{"[1]", "[2]"}},
	} {
		var warnings []string
		c.options.Warn = func(text string) { warnings = append(warnings, text) }

		got, err := readValues(c.options, c.input)
		if !slices.Equal(got, c.want) || err != nil || len(warnings) != 1 {
			t.Errorf("%s: got %s, %v, and the warnings %q; want %s and one warning", name,
				testkit.Brief(strings.Join(got, "|")), err, warnings, testkit.Brief(strings.Join(c.want, "|")))
		}
	}
}

func TestLoneZerosAreNotUTF16(t *testing.T) {
	t.Parallel()
	input := strings.Repeat("first\n", 1000) + "ls\x00-l\x00a\x00b\x00\nstring of C\x00\n\x00next\n" +
		"login failed for a\x00d\x00m\x00i\x00n\x00\n"
	if got, err := readValues(Options{}, input); len(got) != 1004 || err != nil {
		t.Errorf("got %d records, %v; want 1004", len(got), err)
	}
}

func TestBinaryFileIsRefusedWhole(t *testing.T) {
	t.Parallel()
	var tarred, zipped bytes.Buffer
	errTar := tar.NewWriter(&tarred).WriteHeader(&tar.Header{Name: "orders.jsonl"})
	if err := errors.Join(errTar, zip.NewWriter(&zipped).Close()); err != nil {
		t.Fatal(err)
	}

	for name, input := range map[string]string{
		"tar":             tarred.String(),
		"zip":             zipped.String(),
		"PNG":             "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00\x01\x00",
		"a disk image":    strings.Repeat("\x00", 32<<10) + "\x01CD001\x01\x00\n",
		"UTF-32":          "\xff\xfe\x00\x00a\x00\x00\x00\n\x00\x00\x00",
		"unmarked UTF-16": toUTF16(t, "text\n", unicode.BigEndian),
	} {
		if got, err := readValues(Options{}, input); len(got) > 0 || !errors.Is(err, textfile.ErrNotText) {
			t.Errorf("%s: got %q, %v; want only ErrNotText", name, got, err)
		}
	}
}
