package bolt_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/storetest"
)

// These are the operations of TestMixed that commit a unit.

// sentUnit is a unit as each side has got it.
type sentUnit struct {
	what  string
	units map[*mixedSide]store.Unit
}

// send commits a unit. It first replaces the indexes in the unit by each side's own ids: that of a producer in
// ProducerSeq.ID, and that of a lease, counted from 1, in PositionCommit.Generation. A write to a Durable Stream gets
// the current state, so a retry of it is refused once the write has changed that state.
func (c *mixedClient) send(u store.Unit) {
	u.Principal = c.name
	sent := sentUnit{what: "commit " + oneLine(show(u, nil)), units: map[*mixedSide]store.Unit{}}
	for _, s := range []*mixedSide{c.engine, c.model} {
		own := u
		own.Appends, own.Positions = slices.Clone(u.Appends), slices.Clone(u.Positions)
		for i, a := range own.Appends {
			if a.Producer != nil {
				own.Appends[i].Producer = &store.ProducerSeq{
					ID: s.producers[a.Producer.ID], Epoch: a.Producer.Epoch, BaseSeq: a.Producer.BaseSeq,
				}
			}
			if a.Write != nil {
				own.Appends[i].Write = checkedBy(s, a.Partition.Topic, *a.Write)
			}
		}

		for i, p := range own.Positions {
			if p.Generation > 0 {
				own.Positions[i].Generation = s.generations[p.Generation-1]
			}
		}
		sent.units[s] = own
	}

	c.sent = append(c.sent, sent)
	c.commit(sent)
}

// retry sends an earlier unit again, whether it was stored or refused.
func (c *mixedClient) retry() {
	if len(c.sent) == 0 {
		c.appendNumbered()
		return
	}
	c.commit(c.sent[c.recent(len(c.sent))])
}

// commit often sends several copies of a unit at the same time, as a client does whose first attempt is only slow. They
// then meet in one group of the engine, or in consecutive ones. Any copy may be the one that is stored.
func (c *mixedClient) commit(sent sentUnit) {
	copies := 1
	if c.last == nil && c.oneIn(4) {
		copies = 3
	}

	c.noteRecords(sent.what, new(sent.units[c.model]))
	c.both(fmt.Sprintf("%d times %s", copies, sent.what), func(s *mixedSide) (any, error) {
		responses := make([]string, copies)
		var all sync.WaitGroup
		for i := range responses {
			all.Go(func() { responses[i] = show(s.Commit(ctx, sent.units[s])) })
		}
		all.Wait()
		slices.Sort(responses)
		return responses, nil
	})
}

// noteRecords notes that the records of a unit may be stored from now on.
func (c *mixedClient) noteRecords(what string, u *store.Unit) {
	for _, a := range u.Appends {
		values, _ := storetest.Values(a.Batch.Bytes)
		for _, v := range values {
			c.marks[v[:markLen]] = what
			c.removed.drop(v[:markLen])
		}
	}
}

// newAppend draws an append of new records, of which the last has the given headers. Now and then it has a condition,
// which mostly holds.
func (c *mixedClient) newAppend(p store.Partition, headers ...batch.Header) store.Append {
	records := make([]batch.Record, oneOf(c, 1, 1, 2, 3, 6))
	for i := range records {
		mark := newMark(c.rnd)
		records[i] = batch.Record{Value: []byte(mark + c.filler() + mark), Timestamp: batch.NoTimestamp}
	}
	records[len(records)-1].Headers = headers
	a := store.Append{Partition: p, Batch: storetest.Records(records...)}
	if c.oneIn(10) {
		a.ExpectedOffset = new(c.bounds(p).HighWatermark + oneOf[int64](c, 0, 0, 0, 1))
	}
	return a
}

// filler draws the middle of a record. It is mostly short, but the engine stores long values in other ways.
func (c *mixedClient) filler() string {
	switch {
	case c.oneIn(1000): // it ends a run of batches, which is then packed
		return strings.Repeat("long ", 60_000)
	case c.oneIn(100): // it is stored in pieces, even in a pack
		var noise []byte
		for range 1500 {
			noise = binary.BigEndian.AppendUint64(noise, c.rnd.Uint64())
		}
		return base64.StdEncoding.EncodeToString(noise)
	}
	return strings.Repeat(" text", c.rnd.IntN(30))
}

func (c *mixedClient) appendPlain() {
	c.send(store.Unit{Appends: []store.Append{c.newAppend(c.partition())}})
}

func (c *mixedClient) appendAndClose(p store.Partition) {
	a := c.newNumbered(p)
	a.Close = true
	c.send(store.Unit{Appends: []store.Append{a}})
}

// appendNumbered usually gives the named producer's batch a bookmark, and rarely that of another, which is refused.
func (c *mixedClient) appendNumbered() {
	a := c.newNumbered(c.partition())
	if a.Producer.ID == namedProducer && !c.oneIn(4) || c.oneIn(30) {
		a.Bookmark = fmt.Sprint("unit ", len(c.sent))
	}
	c.send(store.Unit{Appends: []store.Append{a}})
}

// newNumbered draws the next append of a producer. Now and then its sequence or its epoch is a little off.
func (c *mixedClient) newNumbered(p store.Partition) store.Append {
	a, i := c.newAppend(p), c.rnd.IntN(mixedProducers)
	state, err := c.model.PartitionProducer(ctx, p, c.model.producers[i])
	a.Producer = &store.ProducerSeq{ID: int64(i), Epoch: state.Epoch, BaseSeq: state.NextSeq}

	switch {
	case i == namedProducer: // its sequences go on over epochs
		a.Producer.Epoch = c.epochs[i]
	case err != nil || c.oneIn(15): // it may have expired, and then needs a new epoch
		c.epochs[i] += oneOf[int64](c, 0, 1, 1)
		a.Producer.Epoch, a.Producer.BaseSeq = c.epochs[i], 0
	}

	switch {
	case c.oneIn(10):
		a.Producer.BaseSeq = max(a.Producer.BaseSeq+oneOf[int64](c, -2, -1, 1), 0)
	case c.oneIn(20):
		a.Producer.Epoch = max(a.Producer.Epoch-1, 0)
	}
	return a
}

