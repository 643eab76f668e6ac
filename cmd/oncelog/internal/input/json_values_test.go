package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/textfile"
)

// readInput returns the values of an input, each as key=value if it has a key, and its warnings.
func readInput(t *testing.T, o Options, in io.Reader, maxBytes int) (values []string, warnings string, _ error) {
	t.Helper()
	o.MaxBytes, o.Warn = maxBytes, func(text string) { warnings += text + "\n" }
	for reader := NewReader(in, o); ; {
		switch r, err := reader.Next(); {
		case err == io.EOF: //nolint:errorlint // an error that wraps it is a failure
			return values, warnings, nil
		case err != nil:
			return values, warnings, err
		case r.Key != nil:
			values = append(values, string(r.Key)+"="+string(r.Value))
		default:
			values = append(values, string(r.Value))
		}
	}
}

func TestValuesAreReadInAnyLayout(t *testing.T) {
	t.Parallel()
	for input, want := range map[string][]string{
		"":     nil,
		"[]\n": nil,
		"[\n  {\n    \"a\": [1, \"ö ]\\\"}\"]\n  },\n  {\"b\": 2}\n]\n": {`{"a":[1,"ö ]\"}"]}`, `{"b": 2}`},
		"{\n \"a\": 1.10\n}\n{\n \"a\": \"\\\\\"\n}\n":                  {`{"a":1.10}`, `{"a":"\\"}`},
		`{"a":1}{"a":2} 3 "x""y" true`:                                  {`{"a":1}`, `{"a":2}`, "3", `"x"`, `"y"`, "true"},
		`[1,null , [2,[3]],"a",-4e1]`:                                   {"1", "null", "[2,[3]]", `"a"`, "-4e1"},
		"[1]\n" + textfile.BOM + "[2\n]" + textfile.BOM + "{}\n":        {"1", "2", "{}"},
	} {
		for form, saved := range testkit.SavedForms(input) {
			got, warnings, err := readInput(t, Options{Format: Values}, strings.NewReader(saved), 100)
			if err != nil || warnings != "" || !slices.Equal(got, want) {
				t.Errorf("%q as %s: got %q, warnings %q, error %v; want only %q", input, form, got, warnings, err, want)
			}
		}
	}
}

func TestBadValuesNameTheirCause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		input, want string
		before      int
	}{
		{
			"[\n{\"a\":1},\n{\n\"price\": NaN}]",
			"element 2 of the array, in line 3, is not valid JSON: at /price: JSON has no value NaN", 1,
		},
		{"{}\n{\"a\":-Infinity}", "line 2 is not valid JSON: at /a: JSON has no value -Infinity", 1},
		{"[1]\n\n[2,\n3", "the array that begins in line 3 has no ]", 3},
		{"[1,\n]", "line 2 ends the array after a comma", 1},
		{"[1\n2]", "line 2 has '2' after element 1", 1},
		{"[1,,2]", "element 2 of the array, in line 1, is not valid JSON", 1},
		{"{},\n{}", "line 1 has a comma outside of an array", 1},
		{"1,2\n", "line 1 is not valid JSON", 0},
		{"{\"a\":", "line 1 is not valid JSON: at /a: " + io.ErrUnexpectedEOF.Error(), 0},
		{"{\"a\":\"b}\n{}", `'\n'`, 0},
		{"{\"a\":1\n" + strings.Repeat("{}\n", 100_000), "line 1 is not valid JSON: ", 0},
		{`[1,"` + strings.Repeat("x", 99) + `"]`, "element 2 of the array, in line 1, has 101 bytes, at most 100", 1},
		{`"` + strings.Repeat("x", 300_000), "line 1 has more than", 0},
	} {
		got, _, err := readInput(t, Options{Format: Values}, strings.NewReader(c.input), 100)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got the error %v, want %q", testkit.Brief(c.input), err, c.want)
		}
		if len(got) != c.before {
			t.Errorf("%s: got %d values before the error, want %d", testkit.Brief(c.input), len(got), c.before)
		}
	}

	got, _, err := readInput(t, Options{Format: Values, Grows: true}, strings.NewReader("{} 12"), 100)
	if err == nil || len(got) != 1 {
		t.Errorf("input that ends in a number that may still grow: got %q, %v; want one value and an error", got, err)
	}
}

