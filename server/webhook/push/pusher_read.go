package push

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// idleTimeout is how long a pusher keeps its lease after catching up with the partition. A record that
	// arrives within this time is delivered without claiming the partition again.
	idleTimeout = 2 * time.Second
	// readAheadBytesPerSecond limits the read rate while deliveries are failing and the pusher scans ahead in
	// the partition for newer records that may succeed.
	readAheadBytesPerSecond = 16 << 20
)

// errUnreadable is the cancellation cause that stops a partition's delivery after a failed read.
var errUnreadable = errors.New("the partition cannot be read")

// readAheadBuffer lists records that have been read, but do not fit into the in-flight window yet. It holds
// only offsets and key hashes, so unlike a cached page it never needs to expire.
type readAheadBuffer struct {
	records []recordRef // only the records that match the push subscription's filter
	end     int64
}

// recordRef identifies a record by its offset and key hash, without holding its content.
type recordRef struct {
	offset  int64
	keyHash [8]byte
	hasKey  bool
}

// keyHashSeed is random, so that a sender cannot craft record keys that collide with another sender's keys and
// block them.
var keyHashSeed = maphash.MakeSeed()

// listMatchingRecords returns references to the page's records at or after offset that match the target's
// filter.
func listMatchingRecords(t *Target, p *recordPage, offset int64) readAheadBuffer {
	records := p.recordsFrom(offset)
	u := readAheadBuffer{records: make([]recordRef, 0, len(records)), end: p.end}
	for i := range records {
		if r := &records[i]; t.filter.matches(r) {
			s := recordRef{offset: r.Offset, hasKey: r.Key != nil}
			binary.LittleEndian.PutUint64(s.keyHash[:], maphash.Bytes(keyHashSeed, r.Key))
			u.records = append(u.records, s)
		}
	}
	return u
}

// inFlightWindowHasCapacity reports whether another record may enter the in-flight window. In strict-order mode, the
// window holds only one record. The caller must hold Worker.mu.
func (pp *partitionPusher) inFlightWindowHasCapacity() bool {
	return pp.window.Room() > 0 && (!pp.inOrder || pp.window.Len() == 0)
}

// fillInFlightWindow moves records from the read-ahead buffer into the in-flight window while there is capacity. The
// caller must hold Worker.mu.
func (pp *partitionPusher) fillInFlightWindow() {
	u := &pp.readAhead
	from, open := pp.window.Next(), pp.window.Len()
	for len(u.records) > 0 && pp.inFlightWindowHasCapacity() {
		r := &u.records[0]
		var key []byte
		if r.hasKey {
			key = r.keyHash[:]
		}
		pp.window.Pass(r.offset) // skip any erased or filtered offsets before this record
		if !pp.window.Add(r.offset, key) {
			break
		}
		u.records = u.records[1:]
	}

	if len(u.records) == 0 && pp.inFlightWindowHasCapacity() {
		pp.window.Pass(u.end)
		*u = readAheadBuffer{}
	}

	if passed := pp.window.Next() - from; passed > int64(pp.window.Len()-open) {
		notifyNonBlocking(pp.progressMade)
	}
}

// fetchUrgency says how urgently more records should be read from a partition.
type fetchUrgency int

const (
	needsNoRecords    fetchUrgency = iota
	needsNewerRecords              // recent records have failed, so read ahead for newer ones that may succeed
	needsAnyRecords                // no record is ready for a first attempt, so read immediately
)

// currentFetchUrgency returns how urgently the pusher needs more records from its partition. The caller must
// hold Worker.mu.
func (pp *partitionPusher) currentFetchUrgency() fetchUrgency {
	switch {
	case !pp.inFlightWindowHasCapacity() || len(pp.readAhead.records) > 0:
		return needsNoRecords
	case !pp.window.CanTake(false):
		return needsAnyRecords
	case pp.window.HasRecentFailure():
		return needsNewerRecords
	}
	return needsNoRecords
}

