package search_test

import (
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/norm"

	"github.com/oncelog/oncelog/server/search"
)

// occurrences reports whether data has the text at all, and whether it has it apart from other letters and digits.
func occurrences(t *testing.T, text, data string) (found, whole bool) {
	t.Helper()
	s, given := search.New(text), []byte(data)
	for m := range s.Matches(given) {
		if !sameText(strings.ReplaceAll(string(m.Found), "+", " "), strings.ReplaceAll(text, "+", " ")) &&
			utf8.Valid(slices.Concat(m.Before, m.Found, m.After)) {
			t.Errorf("%q in %q: found %q, want an equivalent text", text, data, m.Found)
		}
		if m.Accented() && !m.Partial() {
			t.Errorf("%q in %q: the match is accented, but not partial", text, data)
		}
		found, whole = true, whole || !m.Partial()
	}

	// Among bytes that are not UTF-8, In may also take half of one of the text's letters for another of them.
	if in := s.In(given); in != found && (found || len(text) == utf8.RuneCountInString(text)) {
		t.Errorf("%q in %q: In says %v, and Matches %v", text, data, in, found)
	}
	if string(given) != data {
		t.Errorf("the search has changed %q", data)
	}
	return found, whole
}

func sameText(a, b string) bool {
	return strings.EqualFold(a, b) || strings.EqualFold(norm.NFD.String(a), norm.NFD.String(b)) ||
		strings.EqualFold(norm.NFC.String(a), norm.NFC.String(b))
}

const absent, partial, whole = "absent", "partial", "whole"

type occurrence struct{ text, data, want string }

func wantOccurrences(t *testing.T, cases []occurrence) {
	t.Helper()
	for _, c := range cases {
		got := absent
		if found, apart := occurrences(t, c.text, c.data); apart {
			got = whole
		} else if found {
			got = partial
		}
		if got != c.want || search.New(c.text).In([]byte(c.data)) != (c.want != absent) {
			t.Errorf("%+q in %+.80q is %s, want %s", c.text, c.data, got, c.want)
		}
	}
}

func TestOccurrences(t *testing.T) {
	wantOccurrences(t, []occurrence{
		{"anna@example.org", `{"to":"Anna@Example.ORG"}`, whole},
		{"zoë@example.org", `"zo\u00eb\u0040example.org"`, whole},
		{"zoë@example.org", `"ZO\u00CB@example.org"`, whole},
		{"zoë@example.org", `to=zo%C3%AB%40example.org&x=1`, whole},
		{"zoë@example.org", `{"Message":"{\"to\":\"zo\\u00eb@example.org\"}"}`, whole},
		{"zoë@example.org", `payload=%7B%22to%22%3A%22zo%5Cu00eb%40example.org%22%7D`, whole},
		{"zoë@example.org", `{"url":"https:\/\/x\/?a=1\u0026to=zo%c3%ab%40example.org"}`, whole},
		{"zoë@example.org", `next=%2F%3Fto%3Dzo%25C3%25AB%2540example.org`, whole},
		{"zoë@example.org", `zo\\\\u00eb@example.org`, whole},
		{"zoë@example.org", `zo\\\\\\\\u00eb@example.org`, absent}, // four levels
		{"zoë@example.org", `zoe@example.org`, absent},
		{"anna+shop@example.org", `anna+shop@example.org`, whole},
		{"anna+shop@example.org", `to=anna%2Bshop%40example.org`, whole},
		{"anna smith", `name=Anna+Smith`, whole},
		{"a/b", `"a\/b"`, whole},
		{"😀", `"\ud83d\ude00"`, whole},
		{"anna", `"\ud83d\u0020anna" 100% \x \u12 %`, whole},
		{"\ufffd", "\xff \\ud83d", absent},
		{"anna", "\x00\xff\xa4anna\xa1", whole},
		{"σοφός", "ΣΟΦΌΣ", whole},
		{"kiss", "\u212ai\u017fS", whole},
		{"\u212ai\u017fS", "kiss", whole},
		{"straße", "STRASSE", absent}, // only full folding makes two letters of one
		{"anna@x", strings.Repeat("@", 100) + "anna@x", whole},
		{"anna@x", strings.Repeat(" ", 100) + "@anna@y anna@x", whole},
		{"anna@x", strings.Repeat(" ", 100) + "anna@", absent},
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
	})
}

