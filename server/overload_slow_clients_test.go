package server_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

// oneShotListener accepts one connection, and then reports that it is closed.
type oneShotListener struct{ net.Conn }

func (l *oneShotListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *oneShotListener) Close() error   { return nil }

func (l *oneShotListener) Accept() (conn net.Conn, err error) {
	if conn, l.Conn = l.Conn, nil; conn == nil {
		err = net.ErrClosed
	}
	return conn, err
}

// startStalledGet sends a GET request and reads one byte of the response. The connection has no buffer, so it behaves
// like one whose buffer is full.
func startStalledGet(t *testing.T, e *env, path string, headers ...string) net.Conn {
	t.Helper()
	client, conn := net.Pipe()
	t.Cleanup(func() { client.Close() })
	_ = (&http.Server{Handler: e.server, ReadHeaderTimeout: time.Minute}).Serve(&oneShotListener{conn})
	fmt.Fprintf(client, "GET %s HTTP/1.1\r\n%s\r\n\r\n", path, strings.Join(append(headers, "Host: localhost"), "\r\n"))
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return client
}

// Even a short response can block. It must not keep the memory of the records that were searched for it.
func TestBlockedShortResponsesHoldNoReadMemory(t *testing.T) {
	t.Parallel()
	for _, header := range []string{acceptEventStream, "Expect: 100-continue\r\nContent-Length: 1"} {
		e := newEnv(t, func(o *server.Options) { o.SlowAfter, o.WriteTimeout = time.Millisecond, time.Hour })
		p := e.createTopic("t")
		fillPartition(e, p, 10, 10)

		startStalledGet(t, e, p+"/records?key=none", header)
		e.waitFor("the memory is free, with "+header, func() bool {
			e.server.MakeRoom(1000)
			_, _, held, _ := e.server.MemoryHeld()
			return held == 0
		})
	}
}

// With many consumers, /metrics is long, so an unread response counts against the memory limit.
func TestUnreadMetricsCount(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")
	for i := range 1000 {
		e.doJSON("PUT", fmt.Sprintf("/topics/t/consumers/c%0240d/partitions/0", i), `{"nextOffset":0}`).wantStatus(200)
	}

	startStalledGet(t, e, "/metrics")
	if _, _, held, _ := e.server.MemoryHeld(); held < 250_000 {
		t.Errorf("the response counts as %d bytes, want at least 250,000", held)
	}
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Escaped all at once, a text would take several times the memory that is counted for it.
func TestEscapedTextIsSentInPieces(t *testing.T) {
	e := newEnv(t).unchecked()
	p, text := e.createTopic("t"), strings.Repeat("\x01\x02\x03\x04\x05\x06\x07\"€", 90_000)
	e.do("POST", p+"/batches", text, "Content-Type: text/plain").wantStatus(200)
	if got := decodeBody[openapi.RecordList](e.get(p + "/records").wantStatus(200)); *got.Records[0].ValueText != text {
		t.Error("the text that was read differs from the text that was appended")
	}

	before := liveHeap()
	for range 10 {
		startStalledGet(t, e, p+"/records")
	}
	if now := liveHeap(); now > before+25<<20 {
		t.Errorf("10 stalled responses take %d bytes, want at most 25 MiB", now-before)
	}
}

// An idle stream keeps neither what it has read nor what it has written.
func TestIdleStreamsAreSmall(t *testing.T) {
	e := newBoltEnv(t).unchecked()
	p := e.createTopic("t")
	e.do("POST", p+"/batches", strings.Repeat("x", 1_000_000), "Content-Type: text/plain").wantStatus(200)
	before := liveHeap()

	for _, path := range []string{p, "/topics/t"} {
		for range 30 {
			conn := dial(t, e)
			fmt.Fprintf(conn, "GET %s/records HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", path, acceptEventStream)
			if _, err := io.CopyN(io.Discard, conn, 1_000_000); err != nil {
				t.Fatal(err)
			}
		}
	}
	e.waitFor("the buffers are free", func() bool { return liveHeap() < before+15<<20 })
}

// A request that waits for its body keeps nothing of earlier requests in memory.
func TestStalledBodiesAreSmall(t *testing.T) {
	e := newEnv(t).unchecked()
	body := `{"records":[{"value":{"` + strings.Repeat("x", 500_000) + `":1}}]}`
	head := fmt.Sprintf("POST /topics/none/partitions/0/batches HTTP/1.1\r\nHost: localhost\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n", len(body))
	before := liveHeap()

	for range 40 {
		conn := dial(t, e)
		fmt.Fprint(conn, head, body, head)
		if _, err := io.CopyN(io.Discard, conn, 1); err != nil {
			t.Fatal(err)
		}
	}

	if now := min(liveHeap(), liveHeap()); now > before+10<<20 { // pools are empty after two collections
		t.Errorf("40 stalled requests keep %d bytes, want at most 10 MiB", now-before)
	}
}

// The server keeps names from request lines, such as those of producers. They must not pin the whole line in memory.
func TestRequestLinesAreNotKept(t *testing.T) {
	e := newEnv(t).unchecked()
	before := liveHeap()

	for i := range 1000 {
		w, url := httptest.NewRecorder(), fmt.Sprintf("http://%s@localhost/producers/p%d", strings.Repeat("x", 15_000), i)
		if e.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "PUT", url, nil)); w.Code != 201 {
			t.Fatalf("status = %d, want 201: %s", w.Code, w.Body)
		}
	}

	if now := min(liveHeap(), liveHeap()); now > before+8<<20 {
		t.Errorf("1,000 producer names keep %d bytes, want at most 8 MiB", now-before)
	}
}

