package webhook

import (
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// recordReadTimeout limits how long a resend or a retry waits to read a record, including the wait for memory.
const recordReadTimeout = 10 * time.Second

// These are the reasons that a response gives when there is no record to resend or retry.
const (
	goneReasonErased   = "the record has been erased"
	goneReasonClosed   = "its dead letter is no longer open"
	goneReasonKafkaGap = "there is no record at this offset"
	goneReasonTrimmed  = "the record has been trimmed, and no dead letter has a complete copy"
	goneReasonMismatch = "the record at this offset is not the dead letter's, " +
		"as after a copy from another server; the letter stays open"
	goneReasonBeyondEnd = "the dead letter's offset is beyond the end of the partition, " +
		"as after a copy from another server"
	goneReasonNoPartition = "the dead letter's partition does not exist, as after a copy from another server"
	goneReasonCopied      = "the record has been trimmed, and its dead letter comes from another server, " +
		"where the record may have been erased"
)

// A recordFinder finds the records that a resend or a retry delivers again. It caches bounds and its last read, so
// it must not outlive one request. Call release when it is no longer needed.
type recordFinder struct {
	service     *Service
	topic       string
	deadLetters letters.ConsumerView
	account     string // the memory of reads is charged to this account

	bounds   map[int]store.Bounds
	lastRead *cachedRead
}

// A cachedRead is a page of records whose memory is still reserved.
type cachedRead struct {
	partition store.Partition
	from      int64
	page      store.Records
	release   func()
}

func (c *cachedRead) covers(p store.Partition, offset int64) bool {
	return c != nil && c.partition == p && c.from <= offset && offset < c.page.End(c.from)
}

// A foundRecord is the result of [recordFinder.find]. It is valid until the finder's next call.
type foundRecord struct {
	record         *pages.Record // nil if the record is permanently unavailable
	goneReason     string        // explains why record is nil
	fromDeadLetter bool          // whether record is the copy in the dead letter, and not the original
}

func (s *Service) newRecordFinder(topic string, deadLetters letters.ConsumerView, account string) *recordFinder {
	return &recordFinder{
		service:     s,
		topic:       topic,
		deadLetters: deadLetters,
		account:     account,
		bounds:      map[int]store.Bounds{},
	}
}

// find returns the record at a position or, if that has been trimmed, the copy in its dead letter. letter is nil if
// the record has none.
func (f *recordFinder) find(ctx context.Context, at letters.Position, letter *letters.DeadLetter) (foundRecord, error) {
	// Check the bounds before reading. With a bucket, each refused read costs a request to the bucket.
	bounds, err := f.partitionBounds(ctx, at.Partition)
	switch {
	case err != nil:
		return foundRecord{}, err
	case at.Offset < bounds.Earliest:
		return f.findCopyInDeadLetter(ctx, letter)
	case at.Offset >= bounds.HighWatermark && letter == nil:
		return foundRecord{}, newUnwrittenOffsetError(&bounds, at.Offset)
	case at.Offset >= bounds.HighWatermark:
		return foundRecord{goneReason: goneReasonBeyondEnd}, nil
	}

	stored, err := f.read(ctx, f.topic, at)
	hasOpenLetter := letter != nil && f.deadLetters.StateOf(letter) == letters.Unresolved
	switch {
	case store.CodeOf(err) == store.CodeRecordsTrimmed:
		delete(f.bounds, at.Partition) // they are out of date
		return f.findCopyInDeadLetter(ctx, letter)
	case err != nil:
		return foundRecord{}, err
	case stored == nil && f.service.traits.SparseOffsets:
		return foundRecord{goneReason: goneReasonKafkaGap}, nil
	case stored == nil:
		return foundRecord{goneReason: goneReasonErased}, nil
	case hasOpenLetter && !letter.MatchesRecord(&stored.Record):
		// The dead letter points to this offset, but was created from a different record than the one stored
		// there. Return neither, because it is unclear which of the two the client wants. Once the dead letter is
		// dismissed, the stored record can be resent.
		return foundRecord{goneReason: goneReasonMismatch}, nil
	}
	return foundRecord{record: stored}, nil
}

// findCopyInDeadLetter recovers a trimmed record from its dead letter, which may be nil, or explains why it cannot.
func (f *recordFinder) findCopyInDeadLetter(ctx context.Context, letter *letters.DeadLetter) (foundRecord, error) {
	switch {
	case f.deadLetters.RecordErased(letter):
		return foundRecord{goneReason: goneReasonErased}, nil
	case letter == nil || letter.Omitted:
		return foundRecord{goneReason: goneReasonTrimmed}, nil
	case !letter.MatchesRecord(nil):
		return foundRecord{goneReason: goneReasonCopied}, nil
	}

	stored, err := f.read(ctx, f.deadLetters.Topic(), letter.Stored)
	if err != nil && store.CodeOf(err) != store.CodeRecordsTrimmed {
		return foundRecord{}, err
	}
	// The dead letter may have been deleted since it was indexed, or its topic recreated.
	if stored == nil || !letter.MatchesRecord(&stored.Record) {
		return foundRecord{goneReason: goneReasonTrimmed}, nil
	}

	stored.Record = letters.Unwrap(stored.Record)
	return foundRecord{record: stored, fromDeadLetter: true}, nil
}

func (f *recordFinder) partitionBounds(ctx context.Context, partition int) (store.Bounds, error) {
	if bounds, cached := f.bounds[partition]; cached {
		return bounds, nil
	}

	bounds, err := f.service.engine.Bounds(ctx, store.Partition{Topic: f.topic, Number: partition})
	if err == nil {
		f.bounds[partition] = bounds
	}
	return bounds, err
}

// read returns one record, or nil if it has been erased.
func (f *recordFinder) read(ctx context.Context, topic string, at letters.Position) (*pages.Record, error) {
	partition := store.Partition{Topic: topic, Number: at.Partition}
	if f.lastRead.covers(partition, at.Offset) {
		return pages.Find(&f.lastRead.page, at.Offset)
	}

	f.release() // otherwise the next read could wait for the finder's own memory
	limited, cancel := context.WithTimeout(ctx, recordReadTimeout)
	defer cancel()

	page, release, err := f.service.pages.Read(limited, f.account, partition, at.Offset)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = store.Errorf(store.CodeOverloaded, "the record could not be read in time, because the storage is slow, "+
			"or the records that pushes are sending use all the memory set aside for them; try again later")
	}
	if err != nil {
		return nil, err
	}

	f.lastRead = &cachedRead{partition: partition, from: at.Offset, page: page, release: release}
	return pages.Find(&page, at.Offset)
}

// release frees the memory of the last record that was found.
func (f *recordFinder) release() {
	if f.lastRead != nil {
		f.lastRead.release()
		f.lastRead = nil
	}
}

// checkBelowHighWatermark returns a CodeOffsetOutOfRange error if offset has not been written yet. The offset
// of a trimmed or erased record passes the check.
func (s *Service) checkBelowHighWatermark(ctx context.Context, p store.Partition, offset int64) error {
	b, err := s.engine.Bounds(ctx, p)
	if err == nil && offset >= b.HighWatermark {
		return newUnwrittenOffsetError(&b, offset)
	}
	return err
}

func newUnwrittenOffsetError(b *store.Bounds, offset int64) error {
	refusal := store.Errorf(store.CodeOffsetOutOfRange,
		"there is no record at offset %d yet; the partition's next one gets offset %d", offset, b.HighWatermark)
	refusal.Bounds = b
	return refusal
}