// The same text is found however it is written, and no other text is.
func TestSpellings(t *testing.T) {
	nfd := norm.NFD.String
	wantOccurrences(t, []occurrence{
		{"Zoë", nfd("ZOË.pdf"), whole},
		{nfd("Zoë"), "ZOË", whole},
		{"Zoë", `"Zoe\u0308"`, whole},
		{"Zoë", `Zoe%CC%88`, whole},
		{"김하늘", nfd("김하늘"), whole},
		{nfd("김하늘"), "김하늘", whole},
		{"Nguyễn", nfd("NGUYỄN"), whole},
		{"İpek", nfd("İPEK"), whole},
		{"J\u030cana", "ǰana", whole},
		{"Müller", "Muller", absent},
		{"Muller", nfd("Müller"), absent},

		{"Zoë", "Zo&euml;", whole},
		{"zoë", "ZO&Euml;", whole},
		{"Zoë", "Zo&#235;", whole},
		{"Zoë", "Zo&#X00eb;", whole},
		{"Zoë", "Zoe&#776;", whole},
		{"Zoë", "Zo&amp;euml;", whole},
		{"Zoë", `"Zo\u0026euml;"`, whole},
		{"Zoë", `"{\"html\":\"Zo\\u0026euml;\"}"`, whole},
		{"Zoë", `payload=%22Zo%5Cu0026euml%3B%22`, whole},
		{"Zoë", `Zo&#92;u00eb`, whole},
		{"O'Brien", "O&#x27;Brien", whole},
		{"O'Brien", "O&#039;Brien", whole},
		{"O'Dowd", "&lt;O&apos;Dowd&gt;", whole},
		{"O’Dowd", "O&#146;Dowd", whole},
		{"Smith & Sons", "Smith &amp; Sons", whole},
		{"anna@example.org", "anna&commat;example&period;org", whole},
		{"regina@example.org", "a=&#49;&regina@example.org;", whole},
		{"a_b+c(d)", "a&lowbar;b&plus;c&lpar;d&rpar;", whole},
		{"regina", "&#49;&regina;", whole},
		{"®ina", "&regina;", absent},
		{"Zoë", "Zo&euml Zo&#235 Zo&#; Zo&#x; Zo&#4294967531;", absent},

		{"a+b@example.org", "a+b%40example.org", whole},
		{"a+b@example.org", "a%2Bb%2540example.org", whole},
		{"a+b@example.org", "a%20b%40example.org", absent},
		{"+49 170", "tel:+49%20170", whole},
		{"+49 170", "tel=%2B49+170", whole},

		{"Renée Müller", "Dear Ren\xe9e M\xfcller,", whole},
		{nfd("Renée Müller"), "REN\xc9E M\xdcLLER", whole},
		{"Renée Müller", "name=Ren%E9e+M%FCller", whole},
		{"Renée Müller", "Ren\xe9e M&uuml;ller", whole},
		{"Renée Müller", "\xff\x00RENÉE Müller", whole},
		{"Renée Müller", nfd("\xff\x00Renée Müller"), whole},
		{"Šimon Œuf", "\x93\x9aimon \x9cuf\x94", whole},
		{"Dvořák", "name=Dvo%26%23345%3B%E1k", whole},
		{"Zoë", "Zo\xeb", whole},
		{"Zoë", "Zo\xe9", absent},
		{"José", "Jos金", absent},
		{"José", "\xff Jos金", partial},
		{"Ã©", "é", absent},

		// These are equal only under the rules of one language.
		{"Groß", "GROSS", absent},
		{"Yılmaz", "YILMAZ Yilmaz", absent},
		{"YILMAZ", "Yılmaz", absent},
		{"İpek", "ipek IPEK", absent},
		{"ipek", "İpek " + nfd("İpek"), absent},
		{"Γιώργος", "ΓΙΩΡΓΟΣ", absent},
	})
}

// A part of the text that only looks like an escape does not hide it.
func TestTextThatLooksEscaped(t *testing.T) {
	wantOccurrences(t, []occurrence{
		{"https://x.example/a%20b", `"https:\/\/x.example\/a%20b"`, whole},
		{"https://x.example/a%20b", `"{\"u\":\"https:\\/\\/x.example\\/a%20b\"}"`, whole},
		{"https://x.example/a%20b", `payload=%22https%3A%5C%2F%5C%2Fx.example%5C%2Fa%2520b%22`, whole},
		{"https://x.example/a%20b", `https://x.example/a b`, absent},
		{"?a=b%2Fc&d=e", `"<a href=\"/?a=b%2fc&amp;d=e\">"`, whole},
		{"davïd", `"LIKE '%dav\u00efd%'"`, whole},
		{"bjørn ëê", `CORP%5Cbj%C3%B8rn+%C3%AB%C3%AA`, whole},
		{"téa", `CORP%5Ct%C3%A9a`, whole},
		{"tomáš", `CORP\tom&aacute;š`, whole},
		{`\\srv\tom`, `"\\\\srv\\tom"`, whole},
		{"Zoë 100%", `"Zo\u00eb 100%ab"`, partial},
		{"+49 170 ë", `payload=%22%2B49+170+%5Cu00eb%22`, whole},
		{"+49 170", `next=tel%3D%252B49%2B170`, whole},
		{"+49 170", "x 49 170", absent},
		{"9%B9", "%EA%B9%809%B9", partial},
	})
}

