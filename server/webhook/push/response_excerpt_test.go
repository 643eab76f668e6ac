package push

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestExcerptHidesASecretThatBreaksOff(t *testing.T) {
	t.Parallel()
	if got := redactedExcerpt("token: 0123456789a", false, []string{"0123456789abcdef"}); got != "token: …" {
		t.Errorf("%q", got)
	}
}

func FuzzExcerpt(f *testing.F) {
	const secret = "0123456789abcdef"
	f.Add("a\r\n\xff\x1b", strings.Repeat("ü", 100), true)
	f.Add(strings.Repeat("x", 190), "", false)
	f.Fuzz(func(t *testing.T, before, after string, whole bool) {
		got := redactedExcerpt(before+secret+after, whole, []string{secret})
		if len(got) > maxExcerptBytes || !utf8.ValidString(got) || strings.ContainsFunc(got, unicode.IsControl) ||
			strings.Contains(got, secret) {
			t.Errorf("%q", got)
		}
	})
}
