package request

import (
	"context"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// SmallRead is how many bytes a read returns at most when memory is short. It also suits each read of a stream,
// which holds them while it writes to a slow client.
const SmallRead = 256 << 10

// readBuffers are reused by reads, which saves allocating and clearing large buffers.
var readBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxReadBuffer is the size in bytes of the largest buffer that goes back to readBuffers.
const maxReadBuffer = 4 << 20

// ReadRecords reads from the engine within the memory for answers. If that is short, it reads at most [SmallRead],
// and may have to wait. The next read overwrites the records, unless several is set; see [Exchange.Keep].
func (x *Exchange) ReadRecords(ctx context.Context, st store.Engine, r store.Read, several bool) (recs store.Records, err error) {
	x.idle.Store(x.status != 0 && !x.neverIdle) // an event stream that has sent something can go on in another connection
	if !x.hasSlot() {
		if err := x.takeSlot(ctx); err != nil {
			return recs, err
		}
		defer x.releaseSlot()
	}
	if !several {
		if x.buffer == nil {
			x.buffer = readBuffers.Get().(*[]byte) //nolint:errcheck,forcetypeassert // nothing else is put there
		}
		r.Buffer = *x.buffer
	}
	size := int64(0)
	if err = x.reserveRead(ctx, st, &r); err == nil {
		if recs, err = st.Read(ctx, r); err == nil {
			err = ctx.Err() // if the caller's access has ended, some of the records may be newer
		}
		size = memoryOf(&recs)
		if !several {
			if recs.Buffer != nil {
				*x.buffer = recs.Buffer
			}
			recs.Buffer = nil                       // otherwise a stream would keep it while it waits
			size = max(size, int64(cap(*x.buffer))) // the whole buffer stays allocated
		}
	}
	if err == nil {
		size += x.extra
		err = x.answer.grow(ctx, x.kept+min(size, x.answer.pool.size), x.kept == 0) // a batch may be larger than expected, even than the pool
	}
	if err != nil {
		recs, size = store.Records{}, 0
	}
	x.answer.shrink(x.kept + size)
	return recs, err
}

// reserveRead reserves the memory for a read, and lowers its MaxBytes to what there is.
func (x *Exchange) reserveRead(ctx context.Context, st store.Engine, r *store.Read) error {
	pool := x.answer.pool
	left := pool.size/4 - x.kept // one answer must not take the memory of all
	r.MaxBytes = int(min(int64(r.MaxBytes), max(left, 1)))
	// A read may exceed MaxBytes by one batch. Counting that keeps many reads from loading very large ones at once.
	t, _ := st.Topic(ctx, r.Partition.Topic) // if this fails, so does the read
	besides := x.kept + x.extra + max(1<<20, min(t.Config.MaxBatchBytes, pool.size/16))
	switch {
	case left > 0 && !pool.Scarce() && x.answer.try(int64(r.MaxBytes)+besides):
		return nil
	case x.kept >= SmallRead:
		return problem.Overloaded(pool.full) // the answer has enough already
	}
	// With large reads, many slow clients would be cut off for each other, and never get a whole answer.
	r.MaxBytes = min(r.MaxBytes, SmallRead)
	return x.answer.grow(ctx, int64(r.MaxBytes)+besides, x.kept == 0)
}

// memoryOf returns about how many bytes the result of a read takes.
func memoryOf(recs *store.Records) (n int64) {
	const each = 160 // of a [store.StoredBatch] besides its records
	for i := range recs.Batches {
		n += each + int64(len(recs.Batches[i].Bytes))
	}
	return n
}

// NeedsBesideRecords makes n more bytes count with each read, for as long as its records do.
func (x *Exchange) NeedsBesideRecords(n int64) { x.extra = n }

// Keep makes the records of the last read count until the answer is written, beside those of further reads.
func (x *Exchange) Keep(recs *store.Records) { x.kept += memoryOf(recs) }

// Keeps reports whether Keep has been called for the answer.
func (x *Exchange) Keeps() bool { return x.kept > 0 }

// Idle frees the memory of the body and of all records, which the handler must no longer use. A request calls it
// before it waits for records.
func (x *Exchange) Idle() {
	x.idle.Store(!x.neverIdle)
	x.body.held.release(0)
	x.dropRecords()
	x.answer.resume(x)
}

// NeverIdle marks an answer that its client cannot resume, such as an export. Unlike an event stream, it is not cut
// off to give its connection to another request of the same caller.
func (x *Exchange) NeverIdle() { x.neverIdle = true }

// NextPage frees the records of a long answer's last page, and waits until the caller's quota allows more.
func (x *Exchange) NextPage(ctx context.Context) {
	x.Idle()
	// A search may send nothing for minutes. That must not count as a client that has stopped reading.
	x.writeBy(time.Time{})
	x.Meter.Pace(ctx)
	x.extendWrite()
}

func (x *Exchange) dropRecords() {
	if x.buffer != nil && cap(*x.buffer) <= maxReadBuffer {
		readBuffers.Put(x.buffer)
	}
	x.buffer, x.kept = nil, 0
	x.answer.release(0)
}
