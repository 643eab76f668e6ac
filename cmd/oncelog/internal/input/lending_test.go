package input

import (
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// These inputs arrive byte by byte, so that each line overwrites the previous one in the reader's buffer.

func TestRecordsThatWereReadAheadKeepTheirBytes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		format Format
		text   string
		want   []string
	}{
		"blank lines before text":  {Lines, " \n\t\t\nword\nnext\n", []string{" ", "\t\t", "word", "next"}},
		"blank lines before JSON":  {Lines, "{}\n  \n\t\n17\n{}\n", []string{"{}", "  ", "\t", "17", "{}"}},
		"rows that may be a title": {CSV, "a\n1\n2\n3\n", []string{`{"a":"1"}`, `{"a":"2"}`, `{"a":"3"}`}},
		"a row that is too long":   {CSV, "a,b\n1,2,\n3,4,\n", []string{`{"a":"1","b":"2"}`, `{"a":"3","b":"4"}`}},
		"a row of several lines":   {CSV, "a,b,c\n\"0\",1,\"2\n3\"\n", []string{`{"a":"0","b":"1","c":"2\n3"}`}},
	} {
		got, _, err := readInput(t, Options{Format: c.format}, iotest.OneByteReader(strings.NewReader(c.text)), defaultLimit)
		if !slices.Equal(got, c.want) || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestClonedRecordsKeepTheirBytes(t *testing.T) {
	t.Parallel()
	long := func(c string) string { return `{"k":"` + c + `","v":"` + strings.Repeat(c, bufferBytes) + `"}` }
	lines := []string{`{"k":"a"}`, `{"k":""}`, `{"k":"\u00e9"}`, `{"k":"\n"}`, `{"k":17}`, `{}`, long("x"), long("y")}
	wantKeys := [][]byte{[]byte("a"), {}, []byte("é"), []byte("\n"), []byte("17"), nil, []byte("x"), []byte("y")}

	for _, format := range []Format{Lines, Values} {
		in := iotest.HalfReader(strings.NewReader(strings.Join(lines, "\n")))
		reader := NewReader(in, Options{Format: format, RecordKeyAt: new("/k"), MaxBytes: defaultLimit})

		var kept []Record
		for r, err := reader.Next(); err == nil; r, err = reader.Next() {
			kept = append(kept, r.Clone())
		}

		if len(kept) != len(lines) {
			t.Fatalf("as %s: got %d records, want %d", format, len(kept), len(lines))
		}
		for i, r := range kept {
			hasKey := slices.Equal(r.Key, wantKeys[i]) && (r.Key == nil) == (wantKeys[i] == nil)
			if !hasKey || string(r.Value) != lines[i] {
				t.Errorf("as %s: got %q and %.20s, want %q and %.20s", format, r.Key, r.Value, wantKeys[i], lines[i])
			}
		}
	}
}

func TestKeyTallyKeepsItsExample(t *testing.T) {
	t.Parallel()
	in := iotest.OneByteReader(strings.NewReader(`{"name":1}` + "\n" + `{"k":"anna"}` + "\n"))
	reader := NewReader(in, Options{RecordKeyAt: new("/k"), MaxBytes: defaultLimit})

	var tally KeyTally
	for r, err := reader.Next(); err == nil; r, err = reader.Next() {
		tally.Add(r)
	}

	if got, want := tally.Warning("/k"), "line 1 has nothing at /k, but has /name"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
