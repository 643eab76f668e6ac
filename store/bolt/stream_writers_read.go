package bolt

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A Durable Stream that release 0.4 has written, or that is a copy, has its writers only in the headers of its records.
// This file builds the stream's state from them. That must happen before the stream loses a record: otherwise a producer
// whose records are gone would be refused its next write, and its retry would bring an erased record back.
//
// Only a numbered write completes the state. A removal reads the records so far and leaves it open, because the next run
// of a copy may bring more of them. If their producers were missed, a retry would be stored a second time.
//
// The stream is read in steps, each of which ends with a group. So memory does not depend on the size of the stream, and
// if the caller gives up or the server is killed, the next caller goes on from there.

const (
	// A step ends when it has found this many producers, whose rows fit into the journal's spare room, or has read this
	// many bytes.
	stepWriters = 2048
	stepBytes   = 64 << 20
	// mostReadingWriters is how many steps may run at once. Each holds a batch in memory.
	mostReadingWriters = 2
)

// errWritersUnread is how the committer says that it cannot remove records yet, because their headers are still needed.
var errWritersUnread = errors.New("the writers of the stream have not been read")

// writersUnread reports whether a partition is that of a Durable Stream whose state still needs some of the records below
// an offset. The caller holds mu or is the committer.
func (p *partition) writersUnread(before int64) bool {
	stream := p.streamRow()
	return !stream.complete && stream.readTo < before && store.IsDurable(p.topic.name, len(p.topic.partitions))
}

// afterReadingWriters calls remove, which removes records of a topic. If that fails with errWritersUnread, it reads the
// writers and calls remove again.
func (s *Store) afterReadingWriters(ctx context.Context, topic string, remove func() error) error {
	for {
		if err := remove(); !errors.Is(err, errWritersUnread) {
			return err
		}
		if err := s.readWriters(ctx, topic, forRemoval); err != nil {
			return err
		}
	}
}

// readPurpose says why readWriters is called.
type readPurpose int

const (
	// forWrite completes the state. It fails if records are damaged, because a numbered write might then be stored twice.
	forWrite readPurpose = iota
	// forRemoval leaves the state open. It skips damaged records, because trimming is how an operator gets rid of them.
	forRemoval
)

// readWriters adds the records that a Durable Stream has now to its state, unless that is complete.
func (s *Store) readWriters(ctx context.Context, topic string, purpose readPurpose) error {
	first, _, err := s.lookStream(topic)
	for err == nil {
		step := writersStep{topic: topic, end: first.next, purpose: purpose, last: map[writerKey][]byte{}}
		if step.of, step.stream, err = s.lookStream(topic); err != nil || step.done() || step.of.uid != first.uid {
			break
		}
		if err = s.readingWriters.Acquire(ctx, 1); err == nil {
			err = step.run(ctx, s)
			s.readingWriters.Release(1)
		}
	}
	return err
}

// writersStep is one step of readWriters.
type writersStep struct {
	topic   string
	of      streamPartition
	end     int64 // the offset up to which all steps together read
	purpose readPurpose

	stream streamRow            // as the step will leave it, but for the revision
	last   map[writerKey][]byte // the rows of the producers that it has found
}

// done reports whether earlier steps have left nothing to do.
func (w *writersStep) done() bool {
	return w.stream.complete || w.purpose == forRemoval && w.stream.readTo >= w.end
}

func (w *writersStep) run(ctx context.Context, s *Store) error {
	w.stream.readTo = max(w.stream.readTo, w.of.earliest)
	err := w.read(ctx, s)
	if err == nil {
		err = w.countNew(s)
	}
	if _, now, errLook := s.lookStream(w.topic); errLook == nil && now.revision != w.stream.revision {
		return nil // another caller has taken this step, and may have trimmed what this one was reading
	}
	if err != nil {
		return err
	}
	w.stream.complete = w.purpose == forWrite && w.stream.readTo >= w.end
	return s.control(ctx, func(g *group) error {
		p := s.partitions[w.of.uid]
		if p == nil || p.streamRow().revision != w.stream.revision {
			return nil
		}
		for key, value := range w.last {
			g.putBytes(row.InWriters, key[:], value)
		}
		g.putStream(p, &w.stream)
		return nil
	})
}

func (w *writersStep) full() bool { return len(w.last) >= stepWriters || w.stream.readTo >= w.end }

// read notes the writers of the next records.
func (w *writersStep) read(ctx context.Context, s *Store) error {
	r := store.Read{Partition: store.Partition{Topic: w.topic}, MaxRecords: store.MaxReadRecords, MaxBytes: 1 << 20}
	for bytes := 0; bytes < stepBytes && !w.full() && ctx.Err() == nil; {
		r.Offset = w.stream.readTo
		page, err := s.Read(ctx, r)
		if store.CodeOf(err) == store.CodeRecordsDamaged && w.purpose == forRemoval {
			w.skip(ctx, s, err)
			continue
		}
		if err == nil && page.Bounds.TopicID != w.of.topicID {
			err = store.UnknownTopic(w.topic)
		}
		for i := 0; err == nil && i < len(page.Batches); i++ {
			err = w.note(&page.Batches[i])
		}
		if err != nil {
			return err
		}
		if !w.full() {
			w.stream.readTo = page.End(r.Offset)
		}
		bytes, r.Buffer = bytes+len(page.Buffer), page.Buffer
	}
	return ctx.Err()
}

// note notes the writers of a batch's records, until the step is full.
func (w *writersStep) note(b *store.StoredBatch) error {
	var reader batch.Reader
	var rec batch.Record
	err := reader.ResetVerified(b.Bytes)
	for offset := b.BaseOffset; err == nil && offset <= b.LastOffset && !w.full(); offset++ {
		if _, err = reader.Next(&rec); err != nil || offset < w.stream.readTo {
			continue
		}
		write := store.WriteOf(rec.Headers)
		if write.StreamSeq != "" {
			w.stream.streamSeq = strings.Clone(write.StreamSeq)
		}
		if write.Producer != "" {
			w.last[newWriterKey(w.of.uid, write.Producer)] = encodeWriter(&write)
		}
		w.stream.readTo = offset + 1
	}
	return err
}

// skip goes past a damaged batch. If it cannot tell where that ends, it gives up on the rest of the stream.
func (w *writersStep) skip(ctx context.Context, s *Store, cause error) {
	s.log.WarnContext(ctx, "a Durable Stream may not know the last writes of its producers, because some of its records are damaged", slog.Any("error", cause))
	headers, err := s.Headers(ctx, store.Partition{Topic: w.topic}, w.stream.readTo, 1)
	if w.stream.readTo = w.end; err == nil && len(headers) == 1 {
		w.stream.readTo = headers[0].LastOffset + 1
	}
}

// countNew counts the producers that no earlier step has found.
func (w *writersStep) countNew(s *Store) error {
	for key := range w.last {
		value, err := s.findWriter(key)
		if err != nil && !errors.Is(err, row.ErrDamaged) { // the step replaces a damaged row
			return writersError(w.topic, err)
		}
		if value == nil && err == nil {
			w.stream.producers++
		}
	}
	return nil
}
