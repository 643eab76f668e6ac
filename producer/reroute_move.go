package producer

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// This file moves queued records to other partitions while their topic is paused; see reroute.go. A moved record keeps
// its Future, its callback, its deadline and its buffer space.

// A recordOrigin is what moving a record needs to know besides its contents. It takes one word, because every buffered
// record has one.
type recordOrigin int64

// noOrigin is later than the origin of any record.
const noOrigin recordOrigin = math.MaxInt64

// newRecordOrigin takes the record's position among the sends to its topic, and whether it names its partition.
func newRecordOrigin(position int64, isPinned bool) recordOrigin {
	if isPinned {
		return recordOrigin(position<<1 | 1)
	}
	return recordOrigin(position << 1)
}

func (o recordOrigin) position() int64 { return int64(o >> 1) }
func (o recordOrigin) isPinned() bool  { return o&1 == 1 }

// A movedRecord is a record of a batch that has been taken out of its queue.
type movedRecord struct {
	source *pendingBatch
	index  int
	record batch.Record
}

func (m *movedRecord) origin() recordOrigin { return m.source.origins[m.index] }

// handBack returns a batch to the queue, because the server has refused its partition count or that of an earlier
// batch. If the count turns out to be right, the batch is sent once more, and another such refusal is final.
func (s *partitionSender) handBack(b *pendingBatch) {
	s.rerouter.requestLookup()

	s.mu.Lock()
	defer s.mu.Unlock()

	b.isMisrouted, b.wasHandedBack, b.notBefore = false, true, time.Time{}
	s.insertInOrder(b)
}

// insertInOrder queues consecutive batches behind the older ones, and ahead of the others. The caller must hold s.mu.
func (s *partitionSender) insertInOrder(batches ...*pendingBatch) {
	isOlder := func(queued *pendingBatch) bool {
		return queued.compareOnly || queued.origins[0] < batches[0].origins[0]
	}
	at := 0
	for at < len(s.queue) && isOlder(s.queue[at]) {
		at++
	}
	s.queue = slices.Insert(s.queue, at, batches...)
}

// isRoutedWithout reports whether a queued batch has records that were not routed with the given partition count, and
// should have been.
func (b *pendingBatch) isRoutedWithout(partitionCount int) bool {
	isUnrouted := b.future.sender.partition == unroutedPartition
	return isUnrouted || b.partitionCount != 0 && b.partitionCount != partitionCount
}

// takeBatches removes the queued batches that match, and returns them encoded.
func (s *partitionSender) takeBatches(matches func(*pendingBatch) bool) (taken []*pendingBatch) {
	s.mu.Lock()
	if s.openBatch != nil && matches(s.openBatch) {
		s.sealOpenBatch()
	}
	s.queue = slices.DeleteFunc(s.queue, func(b *pendingBatch) bool {
		if !matches(b) {
			return false
		}
		taken = append(taken, b)
		return true
	})
	s.mu.Unlock()

	for _, b := range taken {
		b.encode()
	}
	return taken
}

// failQueuedBatches fails the batches that a failed lookup concerns, unless they have a record after the given number
// of sends. A missing topic concerns all, because it may stay paused for as long as the program sends to it.
func (r *rerouter) failQueuedBatches(sends int64, err *Error) {
	isAffected := func(b *pendingBatch) bool {
		isConcerned := err.Code == CodeUnknownTopic || b.isRoutedWithout(0)
		return isConcerned && b.origins[len(b.origins)-1].position() <= sends
	}
	for _, sender := range r.p.sendersForTopic(r.topic) {
		for _, b := range sender.takeBatches(isAffected) {
			sender.completeBatch(b, batchResult{err: b.withEarlierAttempts(err)})
		}
	}
}

// withEarlierAttempts returns err with an outcome that also covers the requests that were made for b. Only a producer
// without sequence numbers hands back a batch that may be stored.
func (b *pendingBatch) withEarlierAttempts(err *Error) *Error {
	if !b.outcomeUnknown {
		return err
	}

	unknown := *err
	unknown.Outcome = openapi.Unknown
	return &unknown
}

// moveQueuedRecords routes the topic's queued records with t, and puts them ahead of those that Send accepts meanwhile.
func (r *rerouter) moveQueuedRecords(t *topicMetadata) {
	r.p.mu.Lock()
	partitionCount := r.p.routeOfSend(route{partitionCount: r.p.countToCheck(t)}).partitionCount
	r.p.mu.Unlock()

	// From here on, a batch with any other count causes another round.
	r.mu.Lock()
	r.partitionCount, r.needsLookup = partitionCount, false
	r.mu.Unlock()

	senders := r.p.sendersForTopic(r.topic)
	oldest := noOrigin
	for _, sender := range senders {
		oldest = min(oldest, sender.oldestRecordRoutedWithout(partitionCount))
	}
	if oldest == noOrigin {
		return
	}

	// The later records that stay are taken too, so that each partition keeps the order of the sends. The earlier ones
	// are left alone, because a stalled partition can have very many.
	batches := map[int][]*pendingBatch{}
	for _, m := range takeRecords(senders, oldest) {
		to, err := r.routeAgain(&m, t, partitionCount)
		if err != nil {
			m.fail(err)
			continue
		}
		batches[to.partition] = r.addToBatches(batches[to.partition], &m, to)
	}

	for partition, list := range batches {
		r.p.queueMoved(topicPartition{r.topic, partition}, list)
	}
}

// oldestRecordRoutedWithout returns where the first queued batch begins that must be routed again, or noOrigin.
func (s *partitionSender) oldestRecordRoutedWithout(partitionCount int) recordOrigin {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, b := range s.queue {
		if b.isRoutedWithout(partitionCount) {
			return b.origins[0]
		}
	}
	return noOrigin
}

