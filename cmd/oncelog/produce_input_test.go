package main

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/producer"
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

func TestBadRecordsNameTheirCause(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`{"key":"k"}`:                              "valueBase64 is missing",
		`{"id":1}`:                                 `"id" is an unknown member`,
		`[{"value":1}]`:                            "not a JSON object",
		`{"value":1`:                               "invalid JSON",
		`{"value":1}{"value":2}`:                   "a line of its own",
		`{"value":1,"value":2}`:                    `"value" twice`,
		`{"value":1,"valueText":"a"}`:              "both value and valueText",
		`{"valueBase64":"?"}`:                      "valueBase64: illegal base64",
		`{"valueText":"\ud83d"}`:                   "half of a surrogate pair",
		`{"value":1,"key":7}`:                      "key must be a string",
		`{"value":1,"headers":{"a":"b"}}`:          "headers must be a list",
		`{"value":1,"headers":[{"value":"b"}]}`:    "name of a header is missing",
		`{"value":1,"timestamp":"soon"}`:           `timestamp "soon"`,
		`{"value":1,"timestamp":1767322800000000}`: "counts milliseconds",
	} {
		l := &lineReader{in: bufio.NewReader(strings.NewReader("\n" + line)), most: defaultLimit, records: true}
		_, err := l.next()
		if err == nil {
			t.Errorf("%s was taken", line)
		} else if said := explain(err); !strings.HasPrefix(said, "line 2 ") || !strings.Contains(said, want) || strings.Contains(said, "--url") {
			t.Errorf("%s: %s", line, said)
		}
	}
}

func FuzzLines(f *testing.F) {
	f.Add("{\"key\":\"k\",\"value\":[1],\"timestamp\":1}\r\n\n")
	f.Add("a\r\rb")
	f.Fuzz(func(t *testing.T, input string) {
		read := func(l *lineReader) (values []string) {
			l.in, l.most = bufio.NewReader(strings.NewReader(input)), len(input)
			for {
				r, err := l.next()
				if err != nil {
					if !errors.Is(err, io.EOF) && !l.records {
						t.Fatal(err)
					}
					return values
				}
				if r.ValueFormat == producer.FormatJSON && !isJSON(r.Value) {
					t.Fatalf("%q is taken for JSON", r.Value)
				}
				values = append(values, string(r.Value))
			}
		}
		read(&lineReader{})
		read(&lineReader{records: true})
		if got := read(&lineReader{raw: true}); input != "" && !slices.Equal(got, strings.Split(strings.TrimSuffix(input, "\n"), "\n")) {
			t.Errorf("%q became %q", input, got)
		}
	})
}
