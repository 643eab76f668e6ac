package codec

import (
	"encoding/json/jsontext"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestEscapeQuotes(t *testing.T) {
	pieces := []string{"a", " ", "~", "!", "#", "[", "]", "plain text", `"`, `"`, `\`, `\`, "\n", "\x00", "\x7f", "é"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		var text string
		usable := pieces[:len(pieces)-4*random.IntN(2)]
		for range random.IntN(30) {
			text += usable[random.IntN(len(usable))]
		}

		got, done := escapeQuotes([]byte(`"`), []byte(text))
		want, err := jsontext.AppendQuote(nil, text[:done])
		if err != nil || string(got)+`"` != string(want) {
			t.Fatalf("%q begins with %s, want %s; %v", text, got, want, err)
		}
		if len(text)-done >= 8 && !strings.ContainsAny(text, "\n\x00\x7fé") {
			t.Fatalf("escapeQuotes stopped after %d bytes of %q, want fewer than 8 left", done, text)
		}
	}
}
