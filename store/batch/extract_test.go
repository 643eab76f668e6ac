package batch_test

import (
	"bytes"
	"errors"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store/batch"
)

func TestExtractEqualsEncodingAgain(t *testing.T) {
	encoded := func(records []batch.Record) []byte {
		var b batch.Builder
		for i := range records {
			b.Add(&records[i])
		}
		return b.Encode().Bytes
	}

	rapid.Check(t, func(t *rapid.T) {
		left := rapid.SliceOfN(recordGenerator(), 1, 20).Draw(t, "records")
		reader, err := batch.NewReader(encoded(left))
		if err != nil {
			t.Fatal(err)
		}

		for len(left) > 0 {
			skipped := rapid.IntRange(0, len(left)-1).Draw(t, "skipped")
			end := rapid.IntRange(skipped+1, len(left)).Draw(t, "end")
			if err := reader.Skip(skipped); err != nil {
				t.Fatal(err)
			}

			got, err := reader.Extract(end - skipped)
			if want := encoded(left[skipped:end]); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("Extract = %x, %v; want %x", got, err, want)
			}
			left = left[end:]
		}

		if _, err := reader.Extract(1); !errors.Is(err, batch.ErrMalformed) {
			t.Fatalf("Extract after the last record returns %v, want ErrMalformed", err)
		}
	})
}
