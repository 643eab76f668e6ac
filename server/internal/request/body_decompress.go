package request

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/server/internal/problem"
)

const (
	// maxCompressionOverhead is the number of bytes by which a compressed body may exceed the body size limit,
	// because compression can enlarge incompressible data.
	maxCompressionOverhead = 64 << 10
	acceptedCoding         = "gzip, zstd"
	// zstdWindow is the largest Zstandard window that the server accepts, as recommended by RFC 8878 section
	// 3.1.1.1.2.
	zstdWindow = 8 << 20
)

// MinBodyMemory returns the smallest memory pool that can hold the largest allowed request body twice:
// compressed and decompressed. It assumes that only 5/8 of the pool is available, because another caller may
// hold 1/4, and 1/8 is reserved for callers that use little memory.
func MinBodyMemory(maxBodyBytes int64) int64 {
	return 2 * (max(maxBodyBytes, zstdWindow) + maxCompressionOverhead) * 8 / 5
}

// decompressor decompresses gzip and Zstandard request bodies up to a size limit, reusing its decoders between
// requests.
type decompressor struct {
	limit int64
	gzip  sync.Pool // reuses *gzip.Reader values
	zstd  *zstd.Decoder
	// zstdCapped decompresses webhooks whose signature is not verified yet. It stops when its output buffer is
	// full, so that an attacker's body cannot expand beyond the topic's size limit.
	zstdCapped *zstd.Decoder
}

// zstdConcurrency is how many Zstandard bodies can be decompressed at once. Each decoder may take several MiB.
// The value exceeds permitsPerCaller, so that one caller cannot occupy all decoders.
const zstdConcurrency = 32

func newDecompressor(limit int64) (*decompressor, error) {
	decoder := func(atOnce int, capped bool) (*zstd.Decoder, error) {
		return zstd.NewReader(nil,
			zstd.WithDecoderConcurrency(atOnce),
			zstd.WithDecodeAllCapLimit(capped),
			zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(zstdWindow),
			zstd.WithDecoderMaxMemory(uint64(max(limit, zstdWindow))))
	}
	usual, err := decoder(zstdConcurrency, false)
	capped, errCapped := decoder(1, true)
	return &decompressor{limit: limit, zstd: usual, zstdCapped: capped}, errors.Join(err, errCapped)
}

// gzipMemory is the approximate memory use of a gzip.Reader, in bytes.
const gzipMemory = 64 << 10

func (d *decompressor) decompressGzip(ctx context.Context, in *requestBody, compressed, buf []byte) ([]byte, error) {
	in.decompressionBytes = gzipMemory + int64(len(compressed))
	if err := in.reserveMemory(ctx, 0); err != nil {
		return buf, err
	}

	z, ok := d.gzip.Get().(*gzip.Reader)
	if !ok {
		z = new(gzip.Reader)
	}
	defer d.gzip.Put(z)

	if err := z.Reset(bytes.NewReader(compressed)); err != nil {
		return buf, err
	}
	return readAllWithinLimit(ctx, in, z, buf, -1, in.limit)
}

func (d *decompressor) decompressZstd(ctx context.Context, in *requestBody, compressed, buf []byte) ([]byte, error) {
	if len(compressed) == 0 { // empty input is not valid Zstandard, but the decoder would accept it
		return buf, io.ErrUnexpectedEOF
	}

	// Compute the worst-case decompressed size. The decoder's own limit is never below zstdWindow, because even
	// a small body may declare a window that large.
	size := int(zstdMaxDecodedSize(compressed, max(d.limit, zstdWindow)))
	decoder := d.zstd
	if in.unverified != nil {
		decoder, size = d.zstdCapped, min(size, int(in.limit))
	}

	in.decompressionBytes = int64(len(compressed))
	if err := in.reserveMemory(ctx, size); err != nil {
		return buf, err
	}

	buf, err := decoder.DecodeAll(compressed, slices.Grow(buf[:0], size))
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) || int64(len(buf)) > in.limit {
		return buf, errOverLimit
	}
	if err != nil {
		return buf, explainZstdError(compressed, err)
	}
	return buf, nil
}

