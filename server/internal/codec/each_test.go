package codec

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
)

// FuzzSplitKeyed: an accepted body gives the same records, byte for byte, as a plain reading of it.
func FuzzSplitKeyed(f *testing.F) {
	for _, body := range []string{"[1, {\"a\":[2]} ,\"x\"]\n", "\xef\xbb\xbf1\r\n \n\n\xef\xbb\xbf [2] \n3", "[1,]", "{}", " \n"} {
		f.Add([]byte(body), false)
		f.Add([]byte(body), true)
	}
	f.Fuzz(func(t *testing.T, body []byte, asLines bool) {
		text, media := place.TrimBOM(body), MediaJSON
		var want []json.RawMessage
		switch {
		case asLines:
			media = MediaNDJSON
			for line := range bytes.Lines(text) {
				if line = bytes.TrimRight(place.TrimBOM(line), "\r\n"); len(bytes.Trim(line, space)) > 0 {
					want = append(want, line)
				}
			}
		case json.Unmarshal(text, &want) != nil || want == nil:
			want = []json.RawMessage{body}
		}
		got, err := SplitKeyed(body, place.Type{Media: media}, func(record []byte) (string, error) {
			if !json.Valid(record) {
				t.Errorf("%q is a record", record)
			}
			return "key", nil
		})
		if err == nil && !slices.EqualFunc(got.Values, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			t.Errorf("%q, want %q", got.Values, want)
		}
	})
}
