package storetest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// readAllValues reads the record values from offset up to the high watermark, in small pages. It returns an
// error if the offsets have a gap, or if a batch does not match its header.
func readAllValues(
	ctx context.Context, s store.Engine, p store.Partition, offset int64, traits Traits,
) ([]string, error) {
	var out []string
	var buffer []byte
	for {
		r, err := s.Read(ctx, store.Read{
			Partition:  p,
			Offset:     offset,
			MaxRecords: 7,
			MaxBytes:   1 << 16,
			Buffer:     buffer,
		})
		if err != nil {
			return nil, err
		}
		if len(r.Batches) == 0 {
			if offset < r.Bounds.HighWatermark {
				return nil, fmt.Errorf("nothing at %d, below the high watermark %d", offset, r.Bounds.HighWatermark)
			}
			return out, nil
		}

		values, next, err := decodeValuesFromOffset(r, offset, traits)
		if err != nil {
			return nil, err
		}
		out = append(out, values...)
		offset = next
		buffer = r.Buffer
	}
}

// decodeValuesFromOffset validates the batches of a read result. It returns the record values at or after
// offset, and the next offset to read.
func decodeValuesFromOffset(r store.Records, offset int64, traits Traits) ([]string, int64, error) {
	var out []string
	for i, b := range r.Batches {
		if err := checkBatch(b, traits); err != nil {
			return nil, 0, err
		}
		containsOffset := b.BaseOffset <= offset && offset <= b.LastOffset
		if !containsOffset || (i > 0 && b.BaseOffset != offset) {
			return nil, 0, fmt.Errorf("batch %d to %d where %d was to be", b.BaseOffset, b.LastOffset, offset)
		}
		if b.LastOffset >= r.Bounds.HighWatermark {
			return nil, 0, fmt.Errorf("batch %d to %d is above the high watermark %d",
				b.BaseOffset, b.LastOffset, r.Bounds.HighWatermark)
		}

		values, err := Values(b.Bytes)
		if err != nil {
			return nil, 0, err
		}
		out = append(out, values[offset-b.BaseOffset:]...)
		offset = b.LastOffset + 1
	}
	return out, offset, nil
}

// checkBatch verifies a batch against the record count, size and checksum in its header. Size and checksum are
// not compared if the engine's reads do not preserve the original batches ([Traits.Records]).
func checkBatch(b store.StoredBatch, traits Traits) error {
	if err := batch.Verify(b.Bytes, b.Count()); err != nil {
		return fmt.Errorf("batch at %d: %w", b.BaseOffset, err)
	}
	if traits.Records {
		return nil
	}
	if b.CRC != batch.CRC(b.Bytes) || b.BatchHeader.Bytes != int64(len(b.Bytes)) {
		return fmt.Errorf("batch at %d: header %+v for %d bytes of checksum %x",
			b.BaseOffset, b.BatchHeader, len(b.Bytes), batch.CRC(b.Bytes))
	}
	return nil
}

// expectValues expects the partition to hold exactly the given record values from offset to its end.
func (e *testEnv) expectValues(p store.Partition, offset int64, want ...string) {
	e.t.Helper()
	got, err := readAllValues(e.ctx, e, p, offset, e.factory.Traits)
	if err != nil || !slices.Equal(got, want) {
		e.t.Fatalf("%v holds from %d: %s, %v; want %s", p, offset, strings.Join(got, " "), err, strings.Join(want, " "))
	}
}

// mustRead performs one read, and returns the record values from r.Offset onwards together with the raw result.
func (e *testEnv) mustRead(r store.Read) ([]string, store.Records) {
	e.t.Helper()
	out, err := e.Read(e.ctx, r)
	if err != nil {
		e.t.Fatalf("read %+v: %v", r, err)
	}

	values, _, err := decodeValuesFromOffset(out, r.Offset, e.factory.Traits)
	if err != nil {
		e.t.Fatalf("read %+v: %v", r, err)
	}
	return values, out
}
