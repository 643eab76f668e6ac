package server

import (
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// A readOrder keeps a key's records in order in a page of a topic that has grown: an added partition is read only after
// its parents, up to the growth; see [store.Growths].
type readOrder struct {
	growths *store.Growths
	offsets []int64 // where the reader is in each partition, which the caller updates as it fills the page
	// hadUnread tells for each partition whether it had unread records when the page began. A parent without any holds
	// nothing up, even if a repair has cut it off before the offset of the growth.
	hadUnread []bool
	// mayGetOlderRecords lifts that exception for a gateway, where records from before the growth can still be on their way,
	// or hidden by an open transaction.
	mayGetOlderRecords bool

	partitions []int // those with unread records, in the order in which to read them
	ready      int   // how many of them, from the first, had nothing to wait for when the page began
}

// newReadOrder moves the waiting partitions to the end of unread, with parents first. One page can then hold all
// records, wherever its cursor begins.
func newReadOrder(st store.Engine, t *store.Topic, unread []int, offsets []int64) readOrder {
	order := readOrder{growths: t.Growths, offsets: offsets, partitions: unread, ready: len(unread)}
	if t.Growths == nil {
		return order
	}

	order.mayGetOlderRecords = traits.Of(st).SharedByServers
	order.hadUnread = make([]bool, t.Partitions)
	for _, number := range unread {
		order.hadUnread[number] = true
	}

	var ready, waiting []int
	for _, number := range unread {
		if order.waits(number) {
			waiting = append(waiting, number)
		} else {
			ready = append(ready, number)
		}
	}

	slices.Sort(waiting)
	order.partitions, order.ready = slices.Concat(ready, waiting), len(ready)
	return order
}

// waits reports whether the reader has records left that must come before those of a partition.
func (o *readOrder) waits(partition int) bool {
	hasUnread := func(parent int, before int64) bool {
		return (o.hadUnread[parent] || o.mayGetOlderRecords) && o.offsets[parent] < before
	}
	return !o.growths.WaitOf(partition, hasUnread).IsZero()
}

// heldBackPause is how long a read waits if it cannot return any of its unread records yet.
const heldBackPause = 200 * time.Millisecond

// pauseIfAllWait slows a reader down whose page is empty although it is not the last, because the reader asks for the next
// one at once. That happens only on a gateway.
func (o *readOrder) pauseIfAllWait(ctx context.Context) {
	if o.ready > 0 || len(o.partitions) == 0 {
		return
	}

	select {
	case <-time.After(heldBackPause):
	case <-ctx.Done():
	}
}

// sharers returns how many partitions share the rest of the page when the i-th is read. Waiting partitions get only
// what the others leave, or a long backlog in their parent would be read in small pages.
func (o *readOrder) sharers(i int) int {
	if i < o.ready {
		return o.ready - i
	}
	return len(o.partitions) - i
}
