package quickjson

import "encoding/json/jsontext"

// AppendQuote appends text as a JSON string, with the same bytes as [jsontext.AppendQuote]. The text must be UTF-8.
func AppendQuote(dst, text []byte) []byte {
	if skipUnescaped(text, 0) < len(text) {
		dst, _ = jsontext.AppendQuote(dst, text) // fails only for invalid UTF-8
		return dst
	}
	return append(append(append(dst, '"'), text...), '"')
}
