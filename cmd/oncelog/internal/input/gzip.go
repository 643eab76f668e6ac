package input

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
)

const gzipMagic = "\x1f\x8b"

// A gzipReader decompresses its input if that is gzip, and otherwise passes it through. It decides in the first Read,
// because looking at the input may block.
type gzipReader struct {
	in       *bufio.Reader
	isOpen   bool
	unpacked *gzip.Reader // nil if the input is not gzip
	err      error        // the fault in the gzip data
}

func (r *gzipReader) Read(p []byte) (n int, err error) {
	if !r.isOpen {
		r.isOpen = true
		if beginsWith(r.in, gzipMagic) {
			r.unpacked, r.err = gzip.NewReader(r.in)
		}
	}

	switch {
	case r.err != nil:
		err = r.err
	case r.unpacked == nil:
		return r.in.Read(p)
	default:
		n, err = r.unpacked.Read(p)
	}

	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("gzip data is damaged or cut off: %w", err)
	}
	return n, err
}

// beginsWith reports whether prefix comes next in the input. It waits for a byte only if the earlier ones match.
func beginsWith(in *bufio.Reader, prefix string) bool {
	for n := 1; n <= len(prefix); n++ {
		// An error from Peek can be ignored, because the next read returns it again.
		if head, _ := in.Peek(n); string(head) != prefix[:n] {
			return false
		}
	}
	return true
}
