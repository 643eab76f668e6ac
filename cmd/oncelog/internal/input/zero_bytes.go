package input

import (
	"bytes"
	"io"
	"regexp"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

// This file tells apart three causes of zero bytes in an input. A binary file is refused whole. UTF-16 that was
// appended to a text stops the input at its first line. A run of zeros, which a power cut leaves in place of the
// last writes to a log, stops nothing.

// zeroRun is the shortest run of zeros. It is longer than those within UTF-16 and UTF-32.
var zeroRun = []byte("\x00\x00\x00\x00")

var (
	// textWithZeroRuns matches a line that has zeros only in runs, and none of the low bytes that binary files have.
	textWithZeroRuns = regexp.MustCompile(`^(?:[^\x00-\x08]|\x00{4,})*$`)
	// utf16Line matches a line without its LF that has only ASCII characters in UTF-16, or ends with the CR of UTF-16.
	utf16Line = regexp.MustCompile(`^\x00?(?:[ -~]\x00)+$|\r\x00$`)
	// utf16Word matches four ASCII characters in UTF-16. A line that has them after a plainStart only quotes UTF-16.
	utf16Word  = regexp.MustCompile(`(?:[ -~]\x00){4}`)
	plainStart = regexp.MustCompile(`^[ -~]{4}`)
)

func hasZero(text []byte) bool { return bytes.IndexByte(text, 0) >= 0 }

func withoutZeros(text []byte) []byte { return bytes.ReplaceAll(text, []byte{0}, nil) }

// isUTF16 reports whether a line is in UTF-16, of either byte order. hasZeros is the result of [hasZero].
func isUTF16(line []byte, hasZeros bool) bool {
	hasMark := hasPrefix(line, "\xff\xfe") || hasPrefix(line, "\xfe\xff")
	if hasMark || !hasZeros {
		return hasMark
	}
	return utf16Line.Match(line) || utf16Word.Match(line) && !plainStart.Match(line)
}

// handleZeroRun returns a line with a run of zeros as it is to be stored. The run stays, so that the line equals the one
// that an earlier run may have stored, unless the line cannot be stored with it.
func (rd *Reader) handleZeroRun(line []byte) []byte {
	rd.checker.warnOfZeroRun(rd.at)
	if rd.canStoreWithZeros(line) {
		return line
	}

	rd.hasZeroRun = false
	return withoutZeros(line)
}

func (rd *Reader) canStoreWithZeros(line []byte) bool {
	o := &rd.opts
	seeksKey := o.RecordKeyAt != nil || o.IdempotencyKeyAt != nil
	isParsed := o.Format == WholeRecords || o.Format == CSV || seeksKey && !o.AnyLine
	key, _, hasKey := bytes.Cut(line, []byte(o.KeySeparator)) // an empty separator gives an empty key
	return !isParsed && hasKey && len(key) <= store.MaxKeyBytes && len(line) <= o.MaxBytes
}

// A binaryFileGuard fails with [textfile.ErrNotText] if the first read that has more than zeros is from a binary file.
type binaryFileGuard struct {
	in                  io.Reader
	isChecked, isBinary bool
}

func (g *binaryFileGuard) Read(p []byte) (int, error) {
	n, err := g.in.Read(p)
	if !g.isChecked {
		head := bytes.TrimLeft(p[:n], "\x00")
		g.isChecked, g.isBinary = len(head) > 0, isBinaryFile(head)
	}

	if g.isBinary {
		return 0, textfile.ErrNotText
	}
	return n, err
}

// isBinaryFile reports whether the start of an input has zeros that are neither a run in a text, nor appended UTF-16.
func isBinaryFile(head []byte) bool {
	if bytes.HasSuffix(head, []byte{0}) {
		head = slices.Concat(head, zeroRun) // the read may have ended within a run
	}

	for i, line := range bytes.Split(head, []byte("\n")) {
		if hasZero(line) && !textWithZeroRuns.Match(line) {
			return i == 0 || !isUTF16(line, true)
		}
	}
	return false
}