// mixedKey is an idempotency key that a client has used.
type mixedKey struct{ topic, text string }

// key draws an idempotency key. It is mostly new, and otherwise one that was used in the same topic.
func (c *mixedClient) key(topic string) string {
	if len(c.keys) > 0 && c.rnd.IntN(3) > 0 {
		if old := c.keys[c.recent(len(c.keys))]; old.topic == topic {
			return old.text
		}
	}
	c.keys = append(c.keys, mixedKey{topic, fmt.Sprint("key-", len(c.keys))})
	return c.keys[len(c.keys)-1].text
}

func (c *mixedClient) newKey(topic string) *store.Key {
	return &store.Key{Text: c.key(topic), AnyPayload: c.oneIn(4), AtLeast: oneOf(c, 0, 0, time.Hour), NoRenewal: c.oneIn(8)}
}

func (c *mixedClient) appendWithKey() {
	p := c.partition()
	c.send(store.Unit{Key: c.newKey(p.Topic), Appends: []store.Append{c.newAppend(p)}})
}

func (c *mixedClient) appendWithPerRecordIdempotencyKeys() {
	a, keys := c.newAppend(c.partition()), &store.RecordKeys{AtLeast: oneOf(c, 0, 0, time.Hour)}
	for range a.Batch.Count {
		keys.Texts = append(keys.Texts, c.key(a.Partition.Topic))
	}
	c.send(store.Unit{RecordKeys: keys, Appends: []store.Append{a}})
}

// transact appends to two partitions at once, with producers or with a key.
func (c *mixedClient) transact() {
	p, q := c.partition(), c.partition()
	if c.oneIn(2) {
		c.send(store.Unit{Appends: []store.Append{c.newNumbered(p), c.newNumbered(q)}})
	} else {
		c.send(store.Unit{Key: c.newKey(p.Topic), Appends: []store.Append{c.newAppend(p), c.newAppend(q)}})
	}
}

// position draws a commit under one of the client's leases, which may have been replaced since. If the client has no
// lease yet, the position is set by hand.
func (c *mixedClient) position() store.PositionCommit {
	if len(c.leases) == 0 {
		return c.positionByHand()
	}

	i := c.recent(len(c.leases))
	lease := c.leases[i]
	commit := store.PositionCommit{
		Partition: store.Partition{Topic: lease.topic, Number: lease.Partition}, Consumer: lease.consumer,
		NextOffset: lease.NextOffset + c.rnd.Int64N(4), Generation: int64(i) + 1,
	}

	for range oneOf(c, 0, 0, 1, 2) {
		first := lease.NextOffset + c.rnd.Int64N(6)
		commit.Done = commit.Done.Union(offsets.Of(offsets.Range{First: first, Last: first + c.rnd.Int64N(2)}))
	}
	if c.oneIn(4) {
		commit.After = new(c.rnd.Int64N(lease.NextOffset + 3))
	}
	return commit
}

func (c *mixedClient) positionByHand() store.PositionCommit {
	p := c.partition()
	return store.PositionCommit{
		Partition: p, Consumer: oneOf(c, mixedConsumers...), NextOffset: c.offset(p), Rewind: c.oneIn(2), Handled: c.oneIn(3),
	}
}

func (c *mixedClient) commitPosition() {
	if c.oneIn(4) {
		c.send(store.Unit{Admin: c.oneIn(2), Positions: []store.PositionCommit{c.positionByHand()}})
	} else {
		c.send(store.Unit{Positions: []store.PositionCommit{c.position()}})
	}
}

// commitWithResult commits a position together with the result of processing the records before it.
func (c *mixedClient) commitWithResult() {
	p, u := c.partition(), store.Unit{Positions: []store.PositionCommit{c.position()}}
	if c.oneIn(2) {
		u.Appends = []store.Append{c.newNumbered(p)}
	} else {
		u.Key, u.Appends = c.newKey(p.Topic), []store.Append{c.newAppend(p)}
	}
	c.send(u)
}

// deadLetter claims a partition, and gives up on a record: on the next one as a serial worker does, or on any as a
// concurrent one does. Half of the time, that record is erased in between.
func (c *mixedClient) deadLetter() {
	i := len(c.leases)
	if c.claim(); len(c.leases) == i {
		return
	}

	lease := c.leases[i]
	p := store.Partition{Topic: lease.topic, Number: lease.Partition}
	offset := lease.NextOffset
	commit := store.PositionCommit{Partition: p, Consumer: lease.consumer, NextOffset: offset + 1, Generation: int64(i) + 1}
	if c.oneIn(2) {
		offset += c.rnd.Int64N(3)
		commit.NextOffset, commit.Done = lease.NextOffset, offsets.Of(offsets.Range{First: offset, Last: offset})
	}
	if c.oneIn(2) {
		c.eraseOffsets(p, offset)
	}

	origin := batch.Header{Name: "oncelog-origin", Value: fmt.Sprintf("%s/%d/%d", p.Topic, p.Number, offset)}
	c.send(store.Unit{Appends: []store.Append{c.newAppend(c.partition(), origin)}, Positions: []store.PositionCommit{commit}})
}
