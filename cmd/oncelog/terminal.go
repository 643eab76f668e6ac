package main

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// stdio is where a command reads and writes. Its writers are cleaners, so a command can print labels, refusals and
// other people's text as it gets them.
type stdio struct {
	in       io.Reader
	out, err io.Writer
}

func newStdio(in io.Reader, out, err io.Writer) *stdio {
	return &stdio{in: in, out: sanitizingWriter{out}, err: sanitizingWriter{err}}
}

// sanitizingWriter passes on each Write as one line that cannot control a terminal. Without it, whoever can set a label or
// answer a push could clear the operator's screen, or add a line that looks like one of ours. Line feeds at the start
// and the end of a Write are kept, so print one line with each call.
type sanitizingWriter struct{ to io.Writer }

func (w sanitizingWriter) Write(p []byte) (int, error) {
	text := string(p)
	start := len(text) - len(strings.TrimLeft(text, "\n"))
	end := max(start, len(strings.TrimRight(text, "\n")))
	if _, err := io.WriteString(w.to, text[:start]+sanitizeLine(text[start:end])+text[end:]); err != nil {
		return 0, err
	}
	return len(p), nil
}

// unsanitizedWriter returns the writer behind a cleaner. It is for output that must keep its bytes, such as record values and
// backups, and for our own help texts and progress bars.
func unsanitizedWriter(w io.Writer) io.Writer {
	if c, ok := w.(sanitizingWriter); ok {
		return c.to
	}
	return w
}

// sanitizeLine replaces line feeds, carriage returns and tabs with spaces, and writes other control characters as
// escapes. The escapes are those of JSON, so a line of JSON keeps its content.
func sanitizeLine(text string) string {
	var clean strings.Builder
	for _, c := range text { // a byte that is not UTF-8 becomes U+FFFD
		switch {
		case c == '\n' || c == '\r' || c == '\t':
			clean.WriteByte(' ')
		case isTerminalControlRune(c):
			fmt.Fprintf(&clean, `\u%04x`, c)
		default:
			clean.WriteRune(c)
		}
	}
	return clean.String()
}

// isTerminalControlRune reports whether c can start an escape code, end a line, or reverse the text that follows it.
func isTerminalControlRune(c rune) bool {
	return unicode.In(c, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

// shellSafePattern matches text that means the same to a shell with and without quotes.
var shellSafePattern = regexp.MustCompile(`^[\w@%+:,./-][\w@%+:,./=-]*$`)

// shellQuote quotes text, if necessary, for a command line that the user may paste into a shell.
func shellQuote(text string) string {
	if shellSafePattern.MatchString(text) {
		return text
	}
	if utf8.ValidString(text) && !strings.ContainsFunc(text, isTerminalControlRune) {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	// Only $'…' can spell control characters. It has no quote inside, so a shell that does not know the form still
	// runs nothing.
	var word strings.Builder
	for _, b := range []byte(text) {
		switch {
		case b == '\n':
			word.WriteString(`\n`)
		case b < ' ' || b > '~' || b == '\'' || b == '\\':
			fmt.Fprintf(&word, `\%03o`, b)
		default:
			word.WriteByte(b)
		}
	}
	return "$'" + word.String() + "'"
}

// isTerminal reports whether somebody is looking at w.
func isTerminal(w any) bool {
	if c, ok := w.(sanitizingWriter); ok {
		w = c.to
	}
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// toJSONOutputRecord is a record as consume prints it. A JSON value loses its whitespace there, so one that has any also gets
// valueBase64, with its exact bytes. The server has added that already, unless it is older than 0.5.
func toJSONOutputRecord(r *producer.Stored) openapi.TopicRecord {
	out := openapi.TopicRecord{Partition: *r.Partition, StoredRecord: *r.JSON}
	if out.ValueBase64 == nil && r.ValueFormat == producer.FormatJSON && bytes.ContainsAny(r.Value, " \t\r\n") && len(input.Compact(r.Value)) != len(r.Value) {
		out.ValueBase64 = new(base64.StdEncoding.EncodeToString(r.Value))
	}
	return out
}
