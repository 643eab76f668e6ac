package consumer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/producer"
)

const (
	// pageTime is how long the records of a page may be given to a handler. After that they are read again, so that a
	// record that was erased while it waited is not handled.
	pageTime = time.Second
	// recentBytes limits the memory of a held partition's pages.
	recentBytes = 4 << 20
	// emptyPause is the least time between reads that get no further, as when the server is draining.
	emptyPause = 200 * time.Millisecond
)

// page says what a partition had from one offset up to another. A record that it lacks was erased or trimmed.
type page struct {
	from, next int64
	records    []producer.Stored
	arrived    time.Time
	cursor     string // at next; "" if the answer had none
	trimmed    bool   // all of it
	end        int64  // of the partition; 0 if the answer did not say
	closed     bool   // the topic ends at next
}

// since returns the page's records from an offset on.
func (p *page) since(offset int64) []producer.Stored {
	i, _ := slices.BinarySearchFunc(p.records, offset, func(r producer.Stored, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return p.records[i:]
}

// size estimates the page's memory.
func (p *page) size() (n int) {
	const perRecord = 300
	for i := range p.records {
		n += perRecord + sizeOf(&p.records[i].Record)
	}
	return n
}

func sizeOf(r *producer.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	return n
}

// recentPages are the only place where a record that waits has its content.
type recentPages struct {
	list  []*page // the oldest comes first
	sizes []int
	bytes int
}

func (ps *recentPages) add(p *page) {
	size := p.size()
	ps.list, ps.sizes, ps.bytes = append(ps.list, p), append(ps.sizes, size), ps.bytes+size
}

// expire drops the pages that are too old, or too many. The newest may have any size.
func (ps *recentPages) expire(now time.Time) {
	for len(ps.list) > 1 && ps.bytes > recentBytes || len(ps.list) > 0 && now.Sub(ps.list[0].arrived) > pageTime {
		ps.bytes -= ps.sizes[0]
		ps.list, ps.sizes = slices.Delete(ps.list, 0, 1), slices.Delete(ps.sizes, 0, 1)
	}
}

// covering returns the newest page that knows about an offset, or nil.
func (ps *recentPages) covering(offset int64) *page {
	for _, p := range slices.Backward(ps.list) {
		if p.from <= offset && offset < p.next {
			return p
		}
	}
	return nil
}

// read begins a read under a lease, with the limits and the wait of q. It calls receive as a change of the worker, unless the
// lease has ended by then, or the read has failed, which ends the lease or the worker.
func (w *worker) read(l *lease, from int64, q producer.Read, receive func(*page)) {
	q.Offset, q.Within, q.Exact, q.UntilClosed = strconv.FormatInt(from, 10), l.cursor, w.Exact, true
	w.spawn(func() func() {
		began := time.Now()
		p := &page{}
		err := w.Retry(l.reading, func() (err error) {
			p, err = w.readPage(l, from, q)
			return err
		})
		if err == nil && q.Wait > 0 && p.next <= from && !p.closed {
			sleep(l.reading, emptyPause-time.Since(began))
		}
		return func() {
			switch {
			case l.reading.Err() != nil:
			case replaced(err):
				w.lose(l, err)
			case err != nil:
				w.fail(&w.err, fmt.Errorf("partition %d: %w", l.partition, err))
			case p.next > l.readTo && q.Within != l.cursor:
				w.read(l, from, q, receive) // another read has got further meanwhile, and the server may have lost its records since
			default:
				if p.next > l.readTo && p.cursor != "" && l.cursor != "" {
					l.cursor, l.readTo = p.cursor, p.next
				}
				if len(p.records) > 0 {
					w.lastWork = p.arrived
				}
				receive(p)
			}
		}
	})
}

func (w *worker) readPage(l *lease, from int64, q producer.Read) (*page, error) {
	list, err := w.client.Records(l.reading, w.Topic, l.partition, q)
	if e, ok := errors.AsType[*producer.Error](err); ok && e.Code == producer.CodeRecordsTrimmed && e.Problem.EarliestOffset != nil {
		return &page{from: from, next: *e.Problem.EarliestOffset, trimmed: true, arrived: time.Now()}, nil
	}
	p := &page{
		from: from, next: list.NextOffset, records: make([]producer.Stored, len(list.Records)),
		arrived: time.Now(), end: list.HighWatermark, closed: list.Closed, cursor: list.Cursor,
	}
	for i := 0; i < len(list.Records) && err == nil; i++ {
		p.records[i], err = producer.ParseRecord(w.Topic, l.partition, new(list.Records[i])) // a copy, which a handler may keep
	}
	return p, err
}

// copied returns records that a handler may change.
func copied(records []producer.Stored) []producer.Stored {
	out := slices.Clone(records)
	for i := range out {
		r := &out[i]
		r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), slices.Clone(r.Headers)
	}
	return out
}
