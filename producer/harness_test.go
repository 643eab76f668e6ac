package producer_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/stack"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// A world is a server with an in-memory store, behind a network that can inject faults.
type world struct {
	*network
	t       testing.TB
	store   *memory.Store
	options []producer.Option // for all of its producers
}

// inWorld runs a test under virtual time, in a world whose topic "t" has 3 partitions.
func inWorld(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newWorld(t)) })
}

func newWorld(t testing.TB) *world {
	t.Helper()
	w := &world{network: &network{tries: map[string]int{}}, t: t}
	w.replaceStore()
	return w
}

// replaceStore starts a new server on a new store, which has only the empty topic "t".
func (w *world) replaceStore() { w.replaceStoreWith(memory.Options{}) }

func (w *world) replaceStoreWith(o memory.Options) {
	w.store = memory.Open(o)
	if _, err := w.store.CreateTopic(w.t.Context(), "t", 3, store.DefaultConfig()); err != nil {
		w.t.Fatal(err)
	}
	w.restart()
}

// restart replaces the server and keeps the store.
func (w *world) restart() { w.restartWith(server.Options{}) }

func (w *world) restartWith(o server.Options) {
	s, err := server.New(o)
	if err != nil {
		w.t.Fatal(err)
	}
	s.Serve(stack.New(w.store, stack.Options{}))
	w.serve(s)
}

// producer makes a producer that sends each record at once in a batch of its own.
func (w *world) producer(opts ...producer.Option) *producer.Producer {
	w.t.Helper()
	all := slices.Concat([]producer.Option{
		producer.WithTransport(w.network), producer.WithLinger(0), producer.WithBatchBytes(1),
	}, w.options, opts)
	p, err := producer.New("http://oncelog.test", all...)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

// rec is a record for partition 0 of topic "t".
func rec(value string) producer.Record { return recTo(0, value) }

func recTo(partition int, value string) producer.Record {
	return producer.Record{Topic: "t", Partition: &partition, Value: []byte(value)}
}

// sendAll sends n records to partition 0. If from is 0, their values are "r0", "r1" and so on.
func sendAll(p *producer.Producer, from, n int) []producer.Future {
	var out []producer.Future
	for i := range n {
		out = append(out, p.Send(context.Background(), rec(fmt.Sprint("r", from+i))))
	}
	return out
}

// log returns the values in a partition.
func (w *world) log(partition int) []string {
	w.t.Helper()
	out := []string{}
	for offset := int64(0); ; {
		r, err := w.store.Read(context.Background(), store.Read{
			Partition: store.Partition{Topic: "t", Number: partition}, Offset: offset, MaxRecords: 1000, MaxBytes: 1 << 20,
		})
		if err != nil {
			w.t.Fatal(err)
		}
		if len(r.Batches) == 0 {
			return out
		}

		for _, b := range r.Batches {
			rd, err := batch.NewReader(b.Bytes)
			if err != nil {
				w.t.Fatal(err)
			}

			var rec batch.Record
			for {
				ok, err := rd.Next(&rec)
				if err != nil {
					w.t.Fatal(err)
				}
				if !ok {
					break
				}
				out = append(out, string(rec.Value))
			}
			offset = b.LastOffset + 1
		}
	}
}

func (w *world) wantLog(partition int, want ...string) {
	w.t.Helper()
	if got := w.log(partition); !slices.Equal(got, want) {
		w.t.Errorf("partition %d holds %q, want %q", partition, got, want)
	}
}

// appends lists the append requests to a partition, as "epoch:baseSeq".
func (w *world) appends(partition int) []string {
	w.mu.Lock()
	sent := slices.Clone(w.requests)
	w.mu.Unlock()

	// Requests that were sent at the same moment are listed by sequence.
	slices.SortStableFunc(sent, func(a, b request) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.BaseSeq, b.BaseSeq))
	})

	var out []string
	for _, r := range sent {
		if r.Op == "append" && r.Partition == partition {
			out = append(out, fmt.Sprintf("%d:%d", r.Epoch, r.BaseSeq))
		}
	}
	return out
}

// count counts the requests of an operation.
func (w *world) count(op string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.requests {
		if r.Op == op {
			n++
		}
	}
	return n
}

func (w *world) wantAppends(partition int, want ...string) {
	w.t.Helper()
	if got := w.appends(partition); !slices.Equal(got, want) {
		w.t.Errorf("partition %d was sent %q, want %q", partition, got, want)
	}
}

// wantOffset waits for a success and checks its offset.
func wantOffset(t testing.TB, f producer.Future, offset int64, duplicate bool) {
	t.Helper()
	a, err := f.Wait(context.Background())
	if err != nil {
		t.Errorf("got the error %v, want offset %d", err, offset)
		return
	}
	if a.Offset != offset || a.Duplicate != duplicate {
		t.Errorf("got offset %d, duplicate %t, want %d, %t", a.Offset, a.Duplicate, offset, duplicate)
	}
}

// wantFailure waits for a failure and checks its code and outcome.
func wantFailure(t testing.TB, f producer.Future, code producer.Code, outcome openapi.Outcome) *producer.Error {
	t.Helper()
	a, err := f.Wait(context.Background())
	e, ok := errors.AsType[*producer.Error](err)
	if !ok {
		t.Errorf("Wait = %+v, %v, want %s", a, err, code)
		return nil
	}
	if !errors.Is(err, code) || e.Outcome != outcome {
		t.Errorf("got %v, want %s with outcome %s", err, code, outcome)
	}
	return e
}

