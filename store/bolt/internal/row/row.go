// Package row provides the primitives for reading and writing rows (key-value pairs) of the bbolt file:
// checksums (row.go), buckets (bucket.go), keys (key.go), binary fields (reader.go) and the rows that await a
// checkpoint (changes.go). It does not interpret rows; store/bolt/FORMAT.md describes what they mean.
package row

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"hash/crc32"

	"go.etcd.io/bbolt"
)

// Row is a key-value pair in a bucket of the bbolt file.
type Row struct {
	Bucket     Bucket
	Key, Value []byte
}

// bbolt's data pages have no checksums, so each row ends with the CRC32C of its key and value. Only the rows of
// record batches do not, because batches have their own checksums. The CRC covers the key, because a flipped
// bit in the key would otherwise produce a valid-looking row for a different object.

// SumLen is the length of a row's checksum in bytes.
const SumLen = 4

// Castagnoli is the table for CRC32C.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged means that a row is corrupt: its checksum does not match, or its fields are malformed.
var ErrDamaged = errors.New("damaged row")

// Sum returns the checksum of a row.
func Sum(key, v []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, v)
}

// Seal appends the checksum of key and v to v.
func Seal(key, v []byte) []byte { return binary.BigEndian.AppendUint32(v, Sum(key, v)) }

// Unseal verifies the checksum that [Seal] appended to a value, and returns the value without it.
func Unseal(key, v []byte) ([]byte, error) {
	n := len(v) - SumLen
	if n < 0 || Sum(key, v[:n]) != binary.BigEndian.Uint32(v[n:]) {
		return nil, ErrDamaged
	}
	return v[:n], nil
}

// Encode encodes a row's value as JSON. The checksum is added later, when a checkpoint writes the row.
func Encode(value any) []byte {
	v, err := json.Marshal(value)
	if err != nil {
		panic(err) // all row types can be marshalled, so this is a programming error
	}
	return v
}

// Decode decodes a row's JSON value. It uses JSON v2, which takes less than half the time of encoding/json.
// That matters at startup, which reads several rows for each of possibly very many partitions.
func Decode(v []byte, into any) error { return jsonv2.Unmarshal(v, into) }

// Read looks up a row, verifies its checksum and decodes its JSON value. It reports whether the row exists.
func Read(b *bbolt.Bucket, key []byte, into any) (bool, error) {
	v := b.Get(key)
	if v == nil {
		return false, nil
	}
	return true, DecodeSealed(key, v, into)
}

// DecodeSealed verifies a row's checksum and decodes its JSON value. Use it for a row that a cursor has returned.
// Looking that row up again can miss it, because one damaged key misleads the binary search of its whole page.
func DecodeSealed(key, sealed []byte, into any) error {
	v, err := Unseal(key, sealed)
	if err != nil {
		return err
	}
	return json.Unmarshal(v, into)
}

// Put writes rows, appending a checksum to each value. It copies the keys, so they may point into memory that
// tx owns.
func Put(tx *bbolt.Tx, rows []Row) error {
	for _, r := range rows {
		if err := r.Bucket.Of(tx).Put(bytes.Clone(r.Key), Seal(r.Key, r.Value)); err != nil {
			return err
		}
	}
	return nil
}
