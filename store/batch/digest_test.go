package batch_test

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store/batch"
)

// fullRecord returns a record with a key, a value, a timestamp and headers.
func fullRecord() batch.Record {
	return batch.Record{
		Key: []byte("k"), KeyForm: batch.FormText, Value: []byte("1"), ValueForm: batch.FormText, Timestamp: 5,
		Headers: []batch.Header{{Name: "a", Value: "b"}, {Name: "c", Value: "d"}},
	}
}

// The digest covers the payload, but not the form in which the client sent it.
func TestDigestIgnoresForms(t *testing.T) {
	want := build(fullRecord())
	for name, change := range map[string]func(*batch.Record){
		"value as bytes":      func(r *batch.Record) { r.ValueForm = batch.FormBytes },
		"value as JSON":       func(r *batch.Record) { r.ValueForm = batch.FormJSON },
		"value raw":           func(r *batch.Record) { r.ValueForm = batch.FormRaw },
		"value raw and typed": func(r *batch.Record) { r.ValueForm, r.ContentType = batch.FormRaw, "text/plain" },
		"key as bytes":        func(r *batch.Record) { r.KeyForm = batch.FormBytes },
	} {
		r := fullRecord()
		change(&r)
		got := build(r)
		if got.Digest != want.Digest {
			t.Errorf("%s: got the digest %x, want %x", name, got.Digest, want.Digest)
		}
		if bytes.Equal(got.Bytes, want.Bytes) {
			t.Errorf("%s: the encoding is unchanged, want it to keep the form", name)
		}
	}

	plain, text := valueRecord(batch.FormBytes, "v"), valueRecord(batch.FormText, "v")
	if build(plain, plain, text).Digest != build(plain, text, text).Digest {
		t.Error("the digest depends on where the form changes")
	}
}

// Each of these payloads is different, so each must have its own digest.
func TestDigestDistinguishesPayloads(t *testing.T) {
	tombstone := valueRecord(batch.FormJSON, "")
	tombstone.Value = nil
	batches := map[string][]batch.Record{
		"full": {fullRecord()}, "twice": {fullRecord(), fullRecord()},
		"tombstone": {tombstone}, "two tombstones": {tombstone, tombstone},
		"empty value": {valueRecord(batch.FormText, "")}, "text null": {valueRecord(batch.FormText, "null")},
		"text nul": {valueRecord(batch.FormText, "nul")}, "a string in JSON": {valueRecord(batch.FormJSON, `"nul"`)},
		"spaces in JSON": {valueRecord(batch.FormJSON, `[1, 2]`)}, "none": {valueRecord(batch.FormJSON, `[1,2]`)},
		"two values": {valueRecord(batch.FormText, "a"), valueRecord(batch.FormText, "b")},
		"swapped":    {valueRecord(batch.FormText, "b"), valueRecord(batch.FormText, "a")},
		"one value":  {valueRecord(batch.FormText, "ab")},
	}

	for name, change := range map[string]func(*batch.Record){
		"key":                 func(r *batch.Record) { r.Key = []byte("K") },
		"empty key":           func(r *batch.Record) { r.Key = []byte{} },
		"no key":              func(r *batch.Record) { r.Key = nil },
		"value":               func(r *batch.Record) { r.Value = []byte("2") },
		"value is key":        func(r *batch.Record) { r.Key, r.Value = r.Value, r.Key },
		"full but tombstone":  func(r *batch.Record) { r.Value = nil },
		"time":                func(r *batch.Record) { r.Timestamp = 6 },
		"time 0":              func(r *batch.Record) { r.Timestamp = 0 },
		"no time":             func(r *batch.Record) { r.Timestamp = batch.NoTimestamp },
		"no headers":          func(r *batch.Record) { r.Headers = nil },
		"one header":          func(r *batch.Record) { r.Headers = r.Headers[:1] },
		"header value":        func(r *batch.Record) { r.Headers[0].Value = "B" },
		"header name":         func(r *batch.Record) { r.Headers[0].Name = "A" },
		"headers swapped":     func(r *batch.Record) { r.Headers[0], r.Headers[1] = r.Headers[1], r.Headers[0] },
		"header bytes moved":  func(r *batch.Record) { r.Headers[0] = batch.Header{Name: "ab"} },
		"header given twice":  func(r *batch.Record) { r.Headers[1] = r.Headers[0] },
		"empty header in end": func(r *batch.Record) { r.Headers = append(r.Headers, batch.Header{}) },
	} {
		r := fullRecord()
		change(&r)
		batches[name] = []batch.Record{r}
	}

	seen := map[[16]byte]string{}
	for name, records := range batches {
		d := build(records...).Digest
		if other, ok := seen[d]; ok {
			t.Errorf("%s and %s have the same digest", name, other)
		}
		seen[d] = name
	}
}

// Another implementation must compute the same digest: the first 128 bits of SHA-256 over the records section, whose
// length is in the header.
func TestDigestIsOfTheRecordsSection(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := build(rapid.SliceOfN(recordGenerator(), 1, 5).Draw(t, "records")...)
		recordsLen := int(b.Bytes[12])<<24 | int(b.Bytes[13])<<16 | int(b.Bytes[14])<<8 | int(b.Bytes[15])
		sum := sha256.Sum256(b.Bytes[len(b.Bytes)-recordsLen:])
		if !bytes.Equal(b.Digest[:], sum[:16]) {
			t.Fatalf("got the digest %x, want %x", b.Digest, sum[:16])
		}
	})
}

// The contract says that the JSON value null is a tombstone. It must be encoded as one whatever white space surrounds
// it, or it would be read as a tombstone without being one.
func TestNullIsTombstone(t *testing.T) {
	tombstone := valueRecord(batch.FormJSON, "")
	tombstone.Value = nil
	for _, null := range []string{"null", " null", "null\r\n\t "} {
		r := valueRecord(batch.FormJSON, null)
		if got, want := build(r), build(tombstone); !bytes.Equal(got.Bytes, want.Bytes) || got.PayloadBytes != 0 {
			t.Errorf("%q is encoded as %x, want the tombstone %x", null, got.Bytes, want.Bytes)
		}
		if string(r.Value) != null {
			t.Error("Add has changed its argument")
		}
	}

	for _, other := range []batch.Record{
		valueRecord(batch.FormText, "null"), valueRecord(batch.FormBytes, "null"), valueRecord(batch.FormJSON, `"null"`),
	} {
		if got := readAll(t, build(other).Bytes); string(got[0].Value) != string(other.Value) {
			t.Errorf("%q of form %d is read as %q", other.Value, other.ValueForm, got[0].Value)
		}
	}
}

// The forms of a tombstone and of a missing key are not encoded, nor is the media type of a value that is not raw.
func TestUnusedFormsAreNotEncoded(t *testing.T) {
	want := build(batch.Record{Timestamp: batch.NoTimestamp, ValueForm: batch.FormJSON})
	for form := batch.FormBytes; form <= batch.FormRaw; form++ {
		got := build(batch.Record{
			Timestamp: batch.NoTimestamp, ValueForm: form, KeyForm: batch.FormText, ContentType: "text/csv",
		})
		if !bytes.Equal(got.Bytes, want.Bytes) {
			t.Errorf("form %d is encoded as %x, want %x", form, got.Bytes, want.Bytes)
		}
	}

	plain, typed := valueRecord(batch.FormText, "v"), valueRecord(batch.FormText, "v")
	typed.ContentType = "text/csv"
	if got, want := build(plain, typed), build(plain, plain); !bytes.Equal(got.Bytes, want.Bytes) {
		t.Error("the media type of a text value was encoded, want it dropped")
	}
}
