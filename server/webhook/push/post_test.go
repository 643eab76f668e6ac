package push

import (
	"net"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

func TestResetDuringTheUploadMayBeTheRecordsFault(t *testing.T) {
	t.Parallel()
	socket, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	go func() {
		if conn, err := socket.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 1000))
			_ = conn.Close() // with unread bytes, that is a reset
		}
	}()
	target, err := NewTarget(openapi.PushRequest{URL: "http://" + socket.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	client := NewClient(nil)
	defer client.Close()
	large := &Record{Record: batch.Record{Value: make([]byte, 32<<20)}}
	if a := client.post(t.Context(), target, &Name{}, large, "id"); !a.mayBeSingledOut() || a.Counts() || a.cause() != causeClosed {
		t.Errorf("after a reset: %+v", a)
	}
	_ = socket.Close()
	if a := client.post(t.Context(), target, &Name{}, large, "id"); a.mayBeSingledOut() || a.cause() != causeUnreachable {
		t.Errorf("without a connection: %+v", a)
	}
}
