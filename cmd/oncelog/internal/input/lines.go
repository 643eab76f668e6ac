package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/oncelog/oncelog/store/textfile"
)

// text reads a JSON value, or a line without its line end.
func (l *Reader) text() ([]byte, error) {
	if l.values != nil {
		text, err := l.values.next()
		l.at = l.values.at
		return text, err
	}
	text, ended, err := l.upToLineFeed()
	if err != nil {
		return nil, err
	}
	if l.at.Line == 0 && !ended && !l.o.Raw && bytes.IndexByte(text, '\r') >= 0 { // lines end with CR alone, as on old Macs
		l.in.Reset(bytes.NewReader(bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))))
		return l.text()
	}
	l.at.Line++
	switch {
	case !ended && l.o.Grows:
		return nil, fmt.Errorf("line %d has no line feed at its end, so more of it may come; it is stored when it has one", l.at.Line)
	case l.o.Raw:
		return text, nil
	}
	// Any line may have a byte order mark, because cat joins files that each begin with one.
	return bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(textfile.BOM)), []byte("\r")), nil
}

// upToLineFeed reads the bytes before the next line feed, and reports whether there was one. It gives
// up as soon as they are too many.
func (l *Reader) upToLineFeed() (text []byte, ended bool, err error) {
	most := l.o.MaxBytes
	if l.o.Format == WholeRecords {
		most = withFormatting(most)
	}
	text = []byte{} // not nil: an empty line is a value, nil would be a tombstone
	for {
		part, err := l.in.ReadSlice('\n')
		text = append(text, part...)
		switch {
		case err == nil:
			return text[:len(text)-1], true, nil
		case errors.Is(err, io.EOF) && len(text) > 0:
			return text, false, nil
		case errors.Is(err, io.EOF):
			return nil, false, err
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, false, fmt.Errorf("line %d of the input cannot be read: %w", l.at.Line+1, err)
		case len(text) <= most+len(l.o.KeySeparator)+len(textfile.BOM+"\r"):
		case l.at.Line == 0 && !l.o.Raw && bytes.IndexByte(text, '\r') >= 0:
			return nil, false, errors.New(`the lines of the input seem to end with CR alone; convert them with tr '\r' '\n'`)
		default:
			return nil, false, fmt.Errorf("line %d has more than %d bytes%s", l.at.Line+1, most, l.sizeHelp(text))
		}
	}
}

// sizeHelp says how to store a line that is too long.
func (l *Reader) sizeHelp(text []byte) string {
	if l.values == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return "; if it is a JSON array, --input values stores each element as a record" + raiseLimit
	}
	return raiseLimit
}
