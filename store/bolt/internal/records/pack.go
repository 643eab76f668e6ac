package records

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sort"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// A pack is one compressed row that replaces the rows of consecutive batches. It consists of the byte packMagic
// and a zstd frame. The frame contains the base offset and the bytes of each batch, or of each remaining part
// of a partly erased batch.

const (
	packMagic  = 'P'
	batchMagic = 'O' // the first byte of an encoded batch
	// RunBytes is the target size of a run of batches that are compressed together. Longer runs hardly compress
	// better, and reading one record requires decompressing its whole run.
	RunBytes = 256 << 10
	// maxUnpackedBytes limits the memory that decompressing a corrupt pack can allocate. Valid packs are far
	// smaller.
	maxUnpackedBytes = 1 << 30
	// concurrentPackers is the number of a store's goroutines that compress.
	concurrentPackers = 2
)

var (
	// zstdEncoder has one state for checkpoints and one for online compaction. With a single one, a checkpoint would
	// wait for compaction, and appends for that checkpoint.
	zstdEncoder = sync.OnceValue(func() *zstd.Encoder {
		return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true),
			zstd.WithEncoderConcurrency(concurrentPackers), zstd.WithWindowSize(2*RunBytes)))
	})
	zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUnpackedBytes)))
	})
)

func must[T any](codec T, err error) T {
	if err != nil {
		panic(err) // the zstd constructors fail only for invalid options
	}
	return codec
}

// Run accumulates consecutive batches that will be compressed together into one pack.
type Run struct {
	First    int64 // offset of the first record, under which the compressed pack is stored
	contents []byte
}

// Reset discards the accumulated batches, and keeps the buffer for reuse unless a very large batch has grown it.
func (r *Run) Reset() {
	r.contents = r.contents[:0]
	if cap(r.contents) > 8*RunBytes {
		r.contents = nil
	}
}

// Add appends copies of the given batches, or parts of batches, to the data to be compressed.
func (r *Run) Add(parts []Part) {
	for _, p := range parts {
		if len(r.contents) == 0 {
			r.First = p.From
		}
		r.contents = row.AppendText(binary.AppendUvarint(r.contents, uint64(p.From)), p.Bytes)
	}
}

// Pack compresses the accumulated batches, and returns the value to store. It returns nil if the run is empty.
func (r *Run) Pack() []byte {
	if len(r.contents) == 0 {
		return nil
	}
	return zstdEncoder().EncodeAll(r.contents, append(make([]byte, 0, len(r.contents)/4), packMagic))
}

// Pack is the decompressed form of consecutive batches that are stored compressed in one row. It is immutable.
type Pack struct {
	uid uint64
	Span
	Parts []Part // sorted by offset; never empty
	size  int
}

// NewPack returns what decompressing a pack of the given batches would yield. It does not copy them.
func NewPack(uid uint64, batches []Part) *Pack {
	p := &Pack{uid: uid, Span: Span{batches[0].From, batches[len(batches)-1].To}, Parts: batches}
	for _, b := range batches {
		p.size += len(b.Bytes)
	}
	return p
}

var errMalformedPack = errors.New("it is not a pack of these records")

// PackError reports that a compressed pack is corrupt, which makes all batches in it unreadable.
type PackError struct {
	offset int64
	cause  error
}

// Error implements error.
func (e *PackError) Error() string {
	return fmt.Sprintf("the pack that begins at offset %d is damaged: %v", e.offset, e.cause)
}

// decompressPack decompresses and validates the pack of batches that is stored under the given base offset.
func decompressPack(uid uint64, offset int64, value []byte) (*Pack, error) {
	if len(value) == 0 || value[0] != packMagic {
		return nil, &PackError{offset, errMalformedPack}
	}
	contents, err := zstdDecoder().DecodeAll(value[1:], nil)
	if err != nil {
		return nil, &PackError{offset, err}
	}

	p := &Pack{uid: uid, Span: Span{offset, offset}, size: len(contents)}
	for b := (row.Reader{Rest: contents}); len(b.Rest) > 0; {
		from, encoded := b.Number(sequence.Max), b.Text()
		hasRecords := len(encoded) >= batch.HeaderLen && batch.Count(encoded) > 0
		if b.Failed || from < p.To || !hasRecords {
			return nil, &PackError{offset, errMalformedPack}
		}
		p.To = from + int64(batch.Count(encoded))
		p.Parts = append(p.Parts, Part{Span{from, p.To}, encoded})
	}

	// Check the first offset against the row's key, because the zstd checksum does not cover the key.
	if len(p.Parts) == 0 || p.Parts[0].From != offset {
		return nil, &PackError{offset, errMalformedPack}
	}
	return p, nil
}

// batchPartsStartingIn returns the pack's batches, or parts of batches, that start in the given offset range.
func (p *Pack) batchPartsStartingIn(offsets Span) []Part {
	parts := p.Parts[sort.Search(len(p.Parts), func(i int) bool { return p.Parts[i].From >= offsets.From }):]
	if len(parts) > 0 && parts[0].Span == offsets { // fast path for the common case of a batch without erased records
		return parts[:1]
	}
	return parts[:sort.Search(len(parts), func(i int) bool { return parts[i].From >= offsets.To })]
}

// memoryBytes returns the approximate memory use of the decompressed pack.
func (p *Pack) memoryBytes() int {
	const partBytes = 40
	return p.size + partBytes*len(p.Parts)
}

// overlaps reports whether the pack of batches belongs to the given partition and overlaps the given offsets.
// It returns false for a nil pack.
func (p *Pack) overlaps(partitionUID uint64, offsets Span) bool {
	return p != nil && p.uid == partitionUID && p.From < offsets.To && offsets.From < p.To
}
