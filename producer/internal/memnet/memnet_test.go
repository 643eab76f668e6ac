package memnet_test

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer/internal/memnet"
)

func TestConnectionBehavesLikeTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := func(err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}

		l := memnet.Listen()
		var server net.Conn
		go func() { server, _ = l.Accept() }()
		client, err := l.Dial(t.Context(), "tcp", "anywhere:80")
		want(err, nil)
		synctest.Wait()

		want(client.SetDeadline(time.Now().Add(time.Hour)), nil)
		_, err = client.Read(make([]byte, 1))
		want(err, os.ErrDeadlineExceeded)

		_, err = client.Write([]byte("last words")) // The server does not read yet.
		want(errors.Join(err, client.Close()), nil)
		if got, err := io.ReadAll(server); string(got) != "last words" || err != nil {
			t.Fatalf("ReadAll = %q, %v, want the bytes written before Close", got, err)
		}
		_, err = server.Write([]byte("too late"))
		want(err, syscall.EPIPE)

		l.Close()
		_, err = l.Dial(t.Context(), "tcp", "anywhere:80")
		want(err, syscall.ECONNREFUSED)
	})
}
