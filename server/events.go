package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// @Summary		Follow the server's state
// @Description	The event stream of the status page. Each second it sends a ServerEvent with counts, commit times and sizes, starting with the last minutes. An event named status (ServerStatus) describes the state of the server, first and whenever it changes. With Last-Event-ID the stream continues where it ended; after a restart of the server it starts anew, with another instance in each event. Slow readers are disconnected.
// @Produce		text/event-stream
// @Param			history			query		int		false	"The number of past seconds to start with"	minimum(0)	maximum(300)	default(300)
// @Param			Last-Event-ID	header		string	false	"The id of the last event that you received"
// @Success		200				{object}	openapi.ServerEvent	"The events"
// @Failure	default	{object}	openapi.Problem	"malformed-request, draining"
// @Router			/events [get]
func (s *Server) events(x *exchange, r *http.Request) error {
	q := parseQuery(r.URL.RawQuery)
	history := q.integer("history", kept, 0, kept)
	if err := q.done(); err != nil {
		return err
	}
	if s.draining.Err() != nil {
		return shuttingDown()
	}
	s.sampler.start()
	w, end := s.beginStream(x, readRequest{})
	defer end()
	if r.Method == http.MethodHead {
		return nil
	}
	w.buf = append(w.buf, "retry: 1000\n\n"...) // ms until a browser reconnects
	return s.follows(r, w, s.sampler.from(r.Header["Last-Event-Id"], history))
}

// follows writes the events after event n, until the client disconnects or the server drains.
func (s *Server) follows(r *http.Request, w *recordWriter, n int64) error {
	var status []byte // the last one sent
	for {
		news := s.sampler.after(n)
		if !bytes.Equal(status, news.status) {
			status = news.status
			news.events = append(news.events, status)
		}
		for _, e := range news.events {
			if err := w.piece(e); err != nil { // a slow reader must not make the buffer grow
				return err
			}
		}
		n = news.last
		if err := w.push(); err != nil || news.ended {
			return err
		}
		w.x.release() // the stream waits for the server now, and not for its client
		select {
		case <-news.changed:
		case <-r.Context().Done():
			return nil
		}
	}
}

// from returns the number of the event that a stream starts after: the last one that the client
// received, if it is from this instance, else history events ago.
func (m *sampler) from(lastEventID []string, history int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(lastEventID) == 1 {
		number, ok := strings.CutPrefix(lastEventID[0], m.instance+"-")
		if n, is := parseInteger(number); ok && is && n <= m.last {
			return n
		}
	}
	return max(m.last-history, 0)
}

const (
	samplePeriod = time.Second
	// kept is how many events are kept for new and returning clients: five minutes.
	kept = 300
)

// sampler looks at the server once a second and makes events for the status page. All event
// streams share them, so a slow reader costs no memory.
//
// It uses a timer instead of a goroutine because a Server need not be closed.
type sampler struct {
	server   *Server
	instance string
	started  time.Time
	once     sync.Once

	mu       sync.Mutex
	last     int64             // number of the newest event, from 1
	events   [kept][]byte      // the event with number n is at n % kept
	status   []byte            // the newest status, as an event
	findings []openapi.Finding // in the newest status
	changed  chan struct{}     // closed with each event
	ended    bool              // there will be no more events

	taking sync.Mutex // guards before, and ended as well
	before figures    // of the last event
}

func newSampler(s *Server) *sampler {
	return &sampler{server: s, instance: rand.Text(), started: s.options.Now(), changed: make(chan struct{})}
}

// start starts sampling, once.
func (m *sampler) start() { m.once.Do(m.tick) }

func (m *sampler) tick() {
	if m.take() {
		time.AfterFunc(samplePeriod, m.tick)
	}
}

