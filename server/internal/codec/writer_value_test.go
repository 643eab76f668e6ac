package codec

import (
	"bytes"
	"testing"
)

// needsNoJSONEscapes examines many bytes at once, and none may hide another. The test therefore puts each byte at
// each position, both in full groups and in the remainder.
func TestNeedsNoJSONEscapes(t *testing.T) {
	for _, length := range []int{1, 7, 31, 32, 33, 41, 65} {
		for at := range length {
			for c := range 256 {
				for _, around := range []byte{' ', '~', '!', 0x80, 0xff, 0} {
					text := bytes.Repeat([]byte{around}, length)
					text[at] = byte(c)
					want := true
					for _, b := range text {
						want = want && b >= ' ' && b <= '~' && b != '"' && b != '\\'
					}
					if got := needsNoJSONEscapes(text); got != want {
						t.Fatalf("needsNoJSONEscapes(%q) = %v, want %v", text, got, want)
					}
				}
			}
		}
	}
}
