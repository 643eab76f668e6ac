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
	if !x.hasPermit() {
		if err := x.acquirePermit(ctx); err != nil {
			return recs, err
		}
		defer x.releasePermit()
	}
	if !several {
		if x.buffer == nil {
			x.buffer = readBuffers.Get().(*[]byte) //nolint:errcheck,forcetypeassert // nothing else is put there
		}
		r.Buffer = *x.buffer
	}
	size := int64(0)
	if err = x.reserveReadMemory(ctx, st, &r); err == nil {
		if recs, err = st.Read(ctx, r); err == nil {
			err = ctx.Err() // if the caller's access has ended, some of the records may be newer
		}
		size = estimateRecordsMemory(&recs)
		if !several {
			if recs.Buffer != nil {
				*x.buffer = recs.Buffer
			}
			recs.Buffer = nil                       // otherwise a stream would keep it while it waits
			size = max(size, int64(cap(*x.buffer))) // the whole buffer stays allocated
		}
	}
	if err == nil {
		size += x.extraBytes
		err = x.responseMemory.grow(ctx, x.keptBytes+min(size, x.responseMemory.pool.size), x.keptBytes == 0) // a batch may be larger than expected, even than the pool
	}
	if err != nil {
		recs, size = store.Records{}, 0
	}
	x.responseMemory.shrinkKeepingMinimum(x.keptBytes + size)
	return recs, err
}

// reserveReadMemory reserves the memory for a read, and lowers its MaxBytes to what there is.
func (x *Exchange) reserveReadMemory(ctx context.Context, st store.Engine, r *store.Read) error {
	pool := x.responseMemory.pool
	left := pool.size/4 - x.keptBytes // one answer must not take the memory of all
	r.MaxBytes = int(min(int64(r.MaxBytes), max(left, 1)))
	// A read may exceed MaxBytes by one batch. Counting that keeps many reads from loading very large ones at once.
	t, _ := st.Topic(ctx, r.Partition.Topic) // if this fails, so does the read
	overhead := x.keptBytes + x.extraBytes + max(1<<20, min(t.Config.MaxBatchBytes, pool.size/16))
	switch {
	case left > 0 && !pool.Scarce() && x.responseMemory.tryGrow(int64(r.MaxBytes)+overhead):
		return nil
	case x.keptBytes >= SmallRead:
		return problem.Overloaded(pool.fullMessage) // the answer has enough already
	}
	// With large reads, many slow clients would be cut off for each other, and never get a whole answer.
	r.MaxBytes = min(r.MaxBytes, SmallRead)
	return x.responseMemory.grow(ctx, int64(r.MaxBytes)+overhead, x.keptBytes == 0)
}

// estimateRecordsMemory returns about how many bytes the result of a read takes.
func estimateRecordsMemory(recs *store.Records) (n int64) {
	const batchOverheadBytes = 160 // of a [store.StoredBatch] besides its records
	for i := range recs.Batches {
		n += batchOverheadBytes + int64(len(recs.Batches[i].Bytes))
	}
	return n
}

// NeedsBesideRecords makes n more bytes count with each read, for as long as its records do.
func (x *Exchange) NeedsBesideRecords(n int64) { x.extraBytes = n }

// Keep makes the records of the last read count until the answer is written, beside those of further reads.
func (x *Exchange) Keep(recs *store.Records) { x.keptBytes += estimateRecordsMemory(recs) }

// Keeps reports whether Keep has been called for the answer.
func (x *Exchange) Keeps() bool { return x.keptBytes > 0 }

// Idle frees the memory of the body and of all records, which the handler must no longer use. A request calls it
// before it waits for records.
func (x *Exchange) Idle() {
	x.idle.Store(!x.neverIdle)
	x.body.memory.shrinkTo(0)
	x.releaseRecordMemory()
	x.responseMemory.clearWaitingForClient(x)
}

// NeverIdle marks an answer that its client cannot resume, such as an export. Unlike an event stream, it is not cut
// off to give its connection to another request of the same caller.
func (x *Exchange) NeverIdle() { x.neverIdle = true }

// NextPage frees the records of a long answer's last page, and waits until the caller's quota allows more.
func (x *Exchange) NextPage(ctx context.Context) {
	x.Idle()
	// A search may send nothing for minutes. That must not count as a client that has stopped reading.
	x.setWriteDeadline(time.Time{})
	x.Meter.Pace(ctx)
	x.extendWriteDeadline()
}

func (x *Exchange) releaseRecordMemory() {
	if x.buffer != nil && cap(*x.buffer) <= maxReadBuffer {
		readBuffers.Put(x.buffer)
	}
	x.buffer, x.keptBytes = nil, 0
	x.responseMemory.shrinkTo(0)
}