// take makes the next event, and reports whether there will be more: the last one says that the server
// drains.
func (m *sampler) take() (more bool) {
	m.taking.Lock()
	defer m.taking.Unlock()
	if m.ended {
		return false
	}
	more = m.server.draining.Err() == nil
	e, status := m.sample()
	data, err := json.Marshal(&e)
	now, failed := json.Marshal(&status)
	if err != nil || failed != nil {
		return more // no member of them can fail
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last++
	m.events[m.last%kept] = fmt.Appendf(nil, "id: %s-%d\ndata: %s\n\n", m.instance, m.last, data)
	m.status, m.findings = fmt.Appendf(nil, "event: status\ndata: %s\n\n", now), status.Findings
	close(m.changed)
	m.changed, m.ended = make(chan struct{}), !more
	return more
}

// news is what a stream has not sent yet.
type news struct {
	events  [][]byte
	last    int64           // number of the last event
	status  []byte          // the current status, which may not be new
	changed <-chan struct{} // closed when there is more
	ended   bool            // there will be no more
}

// after returns the events after event n, as far as they are kept.
func (m *sampler) after(n int64) news {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := news{last: m.last, status: m.status, changed: m.changed, ended: m.ended}
	for n = max(n, m.last-kept); n < m.last; {
		n++
		out.events = append(out.events, m.events[n%kept])
	}
	return out
}

// sample returns the current numbers and status of the server.
func (m *sampler) sample() (openapi.ServerEvent, openapi.ServerStatus) {
	now, f := m.server.options.Now(), m.before
	st, err := m.server.store()
	if err == nil {
		f = figuresOf(st)
		err = m.server.ready(st)
	}
	e := openapi.ServerEvent{
		Instance: m.instance, StartedAt: formatTime(m.started), At: formatTime(now),
		Totals: openapi.EventTotals{
			Appends: f.Accepted, Records: f.Records, Bytes: f.Bytes, Duplicates: f.Duplicates, Held: f.Held,
			Gaps: f.LastingGaps, Fenced: f.Fenced, Reused: f.Reused,
		},
		Commits: openapi.EventCommits{Count: f.Commits - m.before.Commits},
		Store:   openapi.EventStore{Bytes: f.StoreBytes, FreeBytes: f.FreeBytes, DiskFreeBytes: offsetOrNil(f.DiskFree)},
		Streams: m.server.streaming.Load(), Parked: f.Parked,
	}
	p99 := time.Duration(0)
	if c := &e.Commits; c.Count > 0 {
		c.MeanMicros = (f.CommitNanos - m.before.CommitNanos) / c.Count / 1000
		times := f.CommitTimes.Since(&m.before.CommitTimes)
		p99 = times.Quantile(0.99)
		c.P99Micros = p99.Microseconds()
	}
	m.before = f
	return e, diagnose(st, err, &f, p99, now)
}

// count returns the number of current findings of a level.
func (m *sampler) count(level string) (n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.findings {
		if m.findings[i].Level == level {
			n++
		}
	}
	return n
}

// Limits of each read of a stream, and so of the memory that it holds while it writes to a slow
// client.
const (
	followRecords = 1000
	followBytes   = 256 << 10
)

// stream answers with an event stream of records. read reads the next records. write writes them, and
// returns the offsets of those to wait for, or nil if there are more already. The stream ends when the
// client disconnects, the server drains, the topic is deleted, or records are trimmed before it has read
// them. The client then asks again with Last-Event-ID, and gets the problem if there is one.
func (s *Server) stream(x *exchange, r *http.Request, st store.Engine, q readRequest, read func(context.Context) error, write func(*recordWriter) ([]int64, error)) error {
	ctx, done := s.untilDrain(r.Context())
	defer done()
	if s.draining.Err() != nil {
		return shuttingDown()
	}
	if err := read(ctx); err != nil {
		return err
	}
	w, end := s.beginStream(x, q)
	defer end()
	if r.Method == http.MethodHead {
		return nil
	}
	sent := time.Now()
	for {
		offsets, err := write(w)
		if len(w.buf) > 0 {
			sent = time.Now()
		} else if time.Since(sent) >= s.options.Heartbeat {
			// Without it, the client or a proxy would take the connection for dead. The id lets a client that reconnects
			// go on here, and not after the last record with its key, which may have been long ago.
			w.buf, sent = append(w.behind.append(append(w.buf, ": still here\nid: "...)), '\n', '\n'), time.Now()
		}
		if err == nil {
			err = w.push()
		}
		if err != nil {
			return err
		}
		x.release()
		x.meter.Pace(ctx)
		if ctx.Err() != nil || offsets != nil && !waitForRecords(ctx, st, sent.Add(s.options.Heartbeat), q.partition, offsets...) {
			return nil
		}
		if err := read(ctx); err != nil {
			return s.endOfStream(err)
		}
	}
}

// beginStream sends the header of an event stream. The caller must call end.
func (s *Server) beginStream(x *exchange, q readRequest) (w *recordWriter, end func()) {
	h := x.Header()
	h["Content-Type"] = []string{mediaEventStream}
	h["Cache-Control"] = noStore
	h["X-Accel-Buffering"] = []string{"no"} // nginx would hold events back
	x.WriteHeader(http.StatusOK)
	s.streaming.Add(1)
	w = s.newRecordWriter(x, q)
	return w, func() {
		w.close()
		s.streaming.Add(-1)
	}
}

// follow streams the records of a partition, each as an event, and then the new ones as they become
// durable.
func (s *Server) follow(x *exchange, r *http.Request, st store.Engine, q readRequest) error {
	if err := resumeFrom(r, &q); err != nil {
		return err
	}
	q.limit, q.maxBytes, q.wait = followRecords, followBytes, 0
	var recs store.Records
	var from int64
	return s.stream(x, r, st, q, func(ctx context.Context) (err error) {
		recs, from, err = s.fetch(ctx, x, st, q)
		return err
	}, func(w *recordWriter) ([]int64, error) {
		if w.behind.offsets == nil {
			w.behind = newCursor(&recs.Bounds, q.partition.Number, from)
			// Without the id, a client that reconnects before the first record would start at "latest" again.
			w.buf = append(w.buf, ": from "+decimal(from)+"\nid: "...)
			w.buf = append(w.behind.append(w.buf), '\n', '\n')
		}
		next := recs.End(from)
		err := w.records(&recs, from, next)
		w.behind.offsets[0] = next
		recs.Batches = nil                             // the memory is free while the stream waits
		q.from = position{offset: next, of: &w.behind} // fails if the topic is deleted and created again
		return []int64{next}, err
	})
}

// push writes the buffer to the client and flushes the connection.
func (w *recordWriter) push() error {
	w.x.answer.waitForClient(w.x) // however little it is: the connection may be full of earlier answers
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.x.control.Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return gone(err)
	}
	w.x.answer.resume(w.x)
	w.rec = batch.Record{}        // it points into the last read
	if cap(w.buf) > largeBuffer { // nothing counts it while the stream waits
		w.buf = nil
	}
	return nil
}