// readLoop reads the partition's records, and queues them for delivery, as they are needed. It returns when the
// settings change, the lease is lost, a read fails, or the partition has been idle for idleTimeout.
func (pp *partitionPusher) readLoop(active *activeConfig) {
	var nextReadAheadAt time.Time // when the read-ahead rate limit allows the next read
	for active.activeCtx.Err() == nil {
		pp.w.mu.Lock()
		need, offset := pp.currentFetchUrgency(), pp.window.Next()
		pp.w.mu.Unlock()

		switch wait := time.Until(nextReadAheadAt); {
		case need == needsNoRecords:
			// The timeout is arbitrary, because the reader is woken whenever more records are needed.
			pp.waitForReaderWakeup(active.activeCtx, claimWait)
		case need == needsNewerRecords && wait > 0:
			pp.waitForReaderWakeup(active.activeCtx, wait)
		default:
			bytes, atEnd := pp.fetchAndQueueRecords(active, offset)
			nextReadAheadAt = time.Now().Add(time.Duration(bytes) * time.Second / readAheadBytesPerSecond)
			if atEnd && !pp.waitForRecordOrIdleTimeout(active.activeCtx, offset) {
				return
			}
		}
	}
}

func (pp *partitionPusher) waitForReaderWakeup(ctx context.Context, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-pp.wakeReader:
	case <-ctx.Done():
	case <-timer.C:
	}
}

// fetchAndQueueRecords reads the page at offset, and queues its matching records for delivery. It returns the
// page's size, and whether offset is the end of the partition.
func (pp *partitionPusher) fetchAndQueueRecords(active *activeConfig, offset int64) (bytes int64, atEnd bool) {
	p, err := pp.pages.getPage(active.activeCtx, active.target, offset, true)
	if earliest, isTrimmed := earliestOffsetFromTrimError(err); isTrimmed {
		pp.updateStateAndScheduleRequests(func() { pp.window.Pass(earliest) })
		notifyNonBlocking(pp.progressMade)
		lost := pp.w.countRecordsLostToRetention(pp.Partition, offset, earliest, pp.Done)
		pp.w.reportTrimmedRecords(pp.Partition, lost)
		return 0, false
	}
	if err != nil {
		pp.onReadError(active, err)
		return 0, false
	}
	defer p.release()

	if p.end == offset {
		return 0, true
	}
	seen := listMatchingRecords(active.target, p, offset)
	pp.updateStateAndScheduleRequests(func() { pp.readAhead, pp.lastActiveAt = seen, time.Now() })

	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	if pp.sendLoops == 0 {
		// This partition is not sending at the moment, so drop its cached records to free memory for other
		// partitions.
		pp.pages.clear()
	}
	return p.bytes, false
}

// waitForRecordOrIdleTimeout waits for a new record at the end of the partition. It returns false once the pusher has
// had nothing to do for idleTimeout.
func (pp *partitionPusher) waitForRecordOrIdleTimeout(ctx context.Context, offset int64) bool {
	for ctx.Err() == nil {
		pp.w.mu.Lock()
		wait := idleTimeout
		if pp.window.Len() == 0 {
			wait -= time.Since(pp.lastActiveAt)
		}
		pp.w.mu.Unlock()

		if wait <= 0 {
			return false
		}
		if pp.waitForRecord(ctx, offset, wait) {
			break
		}
	}
	return true
}

// waitForRecord waits up to limit for a record at offset, and reports whether the caller should read again.
func (pp *partitionPusher) waitForRecord(ctx context.Context, offset int64, limit time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch err := pp.w.opts.Log.Wait(limited, pp.Partition, offset); {
	case err == nil:
		return true
	case limited.Err() != nil, store.CodeOf(err) == store.CodeTopicClosed:
		// The wait timed out or the topic is closed, so another read would find nothing.
		<-limited.Done()
		return false
	}
	sleep(ctx, errorRetryDelay) // the next read will hit the same error, and report it
	return true
}

// earliestOffsetFromTrimError returns the partition's earliest retained offset if err says that the requested
// records have been trimmed.
func earliestOffsetFromTrimError(err error) (earliest int64, ok bool) {
	if e, is := errors.AsType[*store.Error](err); is && e.Code == store.CodeRecordsTrimmed && e.Bounds != nil {
		return e.Bounds.Earliest, true
	}
	return 0, false
}

// onReadError reports a failed read, and stops the partition's pusher. It ignores the error if the read's
// context has already been cancelled.
func (pp *partitionPusher) onReadError(active *activeConfig, err error) {
	if active.activeCtx.Err() == nil {
		pp.w.reportStorageHealth(err)
		active.deactivate(errUnreadable)
	}
}
