// Package remotelog lets the worker of a push work on a consumer of another server, through the HTTP API.
package remotelog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

const (
	// longPoll is how long the server is asked to wait for records.
	longPoll = 10 * time.Second
	// pageBytes limits a read, so that it arrives within the worker's timeout also over a thin line.
	pageBytes = 256 << 10
	// awaitedFor is how long the page that has ended a wait may answer a read. With the time for which the worker keeps a
	// page, an erased record is sent for at most a second, as by other workers.
	awaitedFor = 750 * time.Millisecond
)

// Log is a [push.Log] without dead letters. Its errors wrap those of the client.
type Log struct {
	push.Name
	Client *producer.Client
	// From is where the consumer starts if it is new.
	From string
	// OnFenced is told of each commit that is refused because the lease has ended.
	OnFenced func(partition int, err error)

	restoredAt   string // of the topic
	commitWithin bool   // the server takes a cursor in a commit

	mu     sync.Mutex
	leases map[int]lease // the newest of each partition
}

// lease is what the reads under a claim need.
type lease struct {
	cursor  string // of the furthest read, by which the server notices that it has lost those records; "" before release 0.8
	readTo  int64  // the offset of cursor
	checked bool   // the claim was for the topic that Join has found
	end     int64  // of the partition at the last read; 0 if that has failed

	awaited     store.Records // the page that has ended a wait
	awaitedFrom int64
	awaitedAt   time.Time
}

// withLease calls f with a partition's lease, which it may change.
func (l *Log) withLease(partition int, f func(*lease)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leases == nil {
		l.leases = map[int]lease{}
	}
	held := l.leases[partition]
	f(&held)
	l.leases[partition] = held
}

// ErrReplaced says that the records are no longer those that the worker knows. Join again, and start another.
var ErrReplaced = errors.New("the topic has been created again, or restored from a backup")

// Join finds the topic's id, and creates the consumer if it is new. Call it before a worker uses the log.
func (l *Log) Join(ctx context.Context, member string) error {
	began := time.Now()
	limits, err := l.Client.Limits(ctx)
	if err != nil {
		return coded(err)
	}
	l.commitWithin = slices.Contains(limits.Capabilities, "commit-within")
	if l.TopicID, l.restoredAt, err = l.identify(ctx); err != nil {
		return err
	}
	if err := l.Release(ctx, member); err != nil {
		return err
	}
	// If the consumer is lost, with its topic or in a restore, the next claim creates it again. By then the end has
	// moved, and counting from there once more would skip the records in between.
	if l.From == producer.Latest || strings.HasPrefix(l.From, "-") {
		l.From = began.UTC().Format(time.RFC3339Nano)
	}
	return nil
}

// identify returns what tells the topic apart from others of its name, and from itself before a restore.
func (l *Log) identify(ctx context.Context) (id, restoredAt string, err error) {
	t, err := l.Client.Topic(ctx, l.Topic)
	return t.ID, t.RestoredAt, coded(err)
}

// check fails with ErrReplaced unless the topic is still the one that Join has found.
func (l *Log) check(ctx context.Context) error {
	id, restoredAt, err := l.identify(ctx)
	if err == nil && (id != l.TopicID || restoredAt != l.restoredAt) {
		return ErrReplaced
	}
	return err
}

// coded gives an error of the client its code as an engine would.
func coded(err error) error {
	if e, ok := errors.AsType[*producer.Error](err); ok {
		return &store.Error{Code: store.Code(e.Code), Err: err}
	}
	return err
}

// Claim implements [push.Log].
func (l *Log) Claim(ctx context.Context, member string) ([]store.Lease, error) {
	claims, err := l.Client.Claim(ctx, l.Topic, l.Consumer, openapi.ClaimRequest{
		Member: member, From: l.From, Limit: new(1), TTLMs: new(push.LeaseTime.Milliseconds()), WaitMs: new(longPoll.Milliseconds()),
	})
	if err != nil || len(claims) == 0 {
		return nil, coded(err)
	}
	c := &claims[0]
	if c.Trimmed > 0 { // the worker reports those before it reads, and remembers them for this topic
		if err := l.check(ctx); err != nil {
			return nil, err // the next claim releases the lease
		}
	}
	l.withLease(c.Partition, func(held *lease) { *held = lease{cursor: c.Cursor, readTo: c.NextOffset} })
	granted := store.Lease{Partition: c.Partition, Generation: c.Generation, NextOffset: c.NextOffset, Trimmed: c.Trimmed}
	if granted.Done, err = offsets.Parse(c.Done); err != nil {
		return nil, err
	}
	if len(c.Records) > 0 {
		granted.NextOffset = c.Records[0].Offset
	} else {
		// All that was left has been deleted. The worker would see no progress to commit, and get the partition
		// again and again.
		_ = l.Commit(ctx, granted, granted.NextOffset, nil)
	}
	return []store.Lease{granted}, nil
}

// Release implements [push.Log].
func (l *Log) Release(ctx context.Context, member string) error {
	_, err := l.Client.Claim(ctx, l.Topic, l.Consumer, openapi.ClaimRequest{Member: member, From: l.From, MaxPartitions: new(0)})
	return coded(err)
}

