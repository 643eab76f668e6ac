package durable

import (
	"container/list"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// The protocol's sequences count requests, and the engine's count records, so the engine's producers are of no use
// here. Instead, the last record of each request has headers that say who wrote it. They are stored with the records,
// so a crash cannot part the two. Memory only has a cache of them.
const (
	recordProducer = "ds-producer" // epoch, sequence and id, separated by spaces
	recordSeq      = "ds-seq"
)

// maxWriterText limits a Producer-Id and a Stream-Seq, in bytes.
const maxWriterText = 1024

// writer is how a request numbers itself.
type writer struct {
	producer   string // "": none; epoch and seq are then 0
	epoch, seq int64
	streamSeq  string // "": none
}

func (w *writer) numbered() bool { return w.producer != "" || w.streamSeq != "" }

// parseWriter reads a request's header fields.
func parseWriter(h http.Header) (writer, error) {
	w := writer{producer: h.Get(headerProducerID), streamSeq: h.Get(headerSeq)}
	for _, name := range []string{headerProducerID, headerSeq} {
		if text := h.Get(name); len(text) > maxWriterText || !utf8.ValidString(text) || len(h[name]) > 1 {
			return w, problem.Malformed(name, fmt.Sprintf("must be one text of at most %d bytes of UTF-8", maxWriterText))
		}
	}
	if h[headerProducerID] == nil && h[headerProducerEpoch] == nil && h[headerProducerSeq] == nil {
		return w, nil
	}
	if w.producer == "" {
		return w, problem.Malformed(headerProducerID, "is missing; it goes with "+headerProducerEpoch+" and "+headerProducerSeq)
	}
	const rule = "must be one integer from 0 to 9007199254740991"
	var ok bool
	if w.epoch, ok = parseNumber(strings.Join(h[headerProducerEpoch], ",")); !ok {
		return w, problem.Malformed(headerProducerEpoch, rule)
	}
	if w.seq, ok = parseNumber(strings.Join(h[headerProducerSeq], ",")); !ok {
		return w, problem.Malformed(headerProducerSeq, rule)
	}
	return w, nil
}

// headers returns the headers for the request's last record.
func (w *writer) headers() (all []batch.Header) {
	if w.producer != "" {
		all = append(all, batch.Header{Name: recordProducer, Value: fmt.Sprintf("%d %d %s", w.epoch, w.seq, w.producer)})
	}
	if w.streamSeq != "" {
		all = append(all, batch.Header{Name: recordSeq, Value: w.streamSeq})
	}
	return all
}

// writerOf is the reverse of headers. It ignores malformed ones, which the server's own routes let anybody store.
func writerOf(headers []batch.Header) (w writer) {
	for _, h := range headers {
		switch h.Name {
		case recordSeq:
			w.streamSeq = h.Value
		case recordProducer:
			if parts := strings.SplitN(h.Value, " ", 3); len(parts) == 3 {
				epoch, isEpoch := parseNumber(parts[0])
				if seq, isSeq := parseNumber(parts[1]); isEpoch && isSeq {
					w.producer, w.epoch, w.seq = parts[2], epoch, seq
				}
			}
		}
	}
	return w
}

// lastWrite is the last request of a producer that a stream has.
type lastWrite struct {
	known      bool // false: it has none
	epoch, seq int64
}

// history is what a write is checked against.
type history struct {
	lastWrite
	streamSeq string // the last one
}

// writers is what the records of a stream say about their writers.
type writers struct {
	topicID   string
	next      int64 // the offset up to which the records have been read
	streamSeq string
	producers map[string]*lastWrite
	bytes     int // of memory for producers, roughly
	// partial says that producers had no room for some of them. A producer that it lacks may then still have written.
	partial bool
}

// entryBytes is about how much memory an entry of a map or list takes, besides its texts.
const entryBytes = 128

func (ws *writers) size() int { return 4*entryBytes + len(ws.streamSeq) + ws.bytes }

// watch makes note keep a producer's last write.
func (ws *writers) watch(producer string) *lastWrite {
	last := &lastWrite{}
	ws.producers[strings.Clone(producer)] = last
	ws.bytes += entryBytes + len(producer)
	return last
}

// note takes a stored write into account. It adds a new producer only while ws is smaller than room.
func (ws *writers) note(w *writer, room int) {
	if w.streamSeq != "" {
		ws.streamSeq = strings.Clone(w.streamSeq)
	}
	if w.producer == "" {
		return
	}
	last := ws.producers[w.producer]
	if last == nil && ws.size() < room {
		last = ws.watch(w.producer)
	}
	if last == nil {
		ws.partial = true
		return
	}
	*last = lastWrite{known: true, epoch: w.epoch, seq: w.seq}
}

// historyOf reads a stream up to its end, which it moves if necessary, and returns what a write of the producer is
// checked against. The stream's lock must be held exclusively.
func (c *call) historyOf(ctx context.Context, s *stream, producer string) (history, error) {
	ws := c.writers.take(s.topic.ID)
	defer c.writers.put(ws)
	last := ws.producers[producer]
	if last == nil {
		last = ws.watch(producer)
		if ws.partial && producer != "" {
			ws.next = 0
		}
	}
	for ws.next = max(ws.next, s.bounds.Earliest); ws.next < s.bounds.HighWatermark; {
		read := store.Read{Partition: s.partition(), Offset: ws.next, MaxRecords: store.MaxReadRecords, MaxBytes: request.SmallRead}
		recs, err := c.x.ReadRecords(ctx, c.engine, read, false)
		if store.CodeOf(err) == store.CodeRecordsTrimmed { // a moment ago
			err = c.refresh(ctx, s)
			ws.next = s.bounds.Earliest
		} else if err == nil {
			err = c.noteAll(ws, s, &recs)
		}
		if err != nil {
			return history{}, err
		}
	}
	return history{*last, ws.streamSeq}, nil
}

// noteAll takes the records of a read into account.
func (c *call) noteAll(ws *writers, s *stream, recs *store.Records) error {
	if recs.Bounds.TopicID != s.topic.ID {
		return c.missing()
	}
	end := recs.End(ws.next)
	err := eachRecord(recs, ws.next, end, func(rec *batch.Record) {
		w := writerOf(rec.Headers)
		ws.note(&w, c.writers.limit/2)
	})
	if err == nil {
		ws.next = end
		s.bounds = recs.Bounds
	}
	return err
}

// stored takes a write into account that was stored from an offset to the end of s, which saves reading it.
func (c *call) stored(s *stream, from int64, w *writer) {
	if ws := c.writers.take(s.topic.ID); ws.next == from && !s.bounds.Closed { // a closed stream gets few more writes
		ws.note(w, c.writers.limit/2)
		ws.next = s.bounds.HighWatermark
		c.writers.put(ws)
	}
}

// writerCache keeps the writers of the streams that were written last. It may forget any of them at any time.
type writerCache struct {
	limit int // bytes

	mu      sync.Mutex
	bytes   int
	byTopic map[string]*list.Element
	byUse   list.List // of *writers, the oldest first
}

// take removes the writers of a topic from the cache and returns them. If it lacks them, nothing has been read yet.
func (c *writerCache) take(topicID string) *writers {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byTopic[topicID]; e != nil {
		return c.remove(e)
	}
	return &writers{topicID: topicID, producers: map[string]*lastWrite{}}
}

// put gives back what take has returned.
func (c *writerCache) put(ws *writers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byTopic == nil {
		c.byTopic = map[string]*list.Element{}
	}
	c.byTopic[ws.topicID] = c.byUse.PushBack(ws)
	for c.bytes += ws.size(); c.bytes > c.limit; {
		c.remove(c.byUse.Front())
	}
}

func (c *writerCache) remove(e *list.Element) *writers {
	ws := c.byUse.Remove(e).(*writers) //nolint:errcheck,forcetypeassert // nothing else is put there
	delete(c.byTopic, ws.topicID)
	c.bytes -= ws.size()
	return ws
}
