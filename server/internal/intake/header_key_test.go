package intake

import (
	"net/http"
	"net/url"
	"testing"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store"
)

// FuzzEscapedKey checks that any Prefer header gives a valid key or an error, and that escaping changes no key.
func FuzzEscapedKey(f *testing.F) {
	for _, seed := range []string{"Köln-17", "key=%c3%b6", `wait=0, KEY = "%2c"; x`, "key=%", "key=%0a", "key"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		withPrefer := func(prefer string) (*store.Key, error) {
			return HeaderKey(http.Header{"Idempotency-Key": {"other"}, "Prefer": {prefer}})
		}

		if key, err := withPrefer(text); err == nil && (key.Text == "" || !utf8.ValidString(key.Text)) {
			t.Errorf("%q gives the key %q", text, key.Text)
		}
		if key, err := withPrefer("key=" + url.PathEscape(text)); err == nil && key.Text != text {
			t.Errorf("%q, escaped, gives the key %q", text, key.Text)
		}
	})
}