// Positions implements [push.Log]. It leaves out the earliest offsets; claims report deleted records too.
func (l *Log) Positions(ctx context.Context) (out []push.Position, err error) {
	c, err := l.Client.Consumer(ctx, l.Topic, l.Consumer)
	if errors.Is(err, producer.CodeUnknownConsumer) {
		return nil, nil // the next claim creates it
	}
	for _, p := range c.Partitions {
		done, err := offsets.Parse(p.Done)
		if err != nil {
			return nil, err
		}
		at := push.Position{Next: p.NextOffset, Done: done}
		if p.Holder != nil {
			at.Holder = *p.Holder
		}
		out = append(out, at)
	}
	return out, coded(err)
}

// Read implements [push.Log]. The worker sends nothing while it reads, so Read avoids requests where it can. At the last known
// end it returns nothing, and leaves it to Wait to find what has come since.
func (l *Log) Read(ctx context.Context, partition int, offset int64) (page store.Records, err error) {
	var known lease
	l.withLease(partition, func(held *lease) {
		known = *held
		held.awaited, held.awaitedAt = store.Records{}, time.Time{}
	})
	switch {
	case known.awaitedFrom == offset && time.Since(known.awaitedAt) < awaitedFor:
		return known.awaited, nil
	case known.end > 0 && known.end == offset:
		return store.Records{Next: offset}, nil
	}
	return l.read(ctx, partition, offset, 0)
}

// readChecked fails with ErrReplaced rather than return the records of another topic. A claim's cursor ties reads to the
// claim's topic, so that has to be checked only once, at any time. Without a cursor, each read is checked afterwards.
func (l *Log) readChecked(ctx context.Context, partition int, q producer.Read) (list producer.BatchList, err error) {
	var before lease
	l.withLease(partition, func(held *lease) { before = *held })
	var check errgroup.Group
	if q.Within = before.cursor; q.Within != "" && !before.checked {
		check.Go(func() error { return l.check(ctx) })
	}
	list, err = l.Client.ReadBatches(ctx, l.Topic, partition, q)
	if errors.Is(err, producer.CodePositionLost) {
		err = ErrReplaced
	}
	if err = cmp.Or(check.Wait(), coded(err)); err == nil && q.Within == "" && len(list.Batches) > 0 {
		err = l.check(ctx)
	}
	l.withLease(partition, func(held *lease) {
		if held.end = 0; err == nil && held.cursor == before.cursor {
			held.checked, held.end = true, list.HighWatermark
			if held.cursor != "" && list.Cursor != "" && list.NextOffset > held.readTo {
				held.cursor, held.readTo = list.Cursor, list.NextOffset
			}
		}
	})
	return list, err
}

// read reads batches as they are stored: only they have both the exact bytes of each value, and the form that decides its
// Content-Type.
func (l *Log) read(ctx context.Context, partition int, offset int64, wait time.Duration) (page store.Records, err error) {
	list, err := l.readChecked(ctx, partition, producer.Read{Offset: strconv.FormatInt(offset, 10), Wait: wait, MaxBytes: pageBytes})
	if err != nil {
		return page, err
	}
	page.Next = list.NextOffset
	for _, b := range list.Batches {
		r, err := batch.NewReader(b.Bytes)
		if err != nil {
			return page, err
		}
		header := store.BatchHeader{BaseOffset: b.BaseOffset, LastOffset: b.BaseOffset + int64(r.Len()) - 1, AppendedAt: b.AppendedAt}
		page.Batches = append(page.Batches, store.StoredBatch{BatchHeader: header, Bytes: b.Bytes})
	}
	return page, nil
}

// Wait implements [push.Log]. It keeps the page that ends the wait for the read that follows, which saves a round trip.
func (l *Log) Wait(ctx context.Context, partition int, offset int64) error {
	for {
		page, err := l.read(ctx, partition, offset, longPoll)
		if err != nil {
			return err
		}
		if page.Next > offset {
			l.withLease(partition, func(held *lease) { held.awaited, held.awaitedFrom, held.awaitedAt = page, offset, time.Now() })
			return nil
		}
	}
}

// Commit implements [push.Log].
func (l *Log) Commit(ctx context.Context, granted store.Lease, next int64, d *push.DeadLetter) error {
	if d != nil {
		return store.Errorf(store.CodeUnsupported, "only a server stores dead letters")
	}
	return l.commit(ctx, granted.Partition, openapi.CommitRequest{NextOffset: next, Generation: &granted.Generation})
}

// Skip moves the position past a record by a seek, so that its story says skipped and not handled. That ends the lease.
func (l *Log) Skip(ctx context.Context, granted store.Lease, offset int64) error {
	return l.commit(ctx, granted.Partition, openapi.CommitRequest{NextOffset: offset + 1})
}

func (l *Log) commit(ctx context.Context, partition int, q openapi.CommitRequest) error {
	if l.commitWithin {
		l.withLease(partition, func(held *lease) { q.Within = held.cursor })
	}
	_, err := l.Client.CommitPosition(ctx, l.Topic, l.Consumer, partition, q)
	if errors.Is(err, producer.CodeConsumerFenced) || errors.Is(err, producer.CodeOffsetBehind) || errors.Is(err, producer.CodeUnknownConsumer) {
		l.OnFenced(partition, err)
	}
	return coded(err)
}
