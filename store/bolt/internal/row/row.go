// Package row has what all parts of the engine need to read and write rows of the bbolt file: the buckets, the keys,
// the checksums, and the binary fields. It does not know what a row means. FORMAT.md in store/bolt describes that.
package row

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"

	jsonv2 "github.com/go-json-experiment/json"
	"go.etcd.io/bbolt"
)

// Row is a row of the file.
type Row struct {
	Bucket     Bucket
	Key, Value []byte
}

// The pages of bbolt have no checksums, so each row ends with its own: the CRC32C of its key and its
// value. It includes the key, because a flipped bit there would turn the row into a valid one of
// something else.

// SumLen is the length of a checksum.
const SumLen = 4

// Castagnoli is the table for CRC32C.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged means that a row fails its checksum, or does not have the fields that belong in it.
var ErrDamaged = errors.New("damaged row")

// Sum returns the checksum of a row.
func Sum(key, v []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, v)
}

// Seal appends the checksum of key and v to v.
func Seal(key, v []byte) []byte { return binary.BigEndian.AppendUint32(v, Sum(key, v)) }

// Unseal checks a value that was sealed and returns it without its checksum.
func Unseal(key, v []byte) ([]byte, error) {
	n := len(v) - SumLen
	if n < 0 || Sum(key, v[:n]) != binary.BigEndian.Uint32(v[n:]) {
		return nil, ErrDamaged
	}
	return v[:n], nil
}

// Encode encodes a row as JSON. A checkpoint seals it.
func Encode(value any) []byte {
	v, err := json.Marshal(value)
	if err != nil {
		panic(err) // rows contain nothing that could fail
	}
	return v
}

// Decode decodes a row. This package of JSON takes less than half the time, which counts when a start reads
// several rows for each of very many partitions.
func Decode(v []byte, into any) error { return jsonv2.Unmarshal(v, into) }

// Read reads a row of the file, and reports whether it exists.
func Read(b *bbolt.Bucket, key []byte, into any) (bool, error) {
	v := b.Get(key)
	if v == nil {
		return false, nil
	}
	v, err := Unseal(key, v)
	if err == nil {
		err = json.Unmarshal(v, into)
	}
	return true, err
}

// Put writes rows. Their keys may come from the same transaction.
func Put(tx *bbolt.Tx, rows []Row) error {
	for _, r := range rows {
		if err := r.Bucket.Of(tx).Put(bytes.Clone(r.Key), Seal(r.Key, r.Value)); err != nil {
			return err
		}
	}
	return nil
}