// takeRecords removes the queued batches that reach the given record or a later one. It returns their records in the
// order of the sends.
func takeRecords(senders []*partitionSender, from recordOrigin) (all []movedRecord) {
	isRecent := func(b *pendingBatch) bool { return !b.compareOnly && b.origins[len(b.origins)-1] >= from }
	for _, sender := range senders {
		sender.flush() // a new record must not join a batch that stays ahead of the moved ones
		for _, b := range sender.takeBatches(isRecent) {
			for i, record := range decodeOwnBatch(b) {
				all = append(all, movedRecord{b, i, record})
			}
		}
	}

	slices.SortFunc(all, func(a, b movedRecord) int { return cmp.Compare(a.origin(), b.origin()) })
	return all
}

// decodeOwnBatch returns the records of a batch that this producer has encoded.
func decodeOwnBatch(b *pendingBatch) []batch.Record {
	records := make([]batch.Record, b.Count)
	reader, err := batch.NewReader(b.Bytes)
	for i := 0; err == nil && i < len(records); i++ {
		_, err = reader.Next(&records[i])
	}

	if err != nil {
		panic("the producer cannot read its own batch: " + err.Error())
	}
	return records
}

func (r *rerouter) routeAgain(m *movedRecord, t *topicMetadata, partitionCount int) (route, *Error) {
	current := route{topicPartition: m.source.future.sender.topicPartition}
	switch {
	case m.origin().isPinned():
		return current, nil
	case !m.source.isRoutedWithout(partitionCount):
		current.partitionCount = m.source.partitionCount
		return current, nil
	}

	to, err := r.p.routeWith(t, recordOf(r.topic, &m.record), m.record.PayloadBytes())
	return r.p.routeOfSend(to), err
}

// addToBatches adds a record to the last of a partition's new batches, or to another one.
func (r *rerouter) addToBatches(list []*pendingBatch, m *movedRecord, to route) []*pendingBatch {
	cfg := &r.p.cfg
	maxPayloadBytes := cmp.Or(r.p.cachedMaxBatchBytes(r.topic), maxBatchBytes)
	mayJoin := func(b *pendingBatch) bool {
		// The records of a batch share its deadline; see sealOpenBatchIfOld.
		hasSimilarAge := m.source.created.Sub(b.created) < cfg.deliveryTimeout/2
		return hasSimilarAge && b.acceptsCount(to.partitionCount) &&
			b.hasRoomFor(m.record.PayloadBytes(), cfg.batchBytes, maxPayloadBytes)
	}
	if len(list) == 0 || !mayJoin(list[len(list)-1]) {
		list = append(list, &pendingBatch{builder: new(batch.Builder), created: m.source.created})
	}

	b := list[len(list)-1]
	b.add(&m.record, m.forward, m.origin())
	b.partitionCount = cmp.Or(b.partitionCount, to.partitionCount)
	return list
}

// queueMoved puts batches of moved records into a partition's queue. Unlike Send, it also works while Close flushes.
func (p *Producer) queueMoved(at topicPartition, batches []*pendingBatch) {
	p.mu.Lock()
	s := p.senders[at]
	if s == nil {
		s = p.startSender(at, false)
	}
	s.mu.Lock()
	p.mu.Unlock()

	for _, b := range batches {
		s.track(b)
		s.acceptedRecords += int64(b.builder.Len())
		if b.partitionCount != 0 {
			s.rerouter.admit(b.partitionCount)
		}
	}
	s.insertInOrder(batches...)
	s.mu.Unlock()

	if p.ctx.Err() != nil {
		s.failQueuedBatches(p.errorForUnsentRecords()) // the sender may have exited already
	}
}

// forward is the callback of a moved record. It passes the outcome to the record's own callback and Future.
func (m *movedRecord) forward(ack Ack, err error) {
	source, sender := m.source, m.source.future.sender
	result := batchResult{Ack: ack}
	if err != nil {
		result.err = source.withEarlierAttempts(asError(err))
	}

	if done := source.callbacks[m.index]; done != nil {
		done(result.ackForRecord(0))
	} else if err != nil && !sender.p.cfg.hasHook {
		result.unseen = sender.p.unseen.add(sender.topic, 1, result.err)
	}
	sender.resolve(source.future, subBatchResult{first: source.firstIndex + m.index, count: 1, batchResult: result})
}

// fail completes a record for which no partition can be chosen, as a batch of its own.
func (m *movedRecord) fail(err *Error) {
	source := m.source
	source.future.sender.completeBatch(&pendingBatch{
		Batch:      batch.Batch{Count: 1, PayloadBytes: m.record.PayloadBytes()},
		future:     source.future,
		firstIndex: source.firstIndex + m.index,
		callbacks:  source.callbacks[m.index : m.index+1],
		created:    source.created,
	}, batchResult{err: source.withEarlierAttempts(err)})
}

// recordOf is the reverse of [Record.toBatchRecord], for a custom partitioner.
func recordOf(topic string, r *batch.Record) *Record {
	formats := map[batch.Form]Format{
		batch.FormBytes: FormatBytes, batch.FormText: FormatText, batch.FormJSON: FormatJSON, batch.FormRaw: FormatAuto,
	}
	out := &Record{
		Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers,
		KeyFormat: formats[r.KeyForm], ValueFormat: formats[r.ValueForm], ContentType: r.ContentType,
	}
	if r.Timestamp != batch.NoTimestamp {
		out.Timestamp = time.UnixMilli(r.Timestamp)
	}
	return out
}
