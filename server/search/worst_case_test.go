package search

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

// hardCase is a text and a record that are designed to be expensive to search.
type hardCase struct{ name, text, unit string }

// hardCases has the worst that is known for each part of the search.
func hardCases() []hardCase {
	random := rand.New(rand.NewPCG(1, 2))
	mixed := func(pieces ...string) string {
		var b strings.Builder
		for b.Len() < 100_000 {
			b.WriteString(pieces[random.IntN(len(pieces))])
		}
		return b.String()
	}

	return []hardCase{
		{"unknown entities", "Zoë Müller", "&zz;"},
		{"broken escapes", "Zoë Müller", mixed("%", "&", `\u`, "&a;", "&zz;", "%4", "&#", "é", "\xff")},
		{"openings", "Zoë Müller", "&"},
		{"nested escapes", "Zoë Müller", mixed(`\\\\\\\\`, "%252525", "&amp;amp;amp;", "+")},
		{"broken escapes, and one in the text", "Zoë%20Müller", mixed("%", "&", `\u`, "&a;", "&zz;", "%4", "&#", "ë", "\xff")},
		{"overlapping openings", "%%%", "x%%%%2525252541"},
		{"escapes of the text", `a\n%41&lt;b`, mixed(`\n`, `\n`, "%41", "&lt;")},
		{"letters of the text", "Zoë Müller ſK", mixed("ë", "Ü", "ſ", "\u212a", "\xeb", "z")},
		{"near misses", strings.Repeat("a", 990) + "e\u0301é ǰİ\u09df\u09af\u09bc+", "a"},
		{
			"short near misses", "abababababababab e\u0301é ǰİ\u09df\u09af\u09bc+",
			mixed("abababababababab", "abababababababab e", "a"),
		},
		{"overlapping matches", "aaa", "a"},
		{"long overlapping matches", strings.Repeat("a", 1000), "a"},
		{"overlapping Cyrillic matches", "яяя", "я"},
		{"overlapping stray bytes", "ééé", "\xe9"},
		{"accented matches", "aaa", mixed("aaa\u0301", "aaa%CC%81", "aaa\u0316\u0301")},
		{"escaped neighbours", "---", mixed("---%41", "---&mu;", `---\\\\\\\\\`, "---&a&a%41", "---=C3")},
		{"entities before", ";;;", "&mu;;;;;a"},
		{"overlapping entities", `"&amp;"&amp;`, `"&amp;`},
		{"marks", "\u0316\u0316\u0316", "\u0316\u0316\u0316&&mu;"},
		{"joiners", "---", "---\u00ad\u00ad\u00ad\u00ad\u00ad\u00ad\u00ad\u00adx"},
		{"blanks first", "nan", strings.Repeat(" ", 500_000) + `"` + strings.Repeat(`\nan`, 130_000)},
	}
}

// prepare returns the search, and a record of about a MiB. Its end needs every unescaping pass: it has three levels of
// escapes, and one in which the text could begin.
func (c hardCase) prepare() (*Text, []byte) {
	t := New(c.text)
	t.unescaper.termPrefix = []byte("A") // whatever the text is
	return t, []byte(strings.Repeat(c.unit, max(1<<20/len(c.unit), 1)) + `x\\\\\\\\n%7A`)
}

// BenchmarkHardRecords reports the seconds for each MiB, which must stay below 0.25. It judges each match as erase
// does.
func BenchmarkHardRecords(b *testing.B) {
	for _, c := range hardCases() {
		b.Run(c.name, func(b *testing.B) {
			text, record := c.prepare()
			for b.Loop() {
				for m := range text.Matches(record) {
					_ = c.name == "accented matches" && m.Accented() || m.Partial()
				}
			}
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N)*(1<<20)/float64(len(record)), "s/MiB")
		})
	}
}

// No record is decoded more than six times, or searched more than five times.
func TestWorkIsBounded(t *testing.T) {
	for _, c := range hardCases() {
		text, record := c.prepare()
		readings := 0
		text.unescaper.eachUnescapedVersion(nil, record[len(record)-10_000:], func([]byte) bool {
			readings++
			return true
		})
		if readings < 3 || readings > 5 || text.unescaper.passes != 6 {
			t.Errorf("%s: got %d unescaped versions in %d passes, want 3 to 5 in 6",
				c.name, readings, text.unescaper.passes)
		}
	}
}

// Once its context has ended, a search goes neither to the end of a record nor to its next unescaped version.
func TestSearchOfOneRecordEnds(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	text, record := New("anna"), []byte(strings.Repeat("%2525 ", chunkBytes)+"anna")
	if found, err := text.InContext(ended, record); found || !errors.Is(err, context.Canceled) || text.unescaper.passes > 0 {
		t.Errorf("InContext = %v after %d passes with the error %v, want false, 0 and context.Canceled",
			found, text.unescaper.passes, err)
	}
	if found, err := text.InContext(t.Context(), record); !found || err != nil {
		t.Errorf("InContext = %v, %v, want true, nil", found, err)
	}
}

// Each match is told how the record begins, and need not find that out again.
func TestBlanksAreReadOnce(t *testing.T) {
	matches := 0
	for m := range New("nanna").Matches([]byte(strings.Repeat(" [", 500) + `"\nanna"`)) {
		if matches++; m.indent != 1000 || !m.Partial() {
			t.Errorf("the indent is %d and Partial = %v, want 1000 and true", m.indent, m.Partial())
		}
	}
	if matches == 0 {
		t.Error("got no match, want at least one")
	}
}
