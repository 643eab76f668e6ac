package producer

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// This file lets a named producer resume its input after a restart. A named producer's sequence numbers continue
// across runs, so a record's sequence number is also its position among the input's records for that partition:
//
//	0                lastBatchSeq         serverNextSeq
//	├── not checked ──┼── the last batch ──┼── new records ──►
//
// The producer repeats the last stored batch, so that the server can compare it with the original, and sends new
// records only once the two match. With WithResume, the producer skips the stored records. With Next, the program
// skips those before the last batch.

// WithResume lets a program continue after a crash by sending its whole input again. In each partition, the
// producer skips the records that earlier runs have stored, and sends the rest. It requires [WithName], and each
// input needs its own name.
//
// Every run must send the same records in the same order, and may add more at the end. Each record must also go to
// the same partition, so records with neither a key nor a Partition go to partition 0. Do not add partitions to the
// topic between runs, unless [Record.Partition] or [WithPartitioner] keeps the records where they were: a new
// partition has nothing to skip, and would store its records a second time.
//
// A skipped record is acknowledged at once, as a duplicate with the offset -1. The producer keeps only each
// partition's last stored batch in memory, in addition to its buffer. Before it sends new records to a partition,
// it has the server compare that batch. If it differs, the producer stops with [CodeSequenceReused]. A change
// before the last batch is not detected, unless it shifts the later records, and the changed record is not stored.
//
// Always check the error of [Producer.Close], because only a nil result means that the whole input is stored. Close
// fails if any record has failed or was rejected by Send, after which the producer accepts no more. It fails with
// [CodeSequenceOverlap] if the input ended before the last stored record of any partition.
func WithResume() Option { return optionFunc(func(c *config) { c.resume = true }) }

// Next returns how many records of its input a restarted program must skip. It is for programs that can seek in an
// append-only input, such as a file, and send its records in order to one partition. It requires [WithName].
// [WithResume] is easier to use, and makes the first call of Next return 0, because the producer then does the
// skipping.
//
// Call Next before the first Send to the partition. From then on, records for the topic that have no Partition
// go to this partition, and if Send rejects one of the topic's records, the producer accepts no more. Later
// calls also count the records that this Producer has accepted.
//
// The first records after the skipped ones repeat the last batch that was stored under the name. The server
// compares them with that batch, and does not store them again. If they differ, the input has changed: the
// producer stops with [CodeSequenceReused] or [CodeSequenceOverlap], and stores nothing. Therefore, send all of
// those records, with their original timestamps, before you wait for one of them or call [Producer.Flush]. If the
// batch is still incomplete after three seconds, the producer logs a warning.
//
// If a named producer uses neither Next nor WithResume, all of its records are appended as new ones.
func (p *Producer) Next(topic string, partition int) int64 {
	at := topicPartition{topic, partition}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pinnedPartitions[topic] = partition
	if p.cfg.resume {
		return p.acceptedRecords(at)
	}
	resume, ok := p.resumePoints[at]
	if ok && p.senders[at] == nil {
		resume.firstSeq = resume.lastBatchSeq
		p.resumePoints[at] = resume
	}
	return resume.firstSeq + p.acceptedRecords(at)
}

// partitionResumePoint holds the sequence numbers at which a producer with a persistent name ([WithName])
// resumes in one partition after a restart.
type partitionResumePoint struct {
	firstSeq      int64 // sequence number of the first record sent to the server after the restart
	serverNextSeq int64 // the server has stored all sequence numbers below this one
	lastBatchSeq  int64 // base sequence of the last batch that the server remembers
}

// acceptedRecords returns how many records the producer has accepted for a partition, including skipped ones. The
// caller must hold p.mu.
func (p *Producer) acceptedRecords(at topicPartition) int64 {
	sender := p.senders[at]
	if sender == nil {
		return 0
	}
	sender.mu.Lock()
	defer sender.mu.Unlock()
	return sender.acceptedRecords
}

// A recordSkipper implements [WithResume] for one partition. It counts off the records that earlier runs have
// stored, and rebuilds the last stored batch from them. The mutex of its [partitionSender] guards it.
//
// That batch stays out of the sender's queue until it is complete, so neither Flush nor the delivery timeout
// affects it while a slow input is still filling it. It takes no buffer space either, or the incomplete batches of
// many partitions could fill the buffer, and block the very records that would complete them.
type recordSkipper struct {
	remaining      int64 // number of stored records that the input has not reached yet
	lastBatchCount int64
	lastBatch      *batch.Builder
	duplicate      Future // the outcome that all skipped records share
}

// newRecordSkipper returns nil if the partition has no records to skip.
func newRecordSkipper(at topicPartition, resume partitionResumePoint) *recordSkipper {
	if resume.serverNextSeq == 0 {
		return nil
	}
	return &recordSkipper{
		remaining: resume.serverNextSeq, lastBatchCount: resume.serverNextSeq - resume.lastBatchSeq, lastBatch: new(batch.Builder),
		duplicate: newCompletedFuture(batchResult{Ack: Ack{Topic: at.topic, Partition: at.partition, Offset: -1, Duplicate: true}}),
	}
}

// skipIfStored acknowledges a record that an earlier run has stored. It returns the zero Future for a new record,
// which the caller must then send.
func (p *Producer) skipIfStored(ctx context.Context, at topicPartition, r *batch.Record, done func(Ack, error)) (Future, *Error) {
	sender, err := p.senderFor(ctx, at)
	if err != nil {
		return Future{}, err
	}
	f, err := sender.skipRecord(r)
	if f.batch != nil && done != nil {
		done(f.batch.parts[0].Ack, nil)
	}
	return f, err
}

