package search_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/search"
)

// occurrences reports whether data has the text at all, and whether it has it apart from other letters and digits.
func occurrences(t *testing.T, text, data string) (found, whole bool) {
	t.Helper()
	s, given := search.New(text), []byte(data)
	for m := range s.Matches(given) {
		if !strings.EqualFold(string(m.Found), text) {
			t.Errorf("%q in %q: found %q", text, data, m.Found)
		}
		found, whole = true, whole || !m.Partial()
	}
	if in := s.In(given); in != found {
		t.Errorf("%q in %q: In says %v, and Matches %v", text, data, in, found)
	}
	if string(given) != data {
		t.Errorf("the search has changed %q", data)
	}
	return found, whole
}

func TestOccurrences(t *testing.T) {
	const absent, partial, whole = "absent", "partial", "whole"
	for _, c := range []struct{ text, data, want string }{
		{"anna@example.org", `{"to":"Anna@Example.ORG"}`, whole},
		{"zoë@example.org", `"zo\u00eb\u0040example.org"`, whole},
		{"zoë@example.org", `"ZO\u00CB@example.org"`, whole},
		{"zoë@example.org", `to=zo%C3%AB%40example.org&x=1`, whole},
		{"zoë@example.org", `{"Message":"{\"to\":\"zo\\u00eb@example.org\"}"}`, whole},
		{"zoë@example.org", `payload=%7B%22to%22%3A%22zo%5Cu00eb%40example.org%22%7D`, whole},
		{"zoë@example.org", `{"url":"https:\/\/x\/?a=1\u0026to=zo%c3%ab%40example.org"}`, whole},
		{"zoë@example.org", `next=%2F%3Fto%3Dzo%25C3%25AB%2540example.org`, whole},
		{"zoë@example.org", `zo\\\\u00eb@example.org`, absent}, // three levels
		{"zoë@example.org", `zoe@example.org`, absent},
		{"anna+shop@example.org", `anna+shop@example.org`, whole},
		{"anna+shop@example.org", `to=anna%2Bshop%40example.org`, whole},
		{"anna smith", `name=Anna+Smith`, whole},
		{"a/b", `"a\/b"`, whole},
		{"😀", `"\ud83d\ude00"`, whole},
		{"anna", `"\ud83d\u0020anna" 100% \x \u12 %`, whole},
		{"\ufffd", "\xff \\ud83d", absent},
		{"anna", "\x00\xff\xc3anna\xfe", whole},
		{"σοφός", "ΣΟΦΌΣ", whole},
		{"kiss", "\u212ai\u017fS", whole},
		{"\u212ai\u017fS", "kiss", whole},
		{"straße", "STRASSE", absent}, // only full folding makes two letters of one
		{"[@`{", "{`@[ {`@[ ", absent},
		{"anna", strings.Repeat("é", 40_000) + ` \u0061nna`, whole},

		{"anna@example.org", "joanna@example.org", partial},
		{"anna@example.org", "joanna@example.org, anna@example.org", whole},
		{"cus_17", `"cus_170"`, partial},
		{"cus_17", `"cus_17\u0030"`, partial},
		{"cus_17", `cus_17%30`, partial},
		{"ren", `"Ren\u00e9"`, partial},
		{"ren", `"Ren\\u00e9"`, partial},
		{"ren", `Ren%5Cu00e9`, partial},
		{"rene", "Rene\u0301", partial},
		{"anna", `"zo\u00ebanna"`, partial},
		{"anna", "ëanna", partial},
		{"anna", `"Dear\nanna\n"`, whole},
		{"anna", `"Dear\\nanna\\n"`, whole},
		{"anna", `%3Canna%3E`, whole},
		{"anna", `\u003canna\u003e`, whole},
	} {
		got := absent
		if found, apart := occurrences(t, c.text, c.data); apart {
			got = whole
		} else if found {
			got = partial
		}
		if got != c.want {
			t.Errorf("%q in %.80q is %s, want %s", c.text, c.data, got, c.want)
		}
	}
}

// escapers write a text as different senders would.
var escapers = []func(string) string{
	func(s string) string { return s },
	url.QueryEscape,
	func(s string) string { return escapeJSON(s, func(r rune) bool { return r > '~' }) },
	func(s string) string { return escapeJSON(s, func(rune) bool { return true }) },
}

func escapeJSON(s string, escaped func(rune) bool) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r < ' ' || escaped(r):
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		case strings.ContainsRune(`"\/`, r):
			b.WriteString(`\` + string(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// FuzzSearch: a text is found in another case, between any neighbours, and under any two levels of escapes.
func FuzzSearch(f *testing.F) {
	f.Add("zoë@example.org", `{"to":"`, `"}`)
	f.Add(`K\%41+😀`, `\`, `%4`)
	f.Add("ſ", "\xe2\x84", `\ud83d`)
	f.Fuzz(func(t *testing.T, text, before, after string) {
		if text == "" || !utf8.ValidString(text) {
			return
		}
		occurrences(t, text, before+after) // any bytes, on which In and Matches must agree
		data := strings.ToValidUTF8(before, "") + strings.Map(unicode.SimpleFold, text) + strings.ToValidUTF8(after, "")
		for _, inner := range escapers {
			for _, outer := range escapers {
				if found, _ := occurrences(t, text, outer(inner(data))); !found {
					t.Errorf("%q is not found in %q", text, outer(inner(data)))
				}
			}
		}
	})
}
