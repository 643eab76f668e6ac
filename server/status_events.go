package server

import (
	"bytes"
	"net/http"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/server/internal/status"
)

// @Summary		Follow the server's state
// @Description	Streams the server-sent events that the status page uses. The stream starts with the history of the last minutes, and then sends one ServerEvent per second with counts, commit times and sizes. An event named `status` (ServerStatus) describes the server's state, and is sent at the start and whenever that state changes. Send Last-Event-ID to resume a stream. After a server restart, the stream starts over, and its events have a different `instance`. Slow readers are disconnected.
// @Produce		text/event-stream
// @Param			history			query		int		false	"How many seconds of history to send first"	minimum(0)	maximum(300)	default(300)
// @Param			Last-Event-ID	header		string	false	"The ID of the last event that you received"
// @Success		200				{object}	openapi.ServerEvent	"The events"
// @Failure	default	{object}	openapi.Problem	"malformed-request, draining"
// @Router			/events [get]
func (s *Server) events(x *request.Exchange, r *http.Request) error {
	q := parseQuery(r.URL.RawQuery)
	history := q.intParam("history", status.Kept, 0, status.Kept)
	if err := q.validate(); err != nil {
		return err
	}

	s.monitor.Start()
	unwatch := s.monitor.Watch()
	defer unwatch()

	w, end := s.beginSSE(x, readRequest{})
	defer end()
	if r.Method == http.MethodHead {
		return nil
	}

	// Tell the browser to reconnect after 1000 ms if the stream breaks.
	if err := w.Piece([]byte("retry: 1000\n\n")); err != nil {
		return err
	}
	return s.streamStatusEvents(x, r, w, s.monitor.From(r.Header["Last-Event-Id"], history))
}

// streamStatusEvents sends the status page's server-sent events that follow event number n, until the client
// disconnects or the server drains.
func (s *Server) streamStatusEvents(x *request.Exchange, r *http.Request, w *codec.Writer, n int64) error {
	var lastStatus []byte // the last status event sent to this client
	for {
		news := s.monitor.After(n)
		if !bytes.Equal(lastStatus, news.Status) {
			lastStatus = news.Status
			news.Events = append(news.Events, lastStatus)
		}

		for _, e := range news.Events {
			// w.Piece flushes large data to the client instead of accumulating it, so a slow client cannot make
			// the buffer grow.
			if err := w.Piece(e); err != nil {
				return err
			}
		}
		n = news.Last
		if err := w.Push(); err != nil || news.Ended {
			return err
		}

		// Mark the request as idle: it now waits for the next event, and must not count as a slow client.
		x.Idle()
		select {
		case <-news.Changed:
		case <-r.Context().Done():
			return nil
		}
	}
}
