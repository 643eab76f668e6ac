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
	maxWritersPerStep = 2048
	maxBytesPerStep   = 64 << 20
	// maxConcurrentWriterScans is how many steps may run at once. Each holds a batch in memory.
	maxConcurrentWriterScans = 2
)

// errWriterScanNeeded is how the committer says that it cannot remove records yet, because their headers are still needed.
var errWriterScanNeeded = errors.New("the writers of the stream have not been read")

// needsWriterScan reports whether a partition is that of a Durable Stream whose state still needs some of the records below
// an offset. The caller holds mu or is the committer.
func (p *partition) needsWriterScan(before int64) bool {
	stream := p.streamRow()
	return !stream.complete && stream.readTo < before && store.IsDurable(p.topic.name, len(p.topic.partitions))
}

// retryAfterWriterScan calls remove, which removes records of a topic. If that fails with errWritersUnread, it reads the
// writers and calls remove again.
func (s *Store) retryAfterWriterScan(ctx context.Context, topic string, remove func() error) error {
	for {
		if err := remove(); !errors.Is(err, errWriterScanNeeded) {
			return err
		}
		if err := s.scanStreamWriters(ctx, topic, forRemoval); err != nil {
			return err
		}
	}
}

// writerScanPurpose says why readWriters is called.
type writerScanPurpose int

const (
	// forWrite completes the state. It fails if records are damaged, because a numbered write might then be stored twice.
	forWrite writerScanPurpose = iota
	// forRemoval leaves the state open. It skips damaged records, because trimming is how an operator gets rid of them.
	forRemoval
)

// scanStreamWriters adds the records that a Durable Stream has now to its state, unless that is complete.
func (s *Store) scanStreamWriters(ctx context.Context, topic string, purpose writerScanPurpose) error {
	first, _, err := s.findStream(topic)
	for err == nil {
		step := writerScanStep{topic: topic, end: first.next, purpose: purpose, writers: map[writerKey][]byte{}}
		if step.partition, step.stream, err = s.findStream(topic); err != nil || step.isDone() || step.partition.uid != first.uid {
			break
		}
		if err = s.writerScanSem.Acquire(ctx, 1); err == nil {
			err = step.run(ctx, s)
			s.writerScanSem.Release(1)
		}
	}
	return err
}

// writerScanStep is one step of readWriters.
type writerScanStep struct {
	topic     string
	partition streamPartition
	end       int64 // the offset up to which all steps together read
	purpose   writerScanPurpose

	stream  streamRow            // as the step will leave it, but for the revision
	writers map[writerKey][]byte // the rows of the producers that it has found
}

// isDone reports whether earlier steps have left nothing to do.
func (w *writerScanStep) isDone() bool {
	return w.stream.complete || w.purpose == forRemoval && w.stream.readTo >= w.end
}

func (w *writerScanStep) run(ctx context.Context, s *Store) error {
	w.stream.readTo = max(w.stream.readTo, w.partition.earliest)
	err := w.scanRecords(ctx, s)
	if err == nil {
		err = w.countNewProducers(s)
	}
	if _, now, errLook := s.findStream(w.topic); errLook == nil && now.revision != w.stream.revision {
		return nil // another caller has taken this step, and may have trimmed what this one was reading
	}
	if err != nil {
		return err
	}
	w.stream.complete = w.purpose == forWrite && w.stream.readTo >= w.end
	return s.submitExclusive(ctx, func(g *commitGroup) error {
		p := s.partitions[w.partition.uid]
		if p == nil || p.streamRow().revision != w.stream.revision {
			return nil
		}
		for key, value := range w.writers {
			g.putRawRow(row.InWriters, key[:], value)
		}
		g.putStream(p, &w.stream)
		return nil
	})
}

func (w *writerScanStep) isFull() bool {
	return len(w.writers) >= maxWritersPerStep || w.stream.readTo >= w.end
}

// scanRecords notes the writers of the next records.
func (w *writerScanStep) scanRecords(ctx context.Context, s *Store) error {
	r := store.Read{Partition: store.Partition{Topic: w.topic}, MaxRecords: store.MaxReadRecords, MaxBytes: 1 << 20}
	for bytes := 0; bytes < maxBytesPerStep && !w.isFull() && ctx.Err() == nil; {
		r.Offset = w.stream.readTo
		page, err := s.Read(ctx, r)
		if store.CodeOf(err) == store.CodeRecordsDamaged && w.purpose == forRemoval {
			w.skipCorruptBatch(ctx, s, err)
			continue
		}
		if err == nil && page.Bounds.TopicID != w.partition.topicID {
			err = store.UnknownTopic(w.topic)
		}
		for i := 0; err == nil && i < len(page.Batches); i++ {
			err = w.scanBatch(&page.Batches[i])
		}
		if err != nil {
			return err
		}
		if !w.isFull() {
			w.stream.readTo = page.End(r.Offset)
		}
		bytes, r.Buffer = bytes+len(page.Buffer), page.Buffer
	}
	return ctx.Err()
}

// scanBatch notes the writers of a batch's records, until the step is full.
func (w *writerScanStep) scanBatch(b *store.StoredBatch) error {
	var reader batch.Reader
	var rec batch.Record
	err := reader.ResetVerified(b.Bytes)
	for offset := b.BaseOffset; err == nil && offset <= b.LastOffset && !w.isFull(); offset++ {
		if _, err = reader.Next(&rec); err != nil || offset < w.stream.readTo {
			continue
		}
		write := store.WriteOf(rec.Headers)
		if write.StreamSeq != "" {
			w.stream.streamSeq = strings.Clone(write.StreamSeq)
		}
		if write.Producer != "" {
			w.writers[newWriterKey(w.partition.uid, write.Producer)] = encodeWriter(&write)
		}
		w.stream.readTo = offset + 1
	}
	return err
}

// skipCorruptBatch goes past a damaged batch. If it cannot tell where that ends, it gives up on the rest of the stream.
func (w *writerScanStep) skipCorruptBatch(ctx context.Context, s *Store, cause error) {
	s.log.WarnContext(ctx, "a Durable Stream may not know the last writes of its producers, because some of its records are damaged", slog.Any("error", cause))
	headers, err := s.Headers(ctx, store.Partition{Topic: w.topic}, w.stream.readTo, 1)
	if w.stream.readTo = w.end; err == nil && len(headers) == 1 {
		w.stream.readTo = headers[0].LastOffset + 1
	}
}

// countNewProducers counts the producers that no earlier step has found.
func (w *writerScanStep) countNewProducers(s *Store) error {
	for key := range w.writers {
		value, err := s.findWriter(key)
		if err != nil && !errors.Is(err, row.ErrDamaged) { // the step replaces a damaged row
			return wrapWriterReadError(w.topic, err)
		}
		if value == nil && err == nil {
			w.stream.producers++
		}
	}
	return nil
}
