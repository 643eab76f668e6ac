package conns

import (
	"io"
	"net"
	"testing"
)

// Records that look like an error response of net/http are sent unchanged.
func TestRecordsAreNotRefusals(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	defer client.Close()

	accepted, err := l.Accept()
	must(t, err)
	server := &connection{TCPConn: accepted.(*net.TCPConn), refuse: func(io.Writer, int, string, string) error {
		t.Error("the connection replaced a record with a refusal, want it unchanged")
		return nil
	}}

	const response, record = "HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 431 Request Header Fields Too Large\r\n\r\n"
	for _, text := range []string{response, record} {
		_, err := io.WriteString(server, text)
		must(t, err)
	}

	must(t, server.Close())
	if got, err := io.ReadAll(client); string(got) != response+record {
		t.Errorf("the client read %q (%v), want %q", got, err, response+record)
	}
}