// A letter that NFC never makes is found by its normal forms, and finds them.
func TestEqualLetters(t *testing.T) {
	for r := range rune(unicode.MaxRune) {
		if r < utf8.RuneSelf || r > 0x30000 || norm.NFC.IsNormalString(string(r)) {
			continue
		}
		typed := "x " + string(r) + " x"
		for _, normal := range []string{norm.NFC.String(typed), norm.NFD.String(typed)} {
			wantOccurrences(t, []occurrence{{normal, typed, whole}, {typed, normal, whole}})
		}
	}

	wantOccurrences(t, []occurrence{
		{"রায\u09bc", `"\u09b0\u09be\u09df"`, whole},
		{"\u795e\u795e", "\ufa19\u795e", whole},
		{"ΆΝΝΑ", "\u1f71ννα", whole},
		{"রায", "রা\u09df", absent},
	})
}

// A match is found wherever it lies among the pieces in which a record is searched.
func TestMatchesInLongRecords(t *testing.T) {
	for length := 32<<10 - 20; length < 32<<10+4; length++ {
		wantOccurrences(t, []occurrence{{"kiss", "ſſ" + strings.Repeat(" ", length) + "\u212aiſſ ſ", whole}})
	}
	wantOccurrences(t, []occurrence{{"a-a", "xa-a-a-ax", whole}, {"aab", "aaaab", partial}, {"Émile", "E\u0301mil Émile", whole}})
}

// Each character of windows-1252 is found by each of its cases, and by no other character.
func TestWindows1252(t *testing.T) {
	for a := 0x80; a <= 0xff; a++ {
		r := charmap.Windows1252.DecodeByte(byte(a))
		if r == utf8.RuneError {
			continue
		}
		text := search.New("x" + string(unicode.SimpleFold(r)))
		for b := 0x80; b <= 0xff; b++ {
			want := strings.EqualFold(string(r), string(charmap.Windows1252.DecodeByte(byte(b))))
			if got := text.In([]byte{'x', byte(b)}); got != want {
				t.Errorf("%q finds the byte %#x: %v, want %v", r, b, got, want)
			}
		}
	}
}

