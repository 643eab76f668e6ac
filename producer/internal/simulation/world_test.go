package simulation

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The topics, besides one for the dead letters of each consumer.
const (
	inputTopic  = "in"
	resultTopic = "out"
)

// world is everything that takes part in one run. One goroutine runs its steps, and the server is up between them.
type world struct {
	settings
	*report
	t *testing.T

	ctx        context.Context // ends with the run
	cancel     context.CancelFunc
	background sync.WaitGroup

	faults   *faults
	dir      string // the server's data
	server   atomic.Pointer[serverProcess]
	operator *producer.Client
	outbox   chan outgoing
	importer *importer
	push     *reader
	readers  []*reader      // including the push
	programs []*program     // of all workers
	stopping sync.WaitGroup // the programs that have been told to stop

	combinedRequests *atomic.Int64 // If it is not nil, producers are forced to use POST /appends.

	readLoops         []*readLoop
	logBeforeRollback [][]*record // It is nil unless the server has been rolled back.

	// mu guards the remaining fields, and what other goroutines change in records and readers. No goroutine may wait
	// while holding it, because the clock of a bubble stands still while a goroutine waits for a mutex.
	mu        sync.Mutex
	records   []*record     // by id, which is the order of their sends
	log       [][]*record   // by partition and offset, including what was trimmed or erased; see readLog
	events    int           // numbers the starts and ends of calls, many of which have the same time
	stuckFor  time.Duration // how long a call with a stuck record takes to fail; 0: it succeeds
	forgotten []bool        // by partition: the server has lost track of the producer, in a rollback or with its tombstone
}

func newWorld(t *testing.T, r *report, rng random, options ...func(*world)) *world {
	w := &world{settings: chooseSettings(rng), report: r, t: t, dir: t.TempDir(), faults: newFaults(rng.fork())}
	for _, change := range options {
		change(w)
	}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	w.log, w.forgotten = make([][]*record, w.Partitions), make([]bool, w.Partitions)

	w.stepf("%+v", w.settings)
	for _, name := range []string{pushName, serialName, poolName, transformName} {
		w.addReader(name, rng.fork())
	}
	w.push = w.readers[0]
	return w
}

// open starts the server and its clients.
func (w *world) open(rng random) {
	w.startServer()
	var err error
	w.operator, err = producer.NewClient(serverURL, producer.WithTransport(operatorTransport{w}))
	w.must(err)

	input := openapi.CreateTopicRequest{Name: inputTopic, Partitions: &w.Partitions}
	input.ProducerExpiryMs = new(w.ProducerExpiry.Milliseconds())
	results := openapi.CreateTopicRequest{Name: resultTopic}
	if !w.ProxyLimit {
		input.MaxBatchBytes, results.MaxBatchBytes = new(int64(sizeLimit)), new(int64(sizeLimit))
	}
	imported := input
	imported.Name = importTopic
	topics := []openapi.CreateTopicRequest{input, results, imported}
	for _, r := range w.readers {
		topics = append(topics, openapi.CreateTopicRequest{Name: r.deadLetterTopic()})
	}

	for _, topic := range topics {
		_, err := w.operator.CreateTopic(w.ctx, topic)
		w.must(err)
	}

	w.createPush()
	w.startImporter(rng.fork())
	w.startSender(rng)
	w.startPrograms()
}

// close ends all goroutines, also after a failure.
func (w *world) close() {
	w.faults.end()
	w.stopPrograms()
	w.cancel()
	w.killServer()
	w.background.Wait()
	time.Sleep(time.Hour) // synctest reports a goroutine that still sleeps as a leak
}

// must ends the run on an error. It is for calls into which no faults are injected.
func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// await waits until missing returns "". If that takes longer than the limit, the run ends with what is missing.
func (w *world) await(limit time.Duration, circumstances string, missing func() string) {
	began := time.Now()
	for what := missing(); what != ""; what = missing() {
		if time.Since(began) >= limit {
			w.failf("after %v %s, %s", limit, circumstances, what)
			w.t.FailNow()
		}
		time.Sleep(2 * time.Second)
	}
}

// sleep waits for d, and fails if ctx ends first.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endsWithin reports whether a channel is closed in time.
func endsWithin(limit time.Duration, ended <-chan struct{}) bool {
	select {
	case <-ended:
		return true
	case <-time.After(limit):
		return false
	}
}