// explainZstdError names the cause if Zstandard data is intact, but needs something that the server does not offer.
// It returns other errors unchanged.
func explainZstdError(compressed []byte, err error) error {
	if errors.Is(err, zstd.ErrUnknownDictionary) {
		return newUnreadableBodyError("the body needs a zstd dictionary; compress it without one", err)
	}

	// The decoder also returns this error for a corrupt block, so look at what the frames declare.
	if errors.Is(err, zstd.ErrWindowSizeExceeded) {
		if window := largestZstdWindow(compressed); window > zstdWindow {
			return newUnreadableBodyError(fmt.Sprintf(
				"the body has a zstd window of %.0f MiB, but at most %d MiB are allowed; "+
					"compress it at level 19 or lower, and without --long",
				math.Ceil(float64(window)/(1<<20)), zstdWindow>>20), err)
		}
	}
	return err
}

// largestZstdWindow returns the largest window that a frame declares, in bytes. It stops at an invalid frame.
func largestZstdWindow(compressed []byte) (largest uint64) {
	for len(compressed) > 0 {
		frame, ok := inspectZstdFrame(compressed)
		if !ok {
			break
		}
		largest = max(largest, frame.window)
		compressed = compressed[frame.length:]
	}
	return largest
}

// zstdMaxDecodedSize returns an upper bound on the decompressed size of Zstandard data, without decompressing
// it. It returns limit if the bound exceeds limit or a frame is invalid.
func zstdMaxDecodedSize(compressed []byte, limit int64) (total int64) {
	for len(compressed) > 0 && total < limit {
		frame, ok := inspectZstdFrame(compressed)
		if !ok {
			return limit
		}
		total += frame.maxDecodedSize
		compressed = compressed[frame.length:]
	}
	return min(total, limit)
}

// zstdFrame holds the sizes, in bytes, that the headers of a frame and of its blocks reveal.
type zstdFrame struct {
	length         int64 // of the compressed frame
	maxDecodedSize int64
	window         uint64
}

// inspectZstdFrame measures the first frame of Zstandard data, and reports false if that is invalid or incomplete. It
// uses the size that the frame declares, and at most 128 KiB per block (RFC 8878 section 3.1.1).
func inspectZstdFrame(compressed []byte) (frame zstdFrame, ok bool) {
	var h zstd.Header
	if h.Decode(compressed) != nil {
		return frame, false
	}

	at := int64(h.HeaderSize) + int64(h.SkippableSize)
	size := int64(0)
	for last := h.Skippable; !last; size += 128 << 10 {
		if at+3 > int64(len(compressed)) {
			return frame, false
		}
		head := uint32(compressed[at]) | uint32(compressed[at+1])<<8 | uint32(compressed[at+2])<<16
		last = head&1 == 1
		at += 3
		if repeated := head>>1&3 == 1; repeated {
			at++
		} else {
			at += int64(head >> 3)
		}
	}

	if h.HasCheckSum {
		at += 4
	}
	if at > int64(len(compressed)) {
		return frame, false
	}

	// The declared frame content size can be trusted, because the decoder fails if the frame exceeds it.
	if h.HasFCS {
		size = int64(min(uint64(size), h.FrameContentSize))
	}

	frame = zstdFrame{length: at, maxDecodedSize: size, window: h.WindowSize}
	if h.SingleSegment { // such a frame declares no window, and needs one as large as its content
		frame.window = h.FrameContentSize
	}
	return frame, true
}

// parseContentEncoding returns "gzip", "zstd" or, for a body that is not compressed, "".
func parseContentEncoding(r *http.Request) (string, error) {
	switch c := strings.ToLower(strings.Join(r.Header["Content-Encoding"], ",")); c {
	case "", "identity":
		return "", nil
	case "gzip", "zstd":
		return c, nil
	case "x-gzip":
		return "gzip", nil
	}
	return "", &problem.Error{
		Code:   problem.CodeUnsupportedMediaType,
		Detail: "Content-Encoding must be gzip, zstd or identity, once",
		Header: [2]string{"Accept-Encoding", acceptedCoding},
	}
}
