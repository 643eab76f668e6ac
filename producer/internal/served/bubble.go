package served

import (
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/producer/internal/memnet"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
)

// BubbleURL is a URL for the clients of [InBubble]. Any other http URL works too.
const BubbleURL = "http://oncelog.test"

// InBubble serves an engine without sockets until the test ends, and returns the transport that reaches the server.
// Call it inside a bubble of [testing/synctest]. It closes the engine at the end.
func InBubble(tb testing.TB, st store.Engine, o server.Options) *http.Transport {
	tb.Helper()
	s, err := server.New(o)
	if err != nil {
		tb.Fatal(err)
	}
	s.Serve(st)
	listener := memnet.Listen()
	web := &http.Server{Handler: s, ConnContext: s.ConnContext} //nolint:gosec // only the test can connect
	go web.Serve(listener)                                      //nolint:errcheck // it ends with Close
	tb.Cleanup(func() {
		s.Drain()
		_ = web.Close() // closing the listener cannot fail
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	})
	return listener.Transport()
}
