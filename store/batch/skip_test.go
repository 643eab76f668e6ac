package batch_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store/batch"
)

func TestSkipEndsWhereDecodingDoes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var records []batch.Record
		for _, r := range rapid.SliceOfN(recordGenerator(), 1, 8).Draw(t, "records") {
			for range rapid.IntRange(1, 3).Draw(t, "copies") { // makes runs of records with the same formats
				records = append(records, r)
			}
		}

		for n := -1; n <= len(records)+1; n++ {
			compareSkipWithDecoding(t, build(records...).Bytes, n)
		}
	})
}

func TestSkipRefusesIncompleteRecords(t *testing.T) {
	t.Parallel()
	for name, records := range map[string]string{
		"no second record":  "\x00\x01a",
		"short value":       "\x00\x01a\x00\x05a",
		"huge value":        "\x00\x01a\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
		"unfinished length": "\x00\x01a\x00\x80",
		"missing header":    "\x00\x01a\x08\x01a\x02\x01n\x01v",
	} {
		rd, err := batch.NewReader(encodeFrame(2, []byte("\x02\x00\x00"), []byte(records)))
		if err != nil {
			t.Fatal(err)
		}
		if err := rd.Skip(2); !errors.Is(err, batch.ErrMalformed) {
			t.Errorf("%s: Skip = %v, want ErrMalformed", name, err)
		}
	}
}

func FuzzSkip(f *testing.F) {
	long := valueRecord(batch.FormText, strings.Repeat("x", 300))
	for n := range 4 {
		f.Add(sampleBatch(), n)
		f.Add(build(long, long, valueRecord(batch.FormBytes, ""), long).Bytes, n)
	}
	f.Fuzz(func(t *testing.T, data []byte, n int) { compareSkipWithDecoding(t, data, n) })
}

// compareSkipWithDecoding checks that the same records follow, whether the first n are skipped or decoded. If those
// cannot be decoded, Skip may succeed, but must not panic.
func compareSkipWithDecoding(t tester, data []byte, n int) {
	t.Helper()
	var decoding, skipping batch.Reader
	if decoding.ResetVerified(data) != nil || skipping.ResetVerified(data) != nil {
		return
	}

	skipErr := skipping.Skip(n)
	if skipErr != nil && !errors.Is(skipErr, batch.ErrMalformed) {
		t.Fatalf("Skip(%d) = %v, want ErrMalformed or no error", n, skipErr)
	}
	for range min(n, decoding.Len()) {
		if _, err := decoding.Next(new(batch.Record)); err != nil {
			return
		}
	}
	if skipErr != nil {
		t.Fatalf("Skip(%d) = %v, want no error for records that can be decoded", n, skipErr)
	}

	for hasMore := true; hasMore; {
		var got, want batch.Record
		ok, err := skipping.Next(&got)
		wantOK, wantErr := decoding.Next(&want)
		if ok != wantOK || !reflect.DeepEqual(err, wantErr) || !reflect.DeepEqual(got, want) {
			t.Fatalf("after Skip(%d), got %+v, %t, %v, want %+v, %t, %v", n, got, ok, err, want, wantOK, wantErr)
		}
		hasMore = ok
	}
}
