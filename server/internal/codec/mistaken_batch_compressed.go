package codec

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/server/internal/place"
)

const (
	// decompressedHeadBytes is how much of a compressed body is decompressed to see whether it holds a batch.
	// It bounds the work for a body that expands greatly.
	decompressedHeadBytes = 64 << 10
	// maxZstdWindow is the largest window that the server accepts with Content-Encoding: zstd.
	maxZstdWindow = 8 << 20
	// gzipDeflateMagic starts every gzip file. Its third byte, the compression method, makes it unlikely that
	// other binary data is taken for a damaged gzip file.
	gzipDeflateMagic = "\x1f\x8b\x08"
)

// explainCompressedBatch returns why to refuse a body that is a compressed batch without a Content-Encoding. It
// returns "" for any other body, including a compressed file with other contents.
func (d *decoder) explainCompressedBatch(body []byte) string {
	coding := place.Encoding(body)
	if coding != "zstd" && !bytes.HasPrefix(body, []byte(gzipDeflateMagic)) {
		return ""
	}

	reader := headReaderPool.Get().(*headReader) //nolint:errcheck // The pool holds only this type.
	defer headReaderPool.Put(reader)
	head, err := reader.decompressHead(coding, body)
	addEncoding := "add the header Content-Encoding: " + coding

	if detail := d.explainMistakenBatch(head, true); detail != "" {
		// A JSON batch that is longer than head would be reported as damaged, because head cuts it off.
		if len(head) == decompressedHeadBytes && d.inspect(head).outline != "" {
			detail = "the body looks like a batch; add the Content-Type of its format, such as " + MediaJSON
		}
		return "the body is compressed, so " + addEncoding + "; once decompressed, " + detail
	}

	if isDamaged(body, head, err) {
		return "the body is damaged " + coding + " data (curl -d removes bytes; use --data-binary); " +
			"for a compressed batch, also " + addEncoding + " and the Content-Type of its format"
	}
	return ""
}

// isDamaged reports whether the result of decompressing a body shows that bytes are missing or wrong.
func isDamaged(body, head []byte, err error) bool {
	switch {
	case err == nil:
		return false
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded),
		errors.Is(err, zstd.ErrUnknownDictionary):
		// An intact file causes these errors too, if it needs a dictionary or more memory than the server allows.
		// curl -d removes all zero bytes and line breaks, so a body that still has one was not damaged that way.
		return !bytes.ContainsAny(body, "\x00\r\n")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return len(head) == 0 // otherwise it may be the first part of a larger file
	}
	return true
}

// A headReader decompresses the beginning of a body. Its buffers do not count against the server's memory
// budget, so it must go back to the pool before any blocking operation.
type headReader struct {
	gzip gzip.Reader
	zstd *zstd.Decoder
	head bytes.Buffer
}

var headReaderPool = sync.Pool{New: func() any {
	// NewReader fails only for invalid options. With a concurrency of 1, it starts no goroutine.
	z, _ := zstd.NewReader(
		nil,
		zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxZstdWindow),
	)
	return &headReader{zstd: z}
}}

// decompressHead returns up to decompressedHeadBytes of a gzip or zstd body. After an error, it returns what it
// has decompressed so far. The result is valid until the next call.
func (r *headReader) decompressHead(coding string, body []byte) ([]byte, error) {
	compressed := bytes.NewReader(body)
	defer compressed.Reset(nil) // or the pooled reader would keep the body in memory
	r.head.Reset()

	if coding == "gzip" {
		err := r.readGzipMembers(compressed, body)
		return r.head.Bytes(), err
	}

	if err := r.zstd.Reset(compressed); err != nil {
		return nil, err
	}
	err := r.fillHead(r.zstd)
	return r.head.Bytes(), err
}

// readGzipMembers fills the head from compressed, which reads body. It takes one gzip member at a time, because
// some archivers pad a file with zero bytes. The gzip program accepts those, but a [gzip.Reader] would report them
// as the damaged header of another member.
func (r *headReader) readGzipMembers(compressed *bytes.Reader, body []byte) error {
	padding := len(body) - len(bytes.TrimRight(body, "\x00"))
	for compressed.Len() > padding && r.head.Len() < decompressedHeadBytes {
		if err := r.gzip.Reset(compressed); err != nil {
			return err
		}

		r.gzip.Multistream(false)
		if err := r.fillHead(&r.gzip); err != nil {
			return err
		}
	}

	return nil
}

func (r *headReader) fillHead(decompressed io.Reader) error {
	_, err := r.head.ReadFrom(io.LimitReader(decompressed, int64(decompressedHeadBytes-r.head.Len())))
	return err
}
