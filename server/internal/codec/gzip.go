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

// GzipMemory is the memory, in bytes, that a [Gzip] uses while it has unflushed data.
const GzipMemory = 1536 << 10

// gzipHeader is a gzip file header without a file name or modification time (RFC 1952).
const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x04\xff"

// deflateFinalBlock is an empty block that marks the end of a deflate stream (RFC 1951).
const deflateFinalBlock = "\x03\x00"

// A compressor holds the deflate state and buffers that a [Gzip] borrows from the pool.
type compressor struct {
	busy    sync.WaitGroup // tracks the background compression goroutine, which owns deflate, in and out while it runs
	deflate *flate.Writer
	in      []byte // input waiting to be compressed
	out     []byte // compressed output that has not been sent yet
	sending []byte // compressed output that is being sent while the next chunk is compressed
}

// Write implements [io.Writer] by collecting the output of c.deflate. It never fails, so writes to c.deflate
// cannot fail either.
func (c *compressor) Write(b []byte) (int, error) {
	c.out = append(c.out, b...)
	return len(b), nil
}

var compressorPool = sync.Pool{New: func() any {
	c := new(compressor)
	c.deflate, _ = flate.NewWriter(c, flate.BestSpeed) // NewWriter fails only for an invalid compression level.
	return c
}}

// Gzip is a [Sink] that compresses a streaming response into a gzip file.
//
// It does not use gzip.Writer, which would hold its large buffers while an export is queued or rate limited.
// Instead, each flush (Push) returns the compressor to a pool, and the next write continues the same deflate
// stream with another compressor.
//
// Concatenating one gzip stream per flush would be simpler, but a file truncated between two streams would look
// complete.
type Gzip struct {
	sink           Sink
	compressor     *compressor // borrowed from the pool on write; nil after a flush has returned it
	headerWritten  bool
	checksum, size uint32 // CRC-32 and length of the uncompressed data, for the gzip trailer
}

// NewGzip returns a sink that writes compressed data to another sink. The gzip file is incomplete until
// [Gzip.End] is called.
func NewGzip(to Sink) *Gzip { return &Gzip{sink: to} }

// Begun implements [Sink].
func (g *Gzip) Begun() bool { return g.sink.Begun() }

// Send implements [Sink]. It compresses b in the background while it sends the previously compressed chunk.
// Compression takes as long as all the other work of an export, so running it inline would halve the
// throughput.
func (g *Gzip) Send(b []byte) error {
	c := g.prepareToCompress(b)
	c.in = append(c.in[:0], b...)
	c.sending, c.out = c.out, c.sending[:0]
	c.busy.Go(func() { _, _ = c.deflate.Write(c.in) })
	return g.sink.Send(c.sending)
}

// Push implements [Sink]. It flushes the compressor, so the client can decompress everything written so far.
func (g *Gzip) Push(b []byte) error {
	c := g.prepareToCompress(b)
	_, _ = c.deflate.Write(b)
	_ = c.deflate.Flush()

	// Copy the output, so that the compressor can return to the pool before the write to a possibly slow
	// client.
	rest := bytes.Clone(c.out)
	g.compressor = nil
	compressorPool.Put(c)
	return g.sink.Push(rest)
}

// End sends the final deflate block and the gzip trailer. Call Push first.
func (g *Gzip) End() error {
	end := binary.LittleEndian.AppendUint32([]byte(deflateFinalBlock), g.checksum)
	return g.sink.Push(binary.LittleEndian.AppendUint32(end, g.size))
}

// prepareToCompress adds chunk to the gzip checksum and size. It returns the compressor once the previous chunk
// is finished, or takes one from the pool if g has none.
func (g *Gzip) prepareToCompress(chunk []byte) *compressor {
	if g.compressor == nil {
		g.compressor = compressorPool.Get().(*compressor) //nolint:errcheck // The pool holds only this type.
		g.compressor.out = g.compressor.out[:0]
		g.compressor.deflate.Reset(g.compressor)
	}

	if !g.headerWritten {
		g.compressor.out = append(g.compressor.out, gzipHeader...)
		g.headerWritten = true
	}

	g.checksum = crc32.Update(g.checksum, crc32.IEEETable, chunk)
	g.size += uint32(len(chunk)) // The size may overflow, because gzip stores it modulo 2³².
	g.compressor.busy.Wait()
	return g.compressor
}