// produce must not switch to --input values for input that works as lines.
func TestKeysAtAPointerChooseLinesOrValues(t *testing.T) {
	t.Parallel()
	long := "[" + strings.Repeat(`{"id":1},`, 40_000) + `{"id":1}]`
	for _, c := range []struct {
		from, input string
		want        []string
	}{
		{"each:/id", "\n[\n {\"id\":1},\n {\"id\":2}\n]\n", []string{`{"id":1}`, `{"id":2}`}},
		{"each:/id", `[{"id":1},{"id":2}]`, []string{`{"id":1}`, `{"id":2}`}},
		{"each:/id", "{\n\"id\":1\n}\n", []string{`{"id":1}`}},
		{"each:/id", "{\"id\":1}{\"id\":2}\n", []string{`{"id":1}`, `{"id":2}`}},
		{"each:/id", long, slices.Repeat([]string{`{"id":1}`}, 40_001)},
		{"each:/0", "[[1],[2]]\n", []string{"[1]", "[2]"}},
		// These inputs are read as lines, because they work as lines or are not JSON values either.
		{"each:/0", "[1,2]\n[3,4]\n", []string{"[1,2]", "[3,4]"}},
		{"each:/0/id", "[{\"id\":1}]\n", []string{`[{"id":1}]`}},
		{"each:/id", " {\"id\":1} \n[2]\n", []string{` {"id":1} `, "[2]"}},
		{"each:/id", "[17] started\n[INFO] a\n", []string{"[17] started", "[INFO] a"}},
		{"each:digest", "[1]\n[2]\n", []string{"[1]", "[2]"}},
	} {
		forms := testkit.SavedForms(c.input)
		if c.input == long {
			forms = map[string]string{"clean": long}
		}
		for form, saved := range forms {
			got, warnings, err := readInput(t, Options{IdempotencyKeyAt: new(strings.TrimPrefix(c.from, "each:"))},
				iotest.HalfReader(strings.NewReader(saved)), 100)
			if err != nil || warnings != "" || !slices.Equal(got, c.want) {
				t.Errorf("%s, %s as %s: got %.40q, warnings %q, error %v; want only %d values",
					c.from, testkit.Brief(c.input), form, got[:min(len(got), 3)], warnings, err, len(c.want))
			}
		}
	}
}

func TestProduceWarnsIfLinesAreNotRecords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flags       Options
		input, want string
	}{
		{
			Options{},
			"id,note\n1,\"ring \"\"twice\"\",\n\n2\nthen wait\"\n3,\"a\nb\"\n",
			"CSV with a line break in quotes, in lines 2 to 5",
		},
		{Options{KeySeparator: ";"}, "1;\"a\nb\";c\n", "CSV with a line break in quotes, in lines 1 to 2"},
		{Options{IdempotencyKeyAt: new(Digest)}, "[1,2]\n\n", "a single JSON array"},
		{Options{}, "[1,2]\n", ""},
		{Options{}, "[INFO] started\nfunc main() {\n{\n", ""},
		{Options{}, "1,\"a, \"\"b\"\"\",\"\"\n2,a 5\" disk\n3,a 3\"\n", ""},
		{Options{}, "{\"a\":\"x,\\\"\"}\n{\"a\":\"\"}\n", ""},
	} {
		got, warnings, err := readInput(t, c.flags, strings.NewReader(c.input), 100)
		if lines := strings.Count(c.input, "\n"); err != nil || len(got) != lines {
			t.Errorf("%q: got %d records, %v; want %d", c.input, len(got), err, lines)
		}
		wantWarnings := min(len(c.want), 1)
		if !strings.Contains(warnings, c.want) || strings.Count(warnings, "\n") != wantWarnings {
			t.Errorf("%q: got the warnings %q, want %d with %q", c.input, warnings, wantWarnings, c.want)
		}
	}
}

func TestProduceRefusesATimestampInSeconds(t *testing.T) {
	t.Parallel()
	const input = `{"value":1,"timestamp":1772600767000}
{"value":2,"timestamp":"1970-01-21T12:23:20.767Z"}
{"value":3,"timestamp":1772600767}
`
	_, _, err := readInput(t, Options{Format: WholeRecords}, strings.NewReader(input), 100)
	if err == nil || !strings.HasPrefix(err.Error(), "line 3 ") || !strings.Contains(err.Error(), "in seconds") {
		t.Errorf("got %v, want a refusal of the seconds in line 3", err)
	}
}

// FuzzValues compares the values with those that encoding/json finds.
func FuzzValues(f *testing.F) {
	seeds := []string{"[\n {\"a\": [1, \"]\\\"\"]},\n null\n]\n", `{}{"a":1} 2 "x"`, "[1,]", "[[", "1,\"a\nb\"\n"}
	for _, seed := range seeds {
		f.Add(seed)
	}

	compacted := func(text []byte) string {
		var out bytes.Buffer
		if err := json.Compact(&out, text); err != nil {
			return err.Error()
		}
		return out.String()
	}

	f.Fuzz(func(t *testing.T, input string) {
		_, _, _ = readInput(t, Options{}, strings.NewReader(input), 100) // these two must not panic
		_, _, _ = readInput(t, Options{IdempotencyKeyAt: new("/a/0")}, strings.NewReader(input), 100)

		var got, want []string
		v := &jsonValueReader{in: bufio.NewReader(strings.NewReader(input)), maxBytes: len(input)}
		text, err := v.next()
		for ; err == nil; text, err = v.next() {
			got = append(got, compacted(text))
		}
		if !errors.Is(err, io.EOF) {
			if json.Valid([]byte(input)) {
				t.Fatalf("valid JSON is refused: %v", err)
			}
			return
		}
		if strings.Contains(input, textfile.BOM) {
			return
		}

		for d := json.NewDecoder(strings.NewReader(input)); ; {
			values := make([]json.RawMessage, 1)
			if err := d.Decode(&values[0]); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%q is read from invalid JSON: %v", got, err)
			}
			if values[0][0] == '[' {
				if err := json.Unmarshal(bytes.Clone(values[0]), &values); err != nil {
					t.Fatal(err)
				}
			}

			for _, value := range values {
				want = append(want, compacted(value))
			}
		}

		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
