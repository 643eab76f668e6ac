package servertest

import (
	"context"
	"net/http"
)

// serveAndLoseResponse lets the handler carry out a request, discards the response, and closes the connection.
func serveAndLoseResponse(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()

	discard := &discardingWriter{original: w, header: http.Header{}, onWrite: func() {}}
	if r.Method == http.MethodGet {
		discard.onWrite = cancel // an event stream would never end otherwise
	}
	handler.ServeHTTP(discard, r.WithContext(ctx))

	// If a reused connection closes before the first byte of a response, clients such as net/http and curl may
	// silently repeat the request, and the test would never see the loss. An interim response prevents that,
	// and says nothing about the outcome.
	w.WriteHeader(http.StatusContinue)
	panic(http.ErrAbortHandler)
}

// A discardingWriter is an [http.ResponseWriter] that sends nothing.
type discardingWriter struct {
	original http.ResponseWriter
	header   http.Header
	onWrite  func()
}

func (w *discardingWriter) Header() http.Header { return w.header }

func (w *discardingWriter) WriteHeader(int) { w.onWrite() }

func (w *discardingWriter) Flush() { w.onWrite() }

func (w *discardingWriter) Write(p []byte) (int, error) {
	w.onWrite()
	return len(p), nil
}

// Unwrap lets an [http.ResponseController] set the deadlines of the connection.
func (w *discardingWriter) Unwrap() http.ResponseWriter { return w.original }
