package codec

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/flate"
)

// MediaGzip is the media type of a compressed export.
const MediaGzip = "application/gzip"

// GzipMemory is how many bytes a [Gzip] needs from its first Send until its next Push.
const GzipMemory = 1536 << 10

// gzipHeader begins a file without a name or a time (RFC 1952).
const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x04\xff"

// deflateFinalBlock is an empty last block of a deflate stream (RFC 1951).
const deflateFinalBlock = "\x03\x00"

// compressor is the memory of a [Gzip].
type compressor struct {
	busy    sync.WaitGroup // the goroutine that uses deflate, in and out
	deflate *flate.Writer
	in      []byte // to be compressed
	out     []byte // compressed, and not sent yet
	sending []byte // the previous out
}

// Write implements [io.Writer] for deflate. It never fails, and so neither does deflate.
func (c *compressor) Write(b []byte) (int, error) {
	c.out = append(c.out, b...)
	return len(b), nil
}

var compressorPool = sync.Pool{New: func() any {
	c := new(compressor)
	c.deflate, _ = flate.NewWriter(c, flate.BestSpeed) // fails only for an unknown level
	return c
}}

// Gzip is a [Sink] that turns an answer that has begun into a gzip file.
//
// It writes the frame of the file itself, because a gzip.Writer would keep its memory while an export waits for its
// turn or its quota. Here each Push gives the compressor back, and the next Send continues the same deflate stream with
// another one. The file has only one member: if each page were a member, a cut between two would go unnoticed.
type Gzip struct {
	sink           Sink
	compressor     *compressor // nil: all that was written has been sent
	headerWritten  bool        // the header has been written
	checksum, size uint32      // of the bytes before compression
}

// NewGzip returns a sink that compresses into another. Only [Gzip.End] makes the file complete.
func NewGzip(to Sink) *Gzip { return &Gzip{sink: to} }

// Begun implements [Sink].
func (g *Gzip) Begun() bool { return g.sink.Begun() }

// Send implements [Sink]. It sends the previous piece, and compresses b in the background. Compressing takes as long as
// all the rest of an export, which would otherwise run at half its speed.
func (g *Gzip) Send(b []byte) error {
	c := g.prepareForChunk(b)
	c.in = append(c.in[:0], b...)
	c.sending, c.out = c.out, c.sending[:0]
	c.busy.Go(func() { _, _ = c.deflate.Write(c.in) })
	return g.sink.Send(c.sending)
}

// Push implements [Sink]. Afterwards the client can unpack all that was written.
func (g *Gzip) Push(b []byte) error {
	c := g.prepareForChunk(b)
	_, _ = c.deflate.Write(b)
	_ = c.deflate.Flush()
	rest := bytes.Clone(c.out) // so that the compressor is free while the client is slow
	g.compressor = nil
	compressorPool.Put(c)
	return g.sink.Push(rest)
}

// End sends the end of the file. It must follow a Push.
func (g *Gzip) End() error {
	end := binary.LittleEndian.AppendUint32([]byte(deflateFinalBlock), g.checksum)
	return g.sink.Push(binary.LittleEndian.AppendUint32(end, g.size))
}

// prepareForChunk counts b as part of the file, and returns the compressor when that is ready for it.
func (g *Gzip) prepareForChunk(b []byte) *compressor {
	if g.compressor == nil {
		g.compressor = compressorPool.Get().(*compressor) //nolint:errcheck,forcetypeassert // nothing else is put there
		g.compressor.out = g.compressor.out[:0]
		g.compressor.deflate.Reset(g.compressor)
	}
	if !g.headerWritten {
		g.compressor.out, g.headerWritten = append(g.compressor.out, gzipHeader...), true
	}
	g.checksum, g.size = crc32.Update(g.checksum, crc32.IEEETable, b), g.size+uint32(len(b)) // the format counts modulo 2³²
	g.compressor.busy.Wait()
	return g.compressor
}
