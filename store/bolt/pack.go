package bolt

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
	packMark  = 'P'
	batchMark = 'O' // the first byte of an encoded batch
	// runBytes is the size at which a run of batches is packed. Longer runs hardly compress better, and reading
	// one record means unpacking all of them.
	runBytes = 256 << 10
	// mostUnpacked is far above any pack. It limits the memory that a damaged one can ask for.
	mostUnpacked = 1 << 30
)

var (
	packer = sync.OnceValue(func() *zstd.Encoder {
		return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(true),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(2*runBytes)))
	})
	unpacker = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(mostUnpacked)))
	})
)

func must[T any](codec T, err error) T {
	if err != nil {
		panic(err) // only for invalid options
	}
	return codec
}

// run collects the contents of a pack.
type run struct {
	first    int64 // offset of the first part, which becomes the key
	contents []byte
}

// add copies parts into the run.
func (r *run) add(parts []part) {
	for _, p := range parts {
		if len(r.contents) == 0 {
			r.first = p.From
		}
		r.contents = row.AppendText(binary.AppendUvarint(r.contents, uint64(p.From)), p.bytes)
	}
}

// pack returns the pack of a run, or nil if it is empty.
func (r *run) pack() []byte {
	if len(r.contents) == 0 {
		return nil
	}
	return packer().EncodeAll(r.contents, append(make([]byte, 0, len(r.contents)/4), packMark))
}

// pack is a pack that has been unpacked. It never changes.
type pack struct {
	uid uint64
	span
	parts []part // in order, at least one
	size  int
}

var errPack = errors.New("it is not a pack of these records")

// packError says that a pack is damaged, and with it all batches of its run.
type packError struct {
	offset int64
	cause  error
}

func (e *packError) Error() string {
	return fmt.Sprintf("the pack that begins at offset %d is damaged: %v", e.offset, e.cause)
}

// unpack decodes the pack that is stored under an offset.
func unpack(uid uint64, offset int64, value []byte) (*pack, error) {
	if len(value) == 0 || value[0] != packMark {
		return nil, &packError{offset, errPack}
	}
	contents, err := unpacker().DecodeAll(value[1:], nil)
	if err != nil {
		return nil, &packError{offset, err}
	}
	p := &pack{uid: uid, span: span{offset, offset}, size: len(contents)}
	for b := (row.Reader{Rest: contents}); len(b.Rest) > 0; {
		from, encoded := b.Number(sequence.Max), b.Text()
		if b.Failed || from < p.To || len(encoded) < batch.HeaderLen || batch.Count(encoded) <= 0 {
			return nil, &packError{offset, errPack}
		}
		p.To = from + int64(batch.Count(encoded))
		p.parts = append(p.parts, part{span{from, p.To}, encoded})
	}
	if len(p.parts) == 0 || p.parts[0].From != offset { // the frame's checksum does not cover the key
		return nil, &packError{offset, errPack}
	}
	return p, nil
}

// within returns the parts that begin in a range.
func (p *pack) within(r span) []part {
	parts := p.parts[sort.Search(len(p.parts), func(i int) bool { return p.parts[i].From >= r.From }):]
	n := 0
	for n < len(parts) && parts[n].From < r.To {
		n++
	}
	return parts[:n]
}

// has reports whether a pack, which may be nil, has offsets of a range.
func (p *pack) has(uid uint64, r span) bool {
	return p != nil && p.uid == uid && p.From < r.To && r.From < p.To
}
