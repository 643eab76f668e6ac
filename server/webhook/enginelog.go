package webhook

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

// engineLog is the [push.CountingLog] and [push.RangeLog] of a server. It acts in the name of the consumer's owner.
type engineLog struct {
	push.Name
	engine    store.Engine
	consumers store.Consumers
	pages     *pages.Reader
	clustered bool
	owner     atomic.Pointer[string]
}

func (l *engineLog) partition(n int) store.Partition {
	return store.Partition{Topic: l.Topic, Number: n}
}

func (l *engineLog) claim(ctx context.Context, member string, partitions int) ([]store.Lease, error) {
	t, err := l.engine.Topic(ctx, l.Topic)
	if err == nil && t.ID != l.TopicID {
		err = store.UnknownTopic(l.Topic) // a claim would create the consumer in the new topic of that name
	}
	if err != nil {
		return nil, err
	}
	return l.consumers.Claim(ctx, store.Claim{
		Topic: l.Topic, Consumer: l.Consumer, Member: member, Principal: *l.owner.Load(), MaxPartitions: partitions, TTL: push.LeaseTime,
	})
}

func (l *engineLog) Claim(ctx context.Context, member string) ([]store.Lease, error) {
	return l.claim(ctx, member, 1)
}

func (l *engineLog) Release(ctx context.Context, member string) error {
	_, err := l.claim(ctx, member, 0)
	return err
}

func (l *engineLog) Positions(ctx context.Context) ([]push.Position, error) {
	c, err := l.consumers.Consumer(store.Peek(ctx), l.Topic, l.Consumer)
	if store.CodeOf(err) == store.CodeUnknownConsumer {
		return nil, nil // the next claim creates it, at the earliest records
	}
	if err != nil {
		return nil, err
	}
	l.owner.Store(&c.Owner)
	out := make([]push.Position, len(c.Partitions))
	for i, p := range c.Partitions {
		// A partition that is out of service must not stop the others.
		b, _ := l.engine.Bounds(ctx, l.partition(i))
		out[i] = push.Position{Next: p.NextOffset, Earliest: b.Earliest, Holder: p.Holder, Done: p.Done, Generation: p.Generation}
	}
	return out, nil
}

func (l *engineLog) Read(ctx context.Context, partition int, offset int64) (store.Records, error) {
	return l.engine.Read(ctx, pages.From(l.partition(partition), offset))
}

func (l *engineLog) ReadCounted(ctx context.Context, url string, partition int, offset int64) (store.Records, func(), error) {
	return l.pages.Read(ctx, url, l.partition(partition), offset)
}

func (l *engineLog) Wait(ctx context.Context, partition int, offset int64) error {
	return l.engine.Wait(ctx, l.partition(partition), offset)
}

func (l *engineLog) Commit(ctx context.Context, lease store.Lease, next int64, d *push.DeadLetter) error {
	return l.CommitDone(ctx, lease, next, offsets.Set{}, d)
}

func (l *engineLog) CommitDone(ctx context.Context, lease store.Lease, next int64, done offsets.Set, d *push.DeadLetter) error {
	u := l.unit(lease, next, done)
	if d != nil {
		return l.commitWithLetter(ctx, u, d)
	}
	_, err := l.engine.Commit(ctx, u)
	return err
}

func (l *engineLog) MaxDoneRanges() int { return store.MaxDoneRanges(l.engine) }

// CommitLetters stores several dead letters in one transaction.
func (l *engineLog) CommitLetters(ctx context.Context, lease store.Lease, next int64, done offsets.Set, all []push.DeadLetter) error {
	t, err := l.engine.Topic(ctx, all[0].Topic)
	if err != nil {
		return err
	}
	byPartition := map[int][]*batch.Record{}
	for i := range all {
		to := letterPartition(&t, lease.Partition, &all[i].Record)
		byPartition[to] = append(byPartition[to], &all[i].Record)
	}
	u := l.unit(lease, next, done)
	u.Key = &store.Key{Text: all[0].IdempotencyKey, AnyPayload: true}
	for _, to := range slices.Sorted(maps.Keys(byPartition)) {
		u.Appends = append(u.Appends, l.letterAppend(&t, to, byPartition[to]...))
	}
	_, err = l.engine.Commit(ctx, u)
	return err
}

func (l *engineLog) unit(lease store.Lease, next int64, done offsets.Set) store.Unit {
	return store.Unit{
		Principal: *l.owner.Load(),
		Positions: []store.PositionCommit{{
			Partition: l.partition(lease.Partition), Consumer: l.Consumer, NextOffset: next, Generation: lease.Generation, Done: done,
		}},
	}
}

// letterPartition returns where in a dead-letter topic the letter of a record from a partition goes.
func letterPartition(t *store.Topic, from int, letter *batch.Record) int {
	if letter.Key != nil {
		return batch.KeyPartition(letter.Key, t.Partitions)
	}
	return from % t.Partitions
}

func (l *engineLog) letterAppend(t *store.Topic, partition int, records ...*batch.Record) store.Append {
	var builder batch.Builder
	for _, r := range records {
		builder.Add(r)
	}
	b := builder.Build()
	if !l.clustered { // maxBatchBytes does not apply; a cluster's brokers make no such exception
		b.PayloadBytes, b.LargestRecord = 0, 0
	}
	return store.Append{Partition: store.Partition{Topic: t.Name, Number: partition}, Batch: b}
}

// commitWithLetter adds a dead letter to the unit with a position, and commits it. A letter that was refused for its
// size would block the partition for good, so it is made to fit.
func (l *engineLog) commitWithLetter(ctx context.Context, u store.Unit, d *push.DeadLetter) error {
	t, err := l.engine.Topic(ctx, d.Topic)
	if err != nil {
		return err
	}
	to := letterPartition(&t, u.Positions[0].Partition.Number, &d.Record)
	short := letters.Shorten(d.Record)
	withoutKey := short
	withoutKey.Key = nil
	for _, letter := range []*batch.Record{&d.Record, &short, &withoutKey} {
		u.Key, u.Appends = &store.Key{Text: d.IdempotencyKey, AnyPayload: true}, []store.Append{l.letterAppend(&t, to, letter)}
		if _, err = l.engine.Commit(ctx, u); store.CodeOf(err) != store.CodeTooLarge {
			break
		}
	}
	return err
}
