package kafka

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store/batch"
)

// oncelog's headers are text, but Kafka's can hold any bytes, such as a Java long. A read returns such a header in
// base64 under a reserved name, and an append turns it back. Dead letters and copies therefore keep the bytes.
const (
	// binaryValuePrefix precedes the name of a header whose value is in base64.
	binaryValuePrefix = "oncelog-base64-"
	// binaryNamePrefix precedes the name of a header whose name and value are both in base64.
	binaryNamePrefix = "oncelog-base64name-"
)

// encodeBinaryHeader returns the text form of a header whose name or value is not UTF-8.
func encodeBinaryHeader(name string, value []byte) batch.Header {
	h := batch.Header{Name: binaryValuePrefix + name, Value: base64.StdEncoding.EncodeToString(value)}
	if !utf8.ValidString(name) {
		h.Name = binaryNamePrefix + base64.StdEncoding.EncodeToString([]byte(name))
	}
	return h
}

// restoreBinaryHeader is the inverse of encodeBinaryHeader. It returns any header unchanged that encodeBinaryHeader
// would not have produced, so that every header is read as it was appended.
func restoreBinaryHeader(h batch.Header) (name, value string) {
	name, isReserved := strings.CutPrefix(h.Name, binaryValuePrefix)
	if encodedName, found := strings.CutPrefix(h.Name, binaryNamePrefix); found {
		decodedName, _ := base64.StdEncoding.DecodeString(encodedName)
		name, isReserved = string(decodedName), true
	}
	if !isReserved {
		return h.Name, h.Value
	}

	// If the name or the value is not valid base64, encoding the result again gives another header.
	decoded, _ := base64.StdEncoding.DecodeString(h.Value)
	isBinary := !utf8.ValidString(name) || !utf8.Valid(decoded)
	if !isBinary || encodeBinaryHeader(name, decoded) != h {
		return h.Name, h.Value
	}
	return name, string(decoded)
}