func wantOffsets(t testing.TB, futures []producer.Future, from int64) {
	t.Helper()
	for i, f := range futures {
		a, err := f.Wait(context.Background())
		if err != nil || a.Offset != from+int64(i) {
			t.Errorf("record %d: got offset %d, %v, want %d", i, a.Offset, err, from+int64(i))
		}
	}
}

func closeProducer(t testing.TB, p *producer.Producer) {
	t.Helper()
	if err := p.Close(context.Background()); err != nil {
		t.Errorf("Close = %v, want nil", err)
	}
}

// A hookRecorder collects the events that a producer passes to its hook.
type hookRecorder struct {
	mu     sync.Mutex
	resets []producer.Reset
	done   []producer.BatchOutcome
	tries  []producer.Attempt
}

func (h *hookRecorder) hook(event any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch e := event.(type) {
	case producer.Reset:
		h.resets = append(h.resets, e)
	case producer.BatchOutcome:
		h.done = append(h.done, e)
	case producer.Attempt:
		h.tries = append(h.tries, e)
	}
}

func (h *hookRecorder) reasons() []producer.ResetReason {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []producer.ResetReason
	for _, r := range h.resets {
		out = append(out, r.Reason)
	}
	return out
}

func (w *world) partition(partition int) store.Partition {
	return store.Partition{Topic: "t", Number: partition}
}

func (w *world) createTopic(topic string) {
	w.t.Helper()
	if _, err := w.store.CreateTopic(context.Background(), topic, 3, store.DefaultConfig()); err != nil {
		w.t.Fatal(err)
	}
}

func mustClient(t testing.TB, w *world) *producer.Client {
	t.Helper()
	c, err := producer.NewClient("http://oncelog.test", producer.WithTransport(w.network))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestMain(m *testing.M) {
	// rapid's own default is 100. A flag on the command line overrides this value.
	testrun.Default("rapid.checks", testrun.Size(5, 15))
	testrun.Overlap()
	// The warnings of all tests would bury the message of one that fails. A test reads its own with logtest.Capture.
	slog.SetDefault(slog.New(slog.DiscardHandler))
	goleak.VerifyTestMain(m)
}

// listen starts a server for HTTP/1.1 and HTTP/2 on a real socket, and returns its URL. The server is mounted at
// /some/base, so a client that ignores the URL's path fails.
func listen(t testing.TB) string {
	t.Helper()
	s, err := server.New(server.Options{Version: "1.2.3"})
	if err != nil {
		t.Fatal(err)
	}

	s.Serve(stack.New(memory.Open(memory.Options{}), stack.Options{}))
	ts := httptest.NewUnstartedServer(http.StripPrefix("/some/base", s))
	ts.Config.Protocols = new(http.Protocols)
	ts.Config.Protocols.SetHTTP1(true)
	ts.Config.Protocols.SetUnencryptedHTTP2(true)
	ts.Start()
	t.Cleanup(ts.Close)
	return ts.URL + "/some/base/"
}

func newClient(t testing.TB, url string, opts ...producer.ClientOption) *producer.Client {
	t.Helper()
	c, err := producer.NewClient(url, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// must returns a function that unwraps the result of a call, and ends the test if the call has failed.
func must[T any](t testing.TB) func(T, error) T {
	t.Helper()
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// isFirstTry reports whether r is the first attempt to append the batch at baseSeq in epoch 0.
func isFirstTry(r request, baseSeq int64) bool {
	return r.Op == "append" && r.BaseSeq == baseSeq && r.Epoch == 0 && r.Try == 1
}

// shortTimeouts returns a request timeout of 1 s and a delivery timeout of 5 s, followed by opts.
func shortTimeouts(opts ...producer.Option) []producer.Option {
	return append([]producer.Option{
		producer.WithRequestTimeout(time.Second), producer.WithDeliveryTimeout(5 * time.Second),
	}, opts...)
}

// lines returns the numbered lines of a source, from first up to but not including end.
func lines(source string, first, end int64) []string {
	var out []string
	for n := first; n < end; n++ {
		out = append(out, fmt.Sprint(source, " ", n))
	}
	return out
}

// streamProducer returns a producer for a server with the stream prefix "chat.", and a context with a deadline.
func streamProducer(t *testing.T, options ...producer.Option) (context.Context, *producer.Producer) {
	t.Helper()
	p, err := producer.New(served.Topics(t, 1), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close(context.Background()) })

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx, p
}

func newProducer(t *testing.T, url string, options ...producer.Option) *producer.Producer {
	t.Helper()
	p, err := producer.New(url, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close(context.Background()) })
	return p
}

func noError(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func (w *world) updateTopic(change openapi.PutTopicRequest) {
	w.t.Helper()
	if _, err := mustClient(w.t, w).UpdateTopic(w.t.Context(), "t", change, nil); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) limitBatches(maxBytes int64) {
	w.t.Helper()
	w.updateTopic(openapi.PutTopicRequest{TopicConfig: openapi.TopicConfig{MaxBatchBytes: &maxBytes}})
}

func wantErrorContaining(t *testing.T, err error, code producer.Code, phrases ...string) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Fatalf("got %v, want %s", err, code)
	}
	for _, phrase := range phrases {
		if !strings.Contains(err.Error(), phrase) {
			t.Errorf("got the error %q, want it to contain %q", err, phrase)
		}
	}
}