// waitForRecords returns true when there may be a record at or after one of the offsets, or when the next
// heartbeat is due, and false when the stream is over.
func waitForRecords(ctx context.Context, st store.Engine, heartbeat time.Time, p store.Partition, offsets ...int64) bool {
	until, cancel := context.WithDeadline(ctx, heartbeat)
	defer cancel()
	err := st.Wait(until, p, offsets...)
	return ctx.Err() == nil && (err == nil || until.Err() != nil && isContext(err))
}

// endOfStream returns the error of a read in the middle of a stream if it belongs in the log. It
// returns nil if the client disconnected, the server drains, the topic was deleted, or trimming was
// faster.
func (s *Server) endOfStream(err error) error {
	switch codeOf(err) {
	case store.CodeUnknownTopic, store.CodeUnknownPartition, store.CodeRecordsTrimmed, store.CodeTopicDeleting,
		store.CodePositionLost, store.CodeOffsetOutOfRange, store.CodeDraining:
		return nil
	default:
		if isContext(err) {
			return nil
		}
		return err
	}
}

// resumeFrom lets Last-Event-ID override the offset: the client has seen that record.
func resumeFrom(r *http.Request, q *readRequest) error {
	v := r.Header["Last-Event-Id"]
	if len(v) == 0 || v[0] == "" {
		return nil
	}
	id := strings.TrimSpace(v[0])
	if len(v) > 1 {
		return malformed("Last-Event-ID", "is given more than once")
	}
	if n, ok := parseInteger(id); ok {
		q.from = position{offset: n + 1}
		return nil
	}
	return q.continueAt("Last-Event-ID", id)
}
