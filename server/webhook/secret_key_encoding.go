package webhook

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store/textfile"
)

// This file decides whether a key file holds text or random bytes. That decides the key, and a changed key cannot
// decrypt the stored secrets. So these rules are part of the stored format, and must not follow textfile.Clean.

// decodeKeyFile returns the text of a key file, which may be gzipped or in UTF-16. isText is false for random bytes.
func decodeKeyFile(file []byte) (text string, isText bool) {
	if bytes.HasPrefix(file, []byte("\x1f\x8b")) {
		unpacked, err := gzip.NewReader(bytes.NewReader(file))
		if err != nil {
			return "", false
		}
		if file, err = io.ReadAll(unpacked); err != nil {
			return "", false
		}
	}

	switch text = string(file); {
	case strings.HasPrefix(text, "\xff\xfe\x00\x00"), strings.HasPrefix(text, "\x00\x00\xfe\xff"): // UTF-32
		return "", false
	case strings.HasPrefix(text, textfile.BOM):
		isText = utf8.Valid(file)
	case strings.HasPrefix(text, "\xff\xfe") || looksLikeUTF16(file, 1):
		text, isText = decodeUTF16(file, binary.LittleEndian)
	case strings.HasPrefix(text, "\xfe\xff") || looksLikeUTF16(file, 0):
		text, isText = decodeUTF16(file, binary.BigEndian)
	default:
		isText = utf8.Valid(file)
	}

	text = strings.TrimPrefix(text, textfile.BOM)
	if !strings.Contains(text, "\n") {
		return strings.ReplaceAll(text, "\r", "\n"), isText
	}
	return strings.ReplaceAll(text, "\n"+textfile.BOM, "\n"), isText
}

// looksLikeUTF16 reports whether data is mostly ASCII in UTF-16, whose high bytes are zero. highByteIndex is 0 for
// big-endian, and 1 for little-endian.
func looksLikeUTF16(data []byte, highByteIndex int) bool {
	var zeros [2]int
	for i, b := range data {
		if b == 0 {
			zeros[i%2]++
		}
	}

	highZeros, lowZeros := zeros[highByteIndex], zeros[1-highByteIndex]
	return highZeros >= 2 && highZeros > len(data)/4 && lowZeros <= highZeros/16
}

// decodeUTF16 converts UTF-16 to UTF-8. isValid is false if data has half a character.
func decodeUTF16(data []byte, order binary.ByteOrder) (text string, isValid bool) {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}

	runes := utf16.Decode(units)
	return string(runes), len(data)%2 == 0 && slices.Equal(utf16.Encode(runes), units)
}