// skipRecord counts off one stored record, and queues the last stored batch once r completes it. It returns the
// zero Future if the input has already passed the stored records.
func (s *partitionSender) skipRecord(r *batch.Record) (Future, *Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	skipper := s.skipper
	if skipper == nil || s.retired.Load() {
		return Future{}, nil
	}
	if err := s.p.errIfStopped(); err != nil {
		return Future{}, err
	}
	if skipper.remaining <= skipper.lastBatchCount {
		if skipper.lastBatch.PayloadBytes()+r.PayloadBytes() > maxRecordBytes {
			// No topic accepts a batch this large, so it cannot match, and must not go on using up memory.
			return Future{}, s.explainChangedInput(&Error{Code: CodeSequenceReused, Outcome: openapi.NotApplied})
		}
		skipper.lastBatch.Add(r)
	}
	s.acceptedRecords++
	s.p.stats.countSkippedRecord()
	if skipper.remaining--; skipper.remaining == 0 {
		s.skipper = nil
		if skipper.lastBatchCount > 0 {
			s.queueBatch(&pendingBatch{builder: skipper.lastBatch, compareOnly: true})
		}
	}
	return skipper.duplicate, nil
}

// hasRecordsFromEarlierRuns reports whether a producer with [WithResume] found records of a topic stored under its
// name.
func (p *Producer) hasRecordsFromEarlierRuns(topic string) bool {
	if !p.cfg.resume {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for at := range p.resumePoints {
		if at.topic == topic {
			return true
		}
	}
	return false
}

// checkInputStored returns an error unless a producer with [WithResume] has stored its whole input. Close calls it
// after flushing. It repeats the error of a failed record, so that a second call of Close does not report a success.
func (p *Producer) checkInputStored() error {
	if !p.cfg.resume {
		return nil
	}
	for _, noted := range p.firstErrors.Range {
		if failure, ok := noted.(*Error); ok {
			return failure
		}
	}
	return p.checkInputComplete("")
}

// checkInputComplete returns an error if a producer with [WithResume] has been given fewer records for a partition
// than earlier runs have stored there. That includes partitions for which it has been given none. It checks one
// topic, or all if topic is "".
func (p *Producer) checkInputComplete(topic string) error {
	if !p.cfg.resume {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var short []topicPartition
	for at, resume := range p.resumePoints {
		if (topic == "" || at.topic == topic) && p.acceptedRecords(at) < resume.serverNextSeq {
			short = append(short, at)
		}
	}
	if len(short) == 0 {
		return nil
	}
	at := slices.MinFunc(short, func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return &Error{Code: CodeSequenceOverlap, Detail: fmt.Sprintf(
		"the input ended too early: it had %d of the %d records that the producer %q has stored in partition %d of topic %q; "+
			"the input may be shorter or have other records, or the topic may have more partitions than before",
		p.acceptedRecords(at), p.resumePoints[at].serverNextSeq, p.cfg.name, at.partition, at.topic)}
}

// explainChangedInput returns a copy of e that says why a repeated batch may differ from the stored one.
func (at topicPartition) explainChangedInput(e *Error) *Error {
	return e.withDetail("the input differs from the last batch that an earlier run stored in partition %d of topic %q; "+
		"it may have other records or new timestamps, or the topic may have more partitions than before; "+
		"send the original input, or use another producer name for a different one", at.partition, at.topic)
}

// explainRejectedRepeat adds the likely cause to e, with which the server has rejected b, a repeat of the last
// stored batch. The server's own explanation speaks of sequence numbers, which the program never sees.
func (at topicPartition) explainRejectedRepeat(b *pendingBatch, e *Error) *Error {
	switch class := classify(e); {
	case class == sequenceConflict && b.missingRecords > 0:
		return e.withDetail("%s", at.describeIncompleteRepeat(int(b.Count), b.missingRecords))
	case class == sequenceConflict:
		return at.explainChangedInput(e)
	case class == batchTooLarge && b.compareOnly:
		return e.withDetail("the repeat of the last batch that an earlier run stored in partition %d of topic %q is too large to be compared; "+
			"either the input has changed, or a size limit was lowered since that run: %s", at.partition, at.topic, e.Detail)
	}
	return e
}

// describeIncompleteRepeat explains why the batch that a program must repeat after [Producer.Next] is incomplete.
func (at topicPartition) describeIncompleteRepeat(records, missingRecords int) string {
	return fmt.Sprintf("after Next, the last stored batch of partition %d of topic %q must be repeated as a whole, but it got only %d of its %d records; "+
		"either the input is shorter than before, or the program waited for a record or called Flush too early, which WithResume would allow",
		at.partition, at.topic, records, records+missingRecords)
}

// incompleteRepeatWarningDelay is how long the batch that is repeated after [Producer.Next] may stay incomplete
// before the producer warns of it.
const incompleteRepeatWarningDelay = 3 * time.Second

// warnOfIncompleteRepeat logs a warning if the batch that is repeated after [Producer.Next] still lacks records. A
// program that waits for one of its records would otherwise hang until the delivery timeout, with no hint why.
func (s *partitionSender) warnOfIncompleteRepeat() {
	s.mu.Lock()
	records, required := 0, s.replayCount
	if required > 0 {
		records = s.openBatch.builder.Len()
	}
	s.mu.Unlock()
	if required > 0 {
		cmp.Or(s.p.cfg.userLog, slog.Default()).Warn(
			"the batch that is repeated after Next is incomplete, and cannot be sent; do not wait for its records yet, or use WithResume",
			slog.String("topic", s.topic), slog.Int("partition", s.partition), slog.Int("records", records), slog.Int("required", required))
	}
}

// withDetail returns a copy of e with another explanation.
func (e *Error) withDetail(format string, args ...any) *Error {
	errCopy := *e
	errCopy.Detail = fmt.Sprintf(format, args...)
	return &errCopy
}
