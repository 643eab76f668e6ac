package request

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// SmallRead is the size in bytes to which reads are limited when memory is short. It is also a good read size
// for streams, which keep the records in memory while writing to a possibly slow client.
const SmallRead = 256 << 10

// These buffers are reused by reads, which saves allocating and clearing large ones. A single read is charged for all
// of its buffer. Combined reads therefore have their own, or their large pages would raise the charge of every stalled
// event stream.
var singleReadBuffers, combinedReadBuffers bufferPool

// maxReadBuffer is the size in bytes of the largest buffer that goes back to a bufferPool.
const maxReadBuffer = 4 << 20

type bufferPool struct{ buffers sync.Pool }

func (p *bufferPool) get() *[]byte {
	if buffer, ok := p.buffers.Get().(*[]byte); ok {
		return buffer
	}
	return new([]byte)
}

func (p *bufferPool) put(buffer *[]byte) {
	if buffer != nil && cap(*buffer) <= maxReadBuffer {
		p.buffers.Put(buffer)
	}
}

// ReadRecords reads records from the storage engine and charges them to the response memory pool. If memory is
// short, it limits the read to [SmallRead] bytes and may block.
//
// By default, the next call reuses the buffer and overwrites the returned records. To combine multiple reads in
// one response, pass several=true and call [Exchange.Keep].
func (x *Exchange) ReadRecords(
	ctx context.Context, st store.Engine, r store.Read, several bool,
) (recs store.Records, err error) {
	// An event stream that has already sent data is safe to abort, because its client can resume on a new
	// connection.
	x.idle.Store(x.status != 0 && !x.neverIdle)
	if !x.hasConcurrencyPermit() {
		if err := x.acquireConcurrencyPermit(ctx); err != nil {
			return recs, err
		}
		defer x.releaseConcurrencyPermit()
	}

	recs, size, err := x.reserveAndRead(ctx, st, r, several)
	x.responseMemory.releaseUnusedMemory(x.keptBytes + size)
	return recs, err
}

// reserveAndRead reads records, and returns them with the number of bytes that must stay reserved for them. The caller
// must release the rest of the reservation, even after an error.
func (x *Exchange) reserveAndRead(
	ctx context.Context, st store.Engine, r store.Read, several bool,
) (store.Records, int64, error) {
	if err := x.reserveReadMemory(ctx, st, &r); err != nil {
		return store.Records{}, 0, err
	}

	var recs store.Records
	var err error
	if several {
		recs, err = readIntoOwnMemory(ctx, st, r)
	} else {
		recs, err = x.readIntoBuffer(ctx, st, r)
	}
	if err != nil {
		return store.Records{}, 0, err
	}

	// Fail if the caller's access was revoked during the read, because some records may have been appended after
	// the revocation.
	if err := ctx.Err(); err != nil {
		return store.Records{}, 0, err
	}

	size := estimateRecordsMemory(&recs)
	if !several {
		// Charge the buffer's full capacity, because all of it stays allocated.
		size = max(size, int64(cap(*x.buffer)))
	}
	size += x.extraBytes

	// Adjust the memory reservation to the size actually read, which may exceed the estimate. Cap it at the
	// pool's size, so that even a larger batch can be served.
	err = x.responseMemory.growForLoadedRecords(ctx, x.keptBytes+min(size, x.responseMemory.pool.size), x.keptBytes == 0)
	if err != nil {
		return store.Records{}, 0, err
	}
	return recs, size, nil
}

// readIntoBuffer reads into x.buffer, and replaces that if the storage engine needed a larger one.
func (x *Exchange) readIntoBuffer(ctx context.Context, st store.Engine, r store.Read) (store.Records, error) {
	if x.buffer == nil {
		x.buffer = singleReadBuffers.get()
	}
	r.Buffer = *x.buffer

	recs, err := st.Read(ctx, r)
	if recs.Buffer != nil {
		*x.buffer = recs.Buffer
		// Drop this reference, or a stream would keep the buffer alive while it waits for new records.
		recs.Buffer = nil
	}
	return recs, err
}

// readIntoOwnMemory returns records that later reads cannot overwrite. If they nearly fill the pooled buffer, they take
// it over, as recs.Buffer. Otherwise they are copied out of it. They are charged only for their own size, so a thousand
// stalled streams must not each hold a large buffer for one small record.
func readIntoOwnMemory(ctx context.Context, st store.Engine, r store.Read) (store.Records, error) {
	buffer := combinedReadBuffers.get()
	r.Buffer = *buffer
	recs, err := st.Read(ctx, r)

	used := len(recs.Buffer)
	if used == 0 && len(recs.Batches) > 0 {
		// The engine does not say where the batches are. They may be in the buffer, so no other read may get it.
		recs.Buffer = nil
		return recs, err
	}
	if used > 0 {
		// This allows for the room that append leaves when it grows a slice.
		if cap(recs.Buffer) <= used+used/3 {
			return recs, err
		}
		*buffer = recs.Buffer
		copyBatches(recs.Batches, used)
	}

	recs.Buffer = nil
	combinedReadBuffers.put(buffer)
	return recs, err
}

