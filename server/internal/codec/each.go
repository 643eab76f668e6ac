package codec

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/batch"
)

// KeyedRecords are the records of a body in which each has an idempotency key of its own.
type KeyedRecords struct {
	Values [][]byte // parts of the body
	Keys   []string

	bodyType *place.Type // set if the whole body is the only record
}

// SplitKeyed finds the records of a body: the lines of NDJSON, the elements of a JSON array, or else the whole body,
// which must be JSON. keyOf returns the idempotency key of a record, or a [*place.Error].
func SplitKeyed(body []byte, t place.Type, keyOf func(record []byte) (string, error)) (KeyedRecords, error) {
	d := newDecoder(body)
	defer d.release()
	var k KeyedRecords
	add := func(value, record []byte) error {
		if err := roomForRecord(len(k.Keys)); err != nil {
			return err
		}
		key, err := keyOf(record)
		k.Values, k.Keys = append(k.Values, value), append(k.Keys, key)
		return err
	}
	text, err := JSONText(body)
	switch {
	case err != nil:
	case t.Media == MediaNDJSON:
		n := CountLines(text)
		k.Values, k.Keys = make([][]byte, 0, n), make([]string, 0, n)
		err = byLine(d.eachLine(func() error {
			if _, err := d.raw(); err != nil {
				return err
			}
			if err := add(d.text, d.text); err != nil {
				return keyProblem(err, string(d.prefix), "")
			}
			return nil
		}))
	case len(text) == 0:
		err = problem.Malformed("", "is empty; expected JSON, or NDJSON with Content-Type: "+MediaNDJSON)
	case bytes.TrimLeft(text, space)[0] == '[':
		err = d.eachElement(text, add)
	default:
		k.bodyType = &t
		if err = d.checkSyntax(); err == nil {
			err = keyProblem(add(body, bytes.TrimRight(text, "\r\n")), "", "record 1")
		}
	}
	return k, err
}

// eachElement calls add for each element of a text that is a JSON array.
func (d *decoder) eachElement(text []byte, add func(value, record []byte) error) error {
	d.open(text)
	n := 0
	err := d.array(func() error {
		n++
		element, err := d.raw()
		if err != nil {
			return err
		}
		if err := add(element, element); err != nil {
			return keyProblem(err, d.at(""), "element "+strconv.Itoa(n))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.atEnd()
}

// keyProblem explains why the record at a pointer has no idempotency key. The detail begins with name, or without one
// with the pointer. Other errors are returned as they are.
func keyProblem(err error, pointer, name string) error {
	e, ok := errors.AsType[*place.Error](err)
	if !ok {
		return err
	}
	detail := "has no idempotency key: " + problem.Shorten(e.Place.String()) + " " + e.Cause
	p := problem.Malformed(pointer, detail)
	if name != "" {
		p.Detail = name + ": " + detail
	}
	return p
}

// keyMemory is about how many bytes a record with an idempotency key takes besides its text, here and in an engine.
const keyMemory = 96

// KeysMemory returns about how many bytes the idempotency keys of records take until those are stored.
func KeysMemory(keys []string) (n int64) {
	for _, key := range keys {
		n += keyMemory + int64(len(key))
	}
	return n
}

// Batch encodes the records, of which there must be some. describe gives the i-th one its record key and headers; those
// of the first are held to their limits. The batch has no digest, because payloads are not compared.
func (k *KeyedRecords) Batch(describe func(i int, rec *batch.Record)) (batch.Batch, error) {
	d := newDecoder(nil)
	defer d.release()
	rec := batch.Record{Timestamp: batch.NoTimestamp}
	for i, value := range k.Values {
		describe(i, &rec)
		if k.bodyType != nil {
			place.SetValue(&rec, *k.bodyType, value)
		} else {
			place.SetJSON(&rec, value)
		}
		if i == 0 {
			d.limiter.record(&rec, nameIn("key"))
		}
		d.builder.Add(&rec)
	}
	return d.builder.Encode(), d.limiter.err()
}
