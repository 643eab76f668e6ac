package durable

import (
	"bufio"
	"context"
	"encoding/base64"
	"net/http"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
)

// followTime is how long an event stream lasts. Its client then connects again, which also renews the stream's TTL.
const followTime = time.Minute

// control is the data of a control event.
type control struct {
	NextOffset string `json:"streamNextOffset"`
	Cursor     string `json:"streamCursor,omitzero"`
	UpToDate   bool   `json:"upToDate,omitzero"`
	Closed     bool   `json:"streamClosed,omitzero"`
}

// follow answers with an event stream.
func (c *call) follow(ctx context.Context, s *stream, q *readQuery) error {
	if c.config.Draining.Err() != nil {
		return problem.Draining()
	}
	p, err := c.readPage(ctx, s, q.at, request.SmallRead)
	if err != nil {
		return err
	}
	media, h := s.media(), c.x.Header()
	h.Set("Content-Type", codec.MediaEventStream)
	h.Set("Cache-Control", "no-cache, no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would hold events back
	if isBinary(media) {
		h.Set(headerEncoding, "base64")
	}
	c.x.WriteHeader(http.StatusOK)
	c.config.Followers.Add(1)
	defer c.config.Followers.Add(-1)

	cursor := nextCursor(c.config.Now(), q.cursor)
	for end := time.Now().Add(followTime); ; {
		if err := c.sendEvents(media, &p, cursor); err != nil || p.closed() {
			return err
		}
		err := c.wait(ctx, s, &p, min(c.config.Heartbeat, time.Until(end)))
		c.x.Meter.Pace(ctx)
		if err == nil && c.config.Draining.Err() == nil && time.Now().Before(end) {
			if p, err = c.readPage(ctx, s, p.next(), request.SmallRead); err == nil {
				continue
			}
		}
		return nil // if something is wrong, the client's next request gets the problem
	}
}

// isBinary reports whether events have the content of a stream in base64.
func isBinary(media string) bool {
	return media != place.MediaJSON && !strings.HasPrefix(media, "text/")
}

// sendEvents sends a data event if the page has records, and a control event.
func (c *call) sendEvents(media string, p *page, cursor string) error {
	out := c.sender()
	if p.count > 0 {
		writeText(out, "event: data\ndata:")
		if err := writeData(out, media, p); err != nil {
			return err
		}
		writeText(out, "\n\n")
	}
	event := control{NextOffset: p.next().String(), UpToDate: p.upToDate(), Closed: p.closed()}
	if !event.Closed {
		event.Cursor = cursor
	}
	writeText(out, "event: control\ndata:")
	if err := json.MarshalWrite(out, &event); err != nil {
		return err
	}
	writeText(out, "\n\n")
	if err := out.Flush(); err != nil {
		return err
	}
	return c.x.Push(nil)
}

// writeData writes the content of a page as the data of an event.
func writeData(out *bufio.Writer, media string, p *page) error {
	if !isBinary(media) {
		return writeContent(&dataLines{out: out, atStart: true}, media, p)
	}
	encoder := base64.NewEncoder(base64.StdEncoding, out)
	if err := writeContent(encoder, media, p); err != nil {
		return err
	}
	return encoder.Close()
}

// dataLines begins a data field after each line end of a text. Otherwise a text could end its event and forge others.
type dataLines struct {
	out     *bufio.Writer // remembers errors
	atStart bool          // of a line
	afterCR bool
}

func (d *dataLines) Write(text []byte) (int, error) {
	for _, c := range text {
		switch {
		case c == '\n' && d.afterCR: // CRLF is one line end
		case c == '\n' || c == '\r':
			writeText(d.out, "\ndata:")
		case c == ' ' && d.atStart: // readers drop the first space after the colon
			writeText(d.out, "  ")
		default:
			_ = d.out.WriteByte(c)
		}
		d.atStart, d.afterCR = c == '\n' || c == '\r', c == '\r'
	}
	return len(text), nil
}
