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

// A pack replaces the rows of consecutive batches. It is packMark and a zstd frame, which has the offset and the bytes
// of each part that is left of them.

const (
	packMagic  = 'P'
	batchMagic = 'O' // the first byte of an encoded batch
	// RunBytes is the size at which a run of batches is packed. Longer runs hardly compress better, and reading
	// one record means unpacking all of them.
	RunBytes = 256 << 10
	// maxUnpackedBytes is far above any pack. It limits the memory that a damaged one can ask for.
	maxUnpackedBytes = 1 << 30
)

var (
	zstdEncoder = sync.OnceValue(func() *zstd.Encoder {
		return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(2*RunBytes)))
	})
	zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUnpackedBytes)))
	})
)

func must[T any](codec T, err error) T {
	if err != nil {
		panic(err) // only for invalid options
	}
	return codec
}

// Run collects the contents of a pack.
type Run struct {
	First    int64 // offset of the first part, which becomes the key
	contents []byte
}

// Reset empties the run, and keeps its memory.
func (r *Run) Reset() { r.contents = r.contents[:0] }

// Add copies parts into the run.
func (r *Run) Add(parts []Part) {
	for _, p := range parts {
		if len(r.contents) == 0 {
			r.First = p.From
		}
		r.contents = row.AppendText(binary.AppendUvarint(r.contents, uint64(p.From)), p.Bytes)
	}
}

// Pack returns the pack of a run, or nil if it is empty.
func (r *Run) Pack() []byte {
	if len(r.contents) == 0 {
		return nil
	}
	return zstdEncoder().EncodeAll(r.contents, append(make([]byte, 0, len(r.contents)/4), packMagic))
}

// Pack is a pack that has been unpacked. It never changes.
type Pack struct {
	uid uint64
	Span
	Parts []Part // in order, at least one
	size  int
}

var errMalformedPack = errors.New("it is not a pack of these records")

// PackError says that a pack is damaged, and with it all batches of its run.
type PackError struct {
	offset int64
	cause  error
}

// Error implements error.
func (e *PackError) Error() string {
	return fmt.Sprintf("the pack that begins at offset %d is damaged: %v", e.offset, e.cause)
}

// decompressPack decodes the pack that is stored under an offset.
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
		if b.Failed || from < p.To || len(encoded) < batch.HeaderLen || batch.Count(encoded) <= 0 {
			return nil, &PackError{offset, errMalformedPack}
		}
		p.To = from + int64(batch.Count(encoded))
		p.Parts = append(p.Parts, Part{Span{from, p.To}, encoded})
	}
	if len(p.Parts) == 0 || p.Parts[0].From != offset { // the frame's checksum does not cover the key
		return nil, &PackError{offset, errMalformedPack}
	}
	return p, nil
}

// partsStartingIn returns the parts that begin in a range.
func (p *Pack) partsStartingIn(r Span) []Part {
	parts := p.Parts[sort.Search(len(p.Parts), func(i int) bool { return p.Parts[i].From >= r.From }):]
	if len(parts) > 0 && parts[0].Span == r { // a whole batch, as most are
		return parts[:1]
	}
	return parts[:sort.Search(len(parts), func(i int) bool { return parts[i].From >= r.To })]
}

// memoryBytes returns about how many bytes a pack takes.
func (p *Pack) memoryBytes() int {
	const partBytes = 40
	return p.size + partBytes*len(p.Parts)
}

// overlaps reports whether a pack, which may be nil, has offsets of a range.
func (p *Pack) overlaps(uid uint64, r Span) bool {
	return p != nil && p.uid == uid && p.From < r.To && r.From < p.To
}
