package producer

import (
	"context"
	"fmt"

	"github.com/oncelog/oncelog/store/batch"
)

// Send hands over a record and returns a future for its outcome. Key, value and headers may be
// changed when it has returned.
//
// Records of one partition are stored in the order of their Sends. Send blocks while the buffer is
// full or the topic not yet known. ctx only limits that wait: a record that has been taken is not
// taken back when ctx ends, because its sequence could never be used for another. After a producer's
// first new stream, a record without a key does not wait for a topic under a stream prefix.
func (p *Producer) Send(ctx context.Context, r Record) Future {
	f, err := p.send(ctx, &r, nil)
	if err != nil {
		d := &delivery{done: make(chan struct{}), parts: []part{{count: 1, result: result{err: err}}}}
		close(d.done)
		return Future{delivery: d}
	}
	return f
}

// SendFunc is Send with a callback instead of a future. done is called once, mostly from a
// goroutine of the producer, in the order of the outcomes in a partition. It must not wait for
// another record, for room, or for Flush or Close.
func (p *Producer) SendFunc(ctx context.Context, r Record, done func(Ack, error)) {
	if _, err := p.send(ctx, &r, done); err != nil {
		done(Ack{}, err)
	}
}

// send fails only for records that were not taken.
func (p *Producer) send(ctx context.Context, r *Record, done func(Ack, error)) (f Future, err *Error) {
	defer func() {
		if err == nil {
			return
		}
		p.noteFailure(r.Topic, err)
		if p.cfg.name != "" {
			err = p.missing(r.Topic, err)
		}
	}()
	rec, err := r.encode()
	if err != nil {
		return Future{}, err
	}
	at, err := p.place(ctx, r, rec.PayloadBytes())
	if err != nil {
		return Future{}, err
	}
	size := held(1, rec.PayloadBytes())
	if err := p.reserve(ctx, size); err != nil {
		return Future{}, err
	}
	if f, err = p.enqueue(ctx, at, &rec, done); err != nil {
		p.room.Release(size)
	}
	return f, err
}

// enqueue adds a record to the sender of its partition.
func (p *Producer) enqueue(ctx context.Context, at place, r *batch.Record, done func(Ack, error)) (Future, *Error) {
	for {
		w, err := p.partition(at)
		if err != nil {
			return Future{}, err
		}
		if w == nil {
			if _, err := p.lookUp(ctx, at.topic); err != nil {
				return Future{}, err
			}
		} else if f, err := w.add(r, done); err != nil || f.delivery != nil {
			return f, err
		}
	}
}

// missing ends a producer that reads a source if one of its records was not taken: later ones would get the
// sequence of that one.
func (p *Producer) missing(topic string, err *Error) *Error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, counted := p.sources[topic]; !counted {
		return err
	}
	final := *err
	final.Retryable = false
	p.ended.CompareAndSwap(nil, &final)
	return &final
}

// reserve waits for room in the buffer.
func (p *Producer) reserve(ctx context.Context, size int64) *Error {
	if p.room.TryAcquire(size) {
		return nil
	}
	if size > int64(p.cfg.bufferBytes) {
		return tooLarge("the record needs %d bytes, the buffer has %d; raise WithBufferBytes", size, p.cfg.bufferBytes)
	}
	limited, cancel := context.WithTimeout(ctx, p.cfg.maxBlock)
	defer cancel()
	if p.room.Acquire(limited, size) == nil {
		return nil
	}
	return p.blocked(ctx, fmt.Sprintf("the buffer has been full for %v", p.cfg.maxBlock), nil)
}

// partition returns the sender of a partition, and starts it for the first record. It returns nil if the topic
// has to be looked up first: a new sender begins at sequence 0, so in a topic that this producer has closed and
// forgotten, the server could take its first record for a retry, and confirm it without storing it. The
// sender of a new stream waits for that look-up itself.
func (p *Producer) partition(at place) (*partition, *Error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.partitions[at]
	if w == nil {
		if err := p.refusing(); err != nil {
			return nil, err
		}
		t := p.topics[at.topic]
		unchecked := p.hasClosed && (t == nil || t.partitions == 0)
		if unchecked && !p.isNewStream(at.topic) {
			return nil, nil
		}
		w = newPartition(p, at)
		w.unchecked = unchecked
		p.partitions[at] = w
		p.running.Go(w.run)
	}
	return w, nil
}
