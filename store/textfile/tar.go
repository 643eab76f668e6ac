package textfile

import (
	"bufio"
	"bytes"
	"strconv"
)

// The layout of a header, which all variants of tar share.
const (
	tarHeaderBytes   = 512
	tarChecksumStart = 148
	tarChecksumEnd   = 156
)

// looksLikeTar reports whether the unread input begins with a tar header. It tests the checksum, because the oldest
// variant has no magic number.
func looksLikeTar(in *bufio.Reader) bool {
	// Waiting for a whole header would delay a pipe's first record, so wait only for input that is not text.
	buffered, _ := in.Peek(min(in.Buffered(), tarHeaderBytes))
	hasPadding := bytes.Contains(buffered, []byte("\x00\x00\x00\x00"))
	wouldDelayLine := len(buffered) < tarHeaderBytes && bytes.Contains(buffered, []byte("\n"))
	if !hasPadding || wouldDelayLine {
		return false
	}

	header, err := in.Peek(tarHeaderBytes)
	if err != nil {
		return false // the next Read returns the error again
	}

	var sum uint64
	for i, b := range header {
		if i >= tarChecksumStart && i < tarChecksumEnd {
			b = ' '
		}
		sum += uint64(b)
	}

	stated, err := strconv.ParseUint(string(bytes.Trim(header[tarChecksumStart:tarChecksumEnd], " \x00")), 8, 32)
	return err == nil && stated == sum
}
