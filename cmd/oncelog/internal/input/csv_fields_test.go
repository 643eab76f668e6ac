package input

import (
	"bufio"
	"encoding/csv"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var testDialects = []csvDialect{
	{separators: ","}, {separators: ",", trimsSpace: true}, {separators: "\t"}, {separators: "§"}, tolerantDialect(' '),
}

// compareWithEncodingCSV fails if a row is accepted, but has other fields than the standard library finds in it.
func compareWithEncodingCSV(t *testing.T, text string) {
	t.Helper()
	for _, dialect := range testDialects {
		lines := &csvLines{from: &Reader{in: bufio.NewReader(strings.NewReader(text)), opts: Options{MaxBytes: defaultLimit}}}
		for lines.readRow(dialect) == nil {
			parser := csv.NewReader(strings.NewReader(string(lines.row)))
			parser.Comma, parser.TrimLeadingSpace, parser.LazyQuotes = dialect.separator(), dialect.trimsSpace, true

			want, err := parser.ReadAll()
			if got := fieldsAsStrings(lines.splitter.fields); err != nil || len(want) != 1 || !slices.Equal(got, want[0]) {
				t.Fatalf("%q with %+v: got %q; want %q, %v", lines.row, dialect, got, want, err)
			}
		}
	}
}

func FuzzCSVFields(f *testing.F) {
	for _, seed := range []string{`a,"b,c",d`, `"a""", 27" b`, "\"a\r\r\n\n\"\r\r\n", "a, \"b\"\t c§\u00a0d,"} {
		f.Add(seed)
	}
	f.Fuzz(compareWithEncodingCSV)
}

func TestRandomRowsAreSplitLikeEncodingCSV(t *testing.T) {
	t.Parallel()
	parts := []string{"a", "é", ",", ",", "\t", "§", " ", "\u00a0", `"`, `"`, `""`, `","`, "\n", "\r\n", "\r"}
	random := rand.New(rand.NewPCG(1, 2))

	for range 20 {
		var text strings.Builder
		for text.Len() < 1000 {
			text.WriteString(parts[random.IntN(len(parts))])
		}

		// A fault ends the input, so each line also gets its turn as the first.
		for rest, found := text.String(), true; found; _, rest, found = strings.Cut(rest, "\n") {
			compareWithEncodingCSV(t, rest)
		}
	}
}

func TestBrokenQuotesOfCSVAreRefused(t *testing.T) {
	t.Parallel()
	for row, want := range map[string]error{
		`"a"b,c`:       errTextAfterQuote,
		`"a" ,c`:       errTextAfterQuote,
		"\"a\nb\"c,d":  errTextAfterQuote,
		`a, "b"`:       errSpaceBeforeQuote,
		"\u00a0\"a\",": errSpaceBeforeQuote,
		`a "b",c"`:     io.EOF,
	} {
		reader := NewReader(strings.NewReader("x,y\n"+row+"\n"), Options{Format: CSV, MaxBytes: defaultLimit})

		_, err := reader.Next()
		if err == nil {
			_, err = reader.Next()
		}
		if !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", row, err, want)
		}
	}
}