// A match is partial next to a letter in any spelling, and inside an escape.
func TestNeighbours(t *testing.T) {
	for _, letter := range []string{
		"é", "\xe9", "\x9a", "%E9", "%25C3%25A9", "&eacute;", "&#233;", "&#xE9;", "&#769;", "&#48;", "&amp;eacute;",
		"&amp;amp;amp;amp;eacute;",
		`\u0026eacute;`, `\\u0026#233;`, `\\\\\\\\u00e9`, "%26eacute%3B", "%26eacute;", "\ufffd", "=C3=A9", `\xc3\xa9`,
		`\303\251`, "%u00E9",
		"\u00ade\u00ad", "&shy;e&shy;", "\u200cر\u200c",
	} {
		wantOccurrences(t, []occurrence{{"Ren", "Ren" + letter, partial}, {"Ren", letter + "Ren", partial}})
	}

	for _, gap := range []string{
		"&nbsp;", "&amp;", "&#39;", `\u0026quot;`, "\xa0", "\x93", "%A0", "\u200b", "\u200e", "&", ";", "&unknown;", `\\`,
	} {
		wantOccurrences(t, []occurrence{{"Ren", gap + "Ren" + gap, whole}})
	}

	wantOccurrences(t, []occurrence{
		{"8217", "it&#8217;s", partial},
		{"8217", `"it\u0026#8217;s"`, partial},
		{"8217", "order #8217;", whole},
		{"Delta", "&amp;Delta;", partial},
		{"22123", "%22123%22", partial},
		{"Ren", `"Ren\u003dC3\u003dA9"`, partial},
		{"Ren", "Ren&eacute%3B", partial},
		{"Ren", "a;b;c;d;e;mu;Ren;f", whole},
		{"Ren", strings.Repeat(`\`, 31) + `"Ren` + strings.Repeat(`\`, 31) + `"`, whole},
		{"nanna", strings.Repeat(" ", 1000) + `CORP\nanna`, whole},
		{"david", "LIKE '%david%'", whole},
		{"nanna", `{"text":"Dear\nanna"}`, partial},
		{"nanna", `{"user":"CORP\\nanna"}`, whole},
		{"nanna", `CORP\nanna`, whole},
		{"/anna", `"\/anna"`, whole},
	})
}

func TestAccented(t *testing.T) {
	for _, c := range []struct {
		text, data string
		want       bool
	}{
		{"Rene", "Rene\u0301", true},
		{"Rene", `Rene\u0301`, true},
		{"Rene", "Rene&#769;", true},
		{"Lê", norm.NFD.String("Lễ"), true},
		{"하나", norm.NFD.String("하난"), true},
		{"하나", norm.NFD.String("하나님"), false},
		{"Ren", "Rene\u0301", false},
		{"राम", "रामू", false},
		{"রাম", "রাম\u09be", false},
		{"ক\u09c7", "ক\u09c7\u09be", true},
		{"محمد", "محمد\u064c", false},
		{"Rene", "Rene%CC%81", true},
		{"Rene", "Rene\u0316\u0301", true},
		{"Ren", "Ren%C3%A9", false},
	} {
		var got []bool
		for m := range search.New(c.text).Matches([]byte(c.data)) {
			got = append(got, m.Accented())
		}
		if len(got) == 0 || slices.Contains(got, !c.want) {
			t.Errorf("%+q in %+q: Accented = %v, want %v", c.text, c.data, got, c.want)
		}
	}
}

// escapers write a text as different senders would.
var escapers = []func(string) string{
	func(s string) string { return s },
	url.QueryEscape,
	url.PathEscape,
	func(s string) string { return escapeJSON(s, func(r rune) bool { return r > '~' }) },
	func(s string) string { return escapeJSON(s, func(rune) bool { return true }) },
	html.EscapeString,
	escapeAsNumbers,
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

// escapeAsNumbers writes an entity for each character that is no control character, in turns decimal and hexadecimal.
func escapeAsNumbers(s string) string {
	var b strings.Builder
	for i, r := range s {
		if unicode.IsControl(r) {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, []string{"&#%d;", "&#x%X;"}[i%2], r)
		}
	}
	return b.String()
}

// eachEscaped calls try with data under any two levels of escapes.
func eachEscaped(data string, try func(string)) {
	for _, inner := range escapers {
		for _, outer := range escapers {
			try(outer(inner(data)))
		}
	}
}

// A text is found in another case, composed and decomposed, in windows-1252, between any neighbours, and under any
// two levels of escapes, unless it has or continues an escape itself.
func FuzzSearch(f *testing.F) {
	f.Add("zoë@example.org", `{"to":"`, `"}`)
	f.Add(`K\%41+😀`, `\`, `%4`)
	f.Add("ſ", "\xe2\x84", `\ud83d`)
	f.Add("O'Šea & 김+Zoe\u0308", "&amp;#x", "&regina;")
	f.Add("ÿ€ß", "&#", "\x93")

	f.Fuzz(func(t *testing.T, text, before, after string) {
		if text == "" || !utf8.ValidString(text) {
			return
		}
		occurrences(t, text, before+after) // any bytes, on which In and Matches must agree

		mustFind := func(data string) {
			if found, _ := occurrences(t, text, data); !found {
				t.Errorf("%+q is not found in %+q", text, data)
			}
		}

		mustFind(before + text + after)
		if mayOpenEscape.MatchString(text) { // see TestTextThatLooksEscaped for what is found of such a text
			return
		}
		if strings.ContainsAny(before, `%&\`) {
			before += "-"
		}

		for _, spelling := range []string{text, norm.NFC.String(text), norm.NFD.String(text)} {
			folded := strings.Map(unicode.SimpleFold, spelling)
			eachEscaped(strings.ToValidUTF8(before, "")+folded+strings.ToValidUTF8(after, ""), mustFind)
		}

		// A text whose bytes happen to be UTF-8 has another meaning.
		legacy, err := charmap.Windows1252.NewEncoder().String(norm.NFC.String(text))
		if err == nil && strings.ToValidUTF8(legacy, "") == strings.Map(onlyASCII, legacy) {
			mustFind(before + " " + legacy + " " + after)
			mustFind(url.QueryEscape(legacy))
		}
	})
}

var mayOpenEscape = regexp.MustCompile(`[%&\\]([^ ]|$)`)

func onlyASCII(r rune) rune {
	if r >= utf8.RuneSelf {
		return -1
	}
	return r
}

// A number next to a letter is never a whole match, however both are escaped.
func FuzzNeighbours(f *testing.F) {
	for _, letter := range "eé\u0301김𐐀" {
		f.Add(letter)
	}

	f.Fuzz(func(t *testing.T, letter rune) {
		const text = "9081726354"
		if !unicode.In(letter, unicode.Letter, unicode.Digit, unicode.Mark) {
			return
		}

		for _, data := range []string{text + string(letter), string(letter) + text} {
			for _, innermost := range []string{data, strings.Replace(data, string(letter), escapeAsNumbers(string(letter)), 1)} {
				eachEscaped(innermost, func(data string) {
					if _, whole := occurrences(t, text, data); whole {
						t.Errorf("the match in %+q is whole, want partial", data)
					}
				})
			}
		}
	})
}