// A principal that never reads its responses does not cause another principal's slow download to be cut off.
func TestUnreadResponsesDoNotCutOffOtherPrincipals(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, func(o *server.Options) { o.ReadMemory, o.SlowAfter = 16<<20, time.Millisecond })
	p, modest, greedy := l.createTopic("t"), l.token(t, "modest", "admin"), l.token(t, "greedy", "consume")
	l.do("POST", p+"/batches", strings.Repeat("x", 1_000_000), modest, "Content-Type: text/plain").wantStatus(200)

	slow := startStalledGet(t, l.env, p+"/records", modest)
	for range 40 {
		startStalledGet(t, l.env, p+"/records", greedy)
	}

	if _, err := io.CopyN(io.Discard, slow, 1_000_000); err != nil {
		t.Errorf("reading the slow download: %v, want it to continue", err)
	}
}

// The headers of tiny batches take more memory than their records, so they are counted too.
func TestTinyBatchesCount(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	p := e.createTopic("t")

	for range 3000 {
		one := store.Append{Partition: store.Partition{Topic: "t"}, Batch: storetest.Texts("x")}
		if _, err := storetest.Append(t.Context(), e.store, "", one); err != nil {
			t.Fatal(err)
		}
	}

	w := &heldMemoryRecorder{ResponseRecorder: httptest.NewRecorder(), of: e.server}
	e.server.ServeHTTP(w,
		httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost"+p+"/records?limit=3000", nil))
	if w.held < 3000*int64(unsafe.Sizeof(store.StoredBatch{})) {
		t.Errorf("got status %d and %d bytes counted, want at least the size of 3,000 StoredBatches", w.Code, w.held)
	}
}

// heldMemoryRecorder records how much read memory is counted when a response begins.
type heldMemoryRecorder struct {
	*httptest.ResponseRecorder
	of   *server.Server
	held int64
}

func (w *heldMemoryRecorder) WriteHeader(status int) {
	_, _, w.held, _ = w.of.MemoryHeld()
	w.ResponseRecorder.WriteHeader(status)
}

// However much a read asks for, it gets only a part of the memory.
func TestOneResponseTakesAtMostHalfTheMemory(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.ReadMemory = 16 << 20 }).unchecked()
	p := e.createTopic("t")
	for range 15 {
		e.do("POST", p+"/batches", strings.Repeat("x", 1_000_000), "Content-Type: text/plain").wantStatus(200)
	}

	startStalledGet(t, e, p+"/records?maxBytes=15000000")
	if _, _, held, all := e.server.MemoryHeld(); held > all/2 {
		t.Errorf("one response holds %d of %d bytes, want at most half", held, all)
	}
}
