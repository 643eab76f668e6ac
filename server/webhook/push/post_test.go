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
		for conn, err := socket.Accept(); err == nil; conn, err = socket.Accept() {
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
	large := &Record{Record: batch.Record{Value: make([]byte, 6<<20)}}
	for range 30 { // the error depends on whether the transport's reader or its writer notices first
		if a := client.post(t.Context(), target, &Name{}, large, "id"); !a.Counts() || a.failureCause() != causeClosed {
			t.Fatalf("after a reset, got the attempt %+v, want one that counts, with the cause closed", a)
		}
	}

	_ = socket.Close()
	if a := client.post(t.Context(), target, &Name{}, large, "id"); a.Counts() || a.failureCause() != causeUnreachable {
		t.Errorf("without a connection, got the attempt %+v, want one that does not count, with the cause unreachable",
			a)
	}
}
