package intake

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
)

// An accepted body gives the same records, byte for byte, as a plain reading of it.
func FuzzSplitBody(f *testing.F) {
	for _, body := range []string{
		"[1, {\"a\":[2]} ,\"x\"]\n", "\xef\xbb\xbf1\r\n \n\n\xef\xbb\xbf [2] \n3", "[1,]", "{}", " \n", "[1]\n{}\n", "1\n\tat x\n",
	} {
		f.Add([]byte(body), false, true)
		f.Add([]byte(body), true, false)
		f.Add([]byte(body), true, true)
	}

	f.Fuzz(func(t *testing.T, body []byte, asLines, anyLine bool) {
		text, media := place.TrimBOM(body), place.MediaJSON
		if asLines {
			media = place.MediaNDJSON
		}

		var want []json.RawMessage
		switch {
		case asLines, !json.Valid(text):
			for line := range bytes.Lines(text) {
				if line = bytes.TrimRight(place.TrimBOM(line), "\r\n"); len(bytes.Trim(line, jsonWhitespace)) > 0 {
					want = append(want, line)
				}
			}
		case json.Unmarshal(text, &want) != nil || want == nil:
			want = []json.RawMessage{body}
		}

		rules := Rules{IdempotencyKeyFrom: []place.Place{{Kind: place.Each}}, MissingKey: MissingKey{Store: anyLine}}
		got, err := splitBodyIntoRecords(&rules, &Request{Body: body, Type: place.Type{Media: media}})
		if err != nil {
			return
		}

		for i, value := range got.values {
			text := got.recordJSON(i)
			if text != nil && !json.Valid(text) {
				t.Errorf("the record %q has the JSON %q, want valid JSON", value, text)
			}
			mayLackJSON := anyLine && asLines && !json.Valid(value)
			if text == nil && !mayLackJSON {
				t.Errorf("the record %q has no JSON, want some", value)
			}
		}
		if !slices.EqualFunc(got.values, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Errorf("got the records %q, want %q", got.values, want)
		}
	})
}
