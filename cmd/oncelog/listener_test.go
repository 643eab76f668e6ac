package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// inspected is an engine that tells when a server asks for its capabilities, which it does before it serves it.
type inspected struct {
	store.Engine
	asked func()
}

func (e inspected) Unwrap() store.Engine {
	e.asked()
	return e.Engine
}

// TestListenFileComesLast: a script that waits for the file must not get not-ready.
func TestListenFileComesLast(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	file := filepath.Join(t.TempDir(), "url")
	l, err := listen(ctx, "127.0.0.1:0", file, false)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	handler, err := server.New(server.Options{})
	if err != nil {
		t.Fatal(err)
	}
	st := inspected{memory.Open(memory.Options{}), sync.OnceFunc(func() {
		if _, err := os.Stat(file); err == nil {
			t.Error("the file is there before the store is served")
		}
	})}
	open := func(context.Context, *server.Server) (store.Engine, error) { return st, nil }
	ended := make(chan error)
	go func() {
		ended <- (&serveCmd{DrainTimeout: time.Minute}).serve(ctx, slog.New(slog.DiscardHandler), handler, open, l, nil, nil)
	}()
	for _, missing := os.Stat(file); missing != nil; _, missing = os.Stat(file) {
		select {
		case err := <-ended:
			t.Fatal("the server has ended: ", err)
		case <-time.After(time.Millisecond):
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
