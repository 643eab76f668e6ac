// Package batch implements the binary encoding of a record batch, which the Go producer sends, storage engines
// store and reads decode. Start with [Record] in record.go, [Builder] in encode.go and [Parse] in decode.go.
// docs/BATCH.md specifies the format. Its layout is:
//
//	0   magic "OL"            2 bytes
//	2   version               1 byte, 1
//	3   reserved              1 byte, 0
//	4   record count          uint32, at least 1
//	8   length of forms       uint32
//	12  length of records     uint32
//	16  CRC32C                uint32, over bytes 0–15 and 20–end
//	20  forms, then records
//
// Integers are big endian. Varints are unsigned LEB128 in their shortest encoding.
//
// The records section contains the data: keys, values, headers and client-supplied timestamps. The forms
// section describes how the client submitted each key and value: as JSON, text, base64, or a raw body with a
// media type. A batch's [sequence.Digest] covers only the records section, so a retry is recognised even if it
// is sent with a different media type.
package batch
