// Package served serves the embedded engine to tests of clients.
package served

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// Topics makes topics of some partitions in a new directory, and serves them by HTTP/1.1 and
// HTTP/2 until the test ends. The server has the stream prefix "chat.".
func Topics(tb testing.TB, partitions int, names ...string) (url string) {
	tb.Helper()
	st, err := bolt.Open(tb.TempDir(), bolt.Options{DiskReserve: -1})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	})
	for _, name := range names {
		if _, err := st.CreateTopic(tb.Context(), name, partitions, store.DefaultConfig()); err != nil {
			tb.Fatal(err)
		}
	}
	s, err := server.New(server.Options{StreamPrefixes: []openapi.StreamPrefix{{Prefix: "chat."}}})
	if err != nil {
		tb.Fatal(err)
	}
	s.Serve(st)
	web := httptest.NewUnstartedServer(s)
	web.Config.Protocols = new(http.Protocols)
	web.Config.Protocols.SetHTTP1(true)
	web.Config.Protocols.SetUnencryptedHTTP2(true)
	web.Start()
	tb.Cleanup(web.Close)
	return web.URL
}