// copyBatches moves the bytes of the batches, which have the given total size, to new memory.
func copyBatches(batches []store.StoredBatch, size int) {
	copied := make([]byte, 0, size)
	for i := range batches {
		start := len(copied)
		copied = append(copied, batches[i].Bytes...)
		batches[i].Bytes = slices.Clip(copied[start:])
	}
}

// reserveReadMemory reserves memory for a read from the storage engine, and lowers r.MaxBytes if memory is
// short.
func (x *Exchange) reserveReadMemory(ctx context.Context, st store.Engine, r *store.Read) error {
	pool := x.responseMemory.pool
	left := pool.size/4 - x.keptBytes // one response may use at most a quarter of the pool
	r.MaxBytes = int(min(int64(r.MaxBytes), max(left, 1)))

	// A read may exceed MaxBytes by one batch. Reserving memory for that batch prevents many concurrent reads
	// from each loading a very large one.
	t, _ := st.Topic(ctx, r.Partition.Topic) // if the lookup fails, the read that follows reports the error
	overhead := x.keptBytes + x.extraBytes + max(1<<20, min(t.Config.MaxBatchBytes, pool.size/16))
	switch {
	case left > 0 && !pool.Scarce() && x.responseMemory.tryGrow(int64(r.MaxBytes)+overhead):
		return nil
	case x.keptBytes >= SmallRead:
		// Memory is short, but earlier reads have collected enough records. Fail this read instead of waiting,
		// so that the handler responds with those records.
		return problem.Overloaded(pool.fullMessage)
	}

	// Memory is short, so fall back to a small read. With large reads, slow clients would keep evicting each
	// other, and no response would ever finish.
	r.MaxBytes = min(r.MaxBytes, SmallRead)
	return x.responseMemory.grow(ctx, int64(r.MaxBytes)+overhead, x.keptBytes == 0)
}

// estimateRecordsMemory returns about how many bytes the result of a read takes.
func estimateRecordsMemory(recs *store.Records) (n int64) {
	const batchOverheadBytes = 160 // approximate size of a [store.StoredBatch] without its record data
	for i := range recs.Batches {
		n += batchOverheadBytes + int64(len(recs.Batches[i].Bytes))
	}
	return n
}

// SetExtraReadMemory makes each later read reserve n extra bytes of working memory, which are released together
// with the records.
func (x *Exchange) SetExtraReadMemory(n int64) { x.extraBytes = n }

// Keep keeps the memory of recs reserved across later reads, until the response has been written. Use it when
// one response combines several reads.
func (x *Exchange) Keep(recs *store.Records) {
	x.keptBytes += estimateRecordsMemory(recs)
	if recs.Buffer != nil {
		x.keptBuffers = append(x.keptBuffers, new(recs.Buffer))
		recs.Buffer = nil
	}
}

// Keeps reports whether the response holds records from earlier reads that were retained with [Exchange.Keep].
func (x *Exchange) Keeps() bool { return x.keptBytes > 0 }

// Idle releases the memory of the request body and of all records read so far, which the handler must no longer
// use. Handlers call it before they block waiting for new records.
func (x *Exchange) Idle() {
	x.idle.Store(!x.neverIdle)
	x.body.memory.shrinkTo(0)
	x.releaseRecordMemory()
	x.responseMemory.clearBlockedOnClientIO(x)
}

// MarkNeverIdle marks a response that the client cannot resume, such as an export. Unlike an event stream, it is
// not aborted to free a connection for another request from the same caller.
func (x *Exchange) MarkNeverIdle() { x.neverIdle = true }

// NextPage is called between the pages of a long response. It releases the previous page's records, and blocks
// until the caller's byte quota allows more.
func (x *Exchange) NextPage(ctx context.Context) {
	x.Idle()
	// Clear the write deadline, and restart it for the next page. A filtered read may find nothing to send for
	// minutes, which must not be mistaken for a client that has stopped reading.
	x.setWriteDeadline(time.Time{})
	x.Meter.Pace(ctx)
	x.extendWriteDeadline()
}

func (x *Exchange) releaseRecordMemory() {
	singleReadBuffers.put(x.buffer)
	for _, buffer := range x.keptBuffers {
		combinedReadBuffers.put(buffer)
	}
	x.buffer, x.keptBuffers, x.keptBytes = nil, nil, 0
	x.responseMemory.shrinkTo(0)
}
