package push

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestExcerptHidesATruncatedSecret(t *testing.T) {
	t.Parallel()
	if got := redactedExcerpt("token: 0123456789a", false, []string{"0123456789abcdef"}); got != "token: …" {
		t.Errorf("got the excerpt %q, want the start of the secret redacted", got)
	}
}

func FuzzExcerpt(f *testing.F) {
	const secret = "0123456789abcdef"
	f.Add("a\r\n\xff\x1b", strings.Repeat("ü", 100), true)
	f.Add(strings.Repeat("x", 190), "", false)
	f.Fuzz(func(t *testing.T, before, after string, whole bool) {
		got := redactedExcerpt(before+secret+after, whole, []string{secret})
		if len(got) > maxExcerptBytes {
			t.Errorf("the excerpt has %d bytes, want at most %d", len(got), maxExcerptBytes)
		}
		if !utf8.ValidString(got) || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("got the excerpt %q, want valid UTF-8 without control characters", got)
		}
		if strings.Contains(got, secret) {
			t.Errorf("got the excerpt %q, want the secret redacted", got)
		}
	})
}
