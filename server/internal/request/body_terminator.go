package request

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// explainTrailingNUL adds advice to the error of a body that is a C string with its terminator, as firmware sends if it
// uses sizeof instead of strlen. The sender cannot see that byte, and the errors that it causes do not point to it: the
// body may seem to be UTF-16, or to have a wrong signature.
func explainTrailingNUL(body []byte, err error) error {
	switch problem.CodeOf(err) {
	case problem.CodeMalformed, problem.CodeUnsupportedMediaType, store.CodeInvalidArgument, store.CodeBadSignature:
	default:
		return err
	}
	if strings.Contains(err.Error(), problem.OmitTerminator) || !isTextWithTrailingNUL(body) {
		return err
	}

	const advice = "; the body ends with a NUL byte, so " + problem.OmitTerminator
	if p, ok := errors.AsType[*problem.Error](err); ok {
		explained := *p
		explained.Detail += advice
		return &explained
	}
	if e, ok := errors.AsType[*store.Error](err); ok {
		explained := *e
		explained.Detail += advice
		return &explained
	}
	return err
}

// isTextWithTrailingNUL reports whether a body is UTF-8 text that is followed by NUL bytes, and perhaps a line end. It
// is false for binary data and UTF-16, in which a last byte of zero is normal.
func isTextWithTrailingNUL(body []byte) bool {
	text := bytes.TrimRight(body, "\x00\r\n")
	isBinary := func(c rune) bool { return c < ' ' && c != '\t' && c != '\r' && c != '\n' }
	return bytes.IndexByte(body[len(text):], 0) >= 0 && utf8.Valid(text) && !bytes.ContainsFunc(text, isBinary)
}
