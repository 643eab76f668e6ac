package durable

import (
	"bufio"
	"io"
	"unicode/utf8"
)

// eventData turns the content of a stream into the data events of one connection.
//
// It begins a new data field after each line end. Otherwise a text could end its event and forge others.
//
// Appends may split a text anywhere, but readers decode each event by itself. Half a character would reach them as
// U+FFFD, and the two halves of a CRLF as two line ends. So eventData remembers how the last event ended.
type eventData struct {
	out     *bufio.Writer // remembers errors
	begun   bool          // the current event has its first line
	atStart bool          // of a line
	afterCR bool
	partial []byte // the first bytes of a character, which wait for the rest
}

// begin starts an event. Nothing is written until it has content.
func (d *eventData) begin(out *bufio.Writer) { d.out, d.begun = out, false }

// end ends the event. After the last one, no more bytes will come for a partial character, so it is sent as it is.
func (d *eventData) end(last bool) {
	if last {
		d.release()
	}
	if d.begun {
		writeText(d.out, "\n\n")
	}
	d.out = nil // so that a reader holds no buffer while it waits
}

// skip takes note of the content before the first event, without sending it.
func (d *eventData) skip(text []byte) {
	d.begin(bufio.NewWriterSize(io.Discard, utf8.UTFMax))
	_, _ = d.Write(text)
	d.end(false)
}

func (d *eventData) Write(text []byte) (int, error) {
	for _, c := range text {
		if c < utf8.RuneSelf && len(d.partial) == 0 {
			d.put(c)
			continue
		}
		if utf8.RuneStart(c) {
			d.release() // the character before it will never be complete
		}
		if d.partial = append(d.partial, c); utf8.FullRune(d.partial) {
			d.release()
		}
	}
	return len(text), nil
}

// release sends the bytes that have waited.
func (d *eventData) release() {
	for _, c := range d.partial {
		d.put(c)
	}
	d.partial = d.partial[:0]
}

// put sends one byte of the content.
func (d *eventData) put(c byte) {
	if c == '\n' && d.afterCR { // CRLF is one line end
		d.afterCR = false
		return
	}
	if !d.begun {
		writeText(d.out, "event: data\ndata:")
		d.begun, d.atStart = true, true
	}
	switch {
	case c == '\n' || c == '\r':
		writeText(d.out, "\ndata:")
	case c == ' ' && d.atStart: // readers drop the first space after the colon
		writeText(d.out, "  ")
	default:
		_ = d.out.WriteByte(c)
	}
	d.atStart, d.afterCR = c == '\n' || c == '\r', c == '\r'
}
