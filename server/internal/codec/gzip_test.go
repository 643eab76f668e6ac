package codec

import (
	"bytes"
	"compress/gzip"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"
)

// fileSink keeps what is sent to it.
type fileSink struct{ bytes.Buffer }

func (*fileSink) Begun() bool           { return true }
func (f *fileSink) Push(b []byte) error { return f.Send(b) }

func (f *fileSink) Send(b []byte) error {
	_, err := f.Write(b)
	return err
}

// The pieces come in one buffer, as from a [Writer], and cannot be compressed, which takes the most memory.
func TestGzipStaysWithinItsMemory(t *testing.T) {
	want, piece := make([]byte, 2<<20), make([]byte, 2*FlushAt)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	var file fileSink
	file.Grow(2 * len(want))

	inUse := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}

	before, g := inUse(), NewGzip(&file)
	for at := 0; at < len(want); at += len(piece) {
		copy(piece, want[at:])
		if err := g.Send(piece); err != nil {
			t.Fatal(err)
		}
	}

	if used := inUse() - before; used > GzipMemory {
		t.Errorf("the compressor holds %d bytes, want at most %d", used, GzipMemory)
	}
	if g.Push(nil) != nil || g.End() != nil {
		t.Fatal("Push or End failed, want a complete file")
	}

	z, err := gzip.NewReader(&file)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(z); err != nil || !bytes.Equal(got, want) {
		t.Errorf("decompressed %d bytes (%v), want the %d that were sent", len(got), err, len(want))
	}
}
