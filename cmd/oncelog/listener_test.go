package main

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// A script that waits for the listen file must find the server ready, and one that waits for /readyz must find the
// file.
func TestListenFileAgreesWithReadyz(t *testing.T) {
	t.Parallel()
	for range 10 {
		compareFileWithReadyz(t)
	}
}

// compareFileWithReadyz starts a server, and compares its file with /readyz in a tight loop until it is ready.
func compareFileWithReadyz(t *testing.T) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), startTimeout)
	file := filepath.Join(t.TempDir(), "url")
	l, err := listen(ctx, "127.0.0.1:0", file, false)
	must(t, err)
	defer l.close()
	handler, err := server.New(server.Options{})
	must(t, err)

	open := func(context.Context, *server.Server) (store.Engine, error) {
		return memory.Open(memory.Options{}), nil
	}
	control, err := access.New(access.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer control.Close()

	ended := make(chan error)
	go func() {
		command := &serveCmd{DrainTimeout: time.Minute}
		ended <- command.serve(ctx, slog.New(slog.DiscardHandler), handler, open, l, nil, nil, control)
	}()
	defer func() {
		stop()
		must(t, <-ended)
	}()

	written := func() bool {
		_, err := os.Stat(file)
		return err == nil
	}
	for ctx.Err() == nil {
		writtenBefore := written()
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1/readyz", nil))

		switch ready := response.Code == http.StatusOK; {
		case ready && !written():
			t.Fatal("the server is ready, but there is no file")
		case ready:
			return
		case writtenBefore:
			t.Fatalf("the file exists, but /readyz responds with %s", response.Body)
		}
	}
	t.Fatalf("the server was not ready within %v", startTimeout)
}
