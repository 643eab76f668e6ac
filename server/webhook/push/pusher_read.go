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
	// idleTimeout is how long a lane waits at the end of its partition. A record that comes meanwhile needs no claim.
	idleTimeout = 2 * time.Second
	// readAheadBytesPerSecond is how many bytes a second a lane reads while it has untried records, only to find newer ones.
	readAheadBytesPerSecond = 16 << 20
)

// errUnreadable ends a stint in which a read has failed.
var errUnreadable = errors.New("the partition cannot be read")

// readAheadBuffer is what the reader has read, and the window has had no room for yet. It has no content, so it can wait for any time.
type readAheadBuffer struct {
	records []recordRef // those that pass the filter
	end     int64
}

// recordRef is a record that the reader has seen.
type recordRef struct {
	offset  int64
	keyHash [8]byte // a hash
	hasKey  bool
}

// keyHashSeed is random, so that no sender can choose keys that wait for another's.
var keyHashSeed = maphash.MakeSeed()

// listMatchingRecords returns the records of a page that a target gets, from an offset on.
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

// windowHasCapacity reports whether the lane may open another record. The caller holds Worker.mu.
func (pp *partitionPusher) windowHasCapacity() bool {
	return pp.window.Room() > 0 && (!pp.inOrder || pp.window.Len() == 0)
}

// fillWindow opens the records that the reader has seen, as long as there is room. The caller holds Worker.mu.
func (pp *partitionPusher) fillWindow() {
	u := &pp.readAhead
	from, open := pp.window.Next(), pp.window.Len()
	for len(u.records) > 0 && pp.windowHasCapacity() {
		r := &u.records[0]
		var key []byte
		if r.hasKey {
			key = r.keyHash[:]
		}
		pp.window.Pass(r.offset) // not every offset has a record
		if !pp.window.Add(r.offset, key) {
			break
		}
		u.records = u.records[1:]
	}
	if len(u.records) == 0 && pp.windowHasCapacity() {
		pp.window.Pass(u.end)
		*u = readAheadBuffer{}
	}
	if passed := pp.window.Next() - from; passed > int64(pp.window.Len()-open) {
		signal(pp.progressMade)
	}
}

// readDemand is why a lane wants to read on.
type readDemand int

const (
	needsNoRecords    readDemand = iota
	needsNewerRecords            // records have failed, so it looks for new ones, which are more likely to succeed
	needsAnyRecords              // no untried record is ready
)

// currentReadDemand says why the lane wants to read on. The caller holds Worker.mu.
func (pp *partitionPusher) currentReadDemand() readDemand {
	switch {
	case !pp.windowHasCapacity() || len(pp.readAhead.records) > 0:
		return needsNoRecords
	case !pp.window.CanTake(false):
		return needsAnyRecords
	case pp.window.Wary():
		return needsNewerRecords
	}
	return needsNoRecords
}

// readLoop is the reader. It returns when the stint ends, or when the lane has had nothing to do for a while.
func (pp *partitionPusher) readLoop(active *activeConfig) {
	var nextReadAheadAt time.Time // when aheadRate allows the next read
	for active.activeCtx.Err() == nil {
		pp.w.mu.Lock()
		need, offset := pp.currentReadDemand(), pp.window.Next()
		pp.w.mu.Unlock()
		switch wait := time.Until(nextReadAheadAt); {
		case need == needsNoRecords:
			pp.waitForReaderWakeup(active.activeCtx, claimWait) // any time would do, because every change wakes it
		case need == needsNewerRecords && wait > 0:
			pp.waitForReaderWakeup(active.activeCtx, wait)
		default:
			bytes, atEnd := pp.readPage(active, offset)
			nextReadAheadAt = time.Now().Add(time.Duration(bytes) * time.Second / readAheadBytesPerSecond)
			if atEnd && !pp.awaitRecordUntilIdle(active.activeCtx, offset) {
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

// readPage offers the window the records from an offset on, and returns the size of their page.
func (pp *partitionPusher) readPage(active *activeConfig, offset int64) (bytes int64, atEnd bool) {
	p, err := pp.pages.getPage(active.activeCtx, active.target, offset, true)
	if earliest, isTrimmed := earliestOffsetFromTrimError(err); isTrimmed {
		pp.updateAndSchedule(func() { pp.window.Pass(earliest) })
		signal(pp.progressMade)
		pp.w.reportTrimmedRecords(pp.Partition, pp.w.countNewlyTrimmed(pp.Partition, offset, earliest, pp.Done))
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
	pp.updateAndSchedule(func() { pp.readAhead, pp.lastActiveAt = seen, time.Now() })

	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	if pp.sendLoops == 0 {
		pp.pages.clear() // it waits for a place, and the lanes that have one may need the memory
	}
	return p.bytes, false
}

// awaitRecordUntilIdle waits for a record at the end of the partition. It returns false if the lane has been idle for too long.
func (pp *partitionPusher) awaitRecordUntilIdle(ctx context.Context, offset int64) bool {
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

// waitForRecord waits for a limited time, and reports whether the lane should read again.
func (pp *partitionPusher) waitForRecord(ctx context.Context, offset int64, limit time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch err := pp.w.opts.Log.Wait(limited, pp.Partition, offset); {
	case err == nil:
		return true
	case limited.Err() != nil, store.CodeOf(err) == store.CodeTopicClosed: // reading again would find nothing
		<-limited.Done()
		return false
	}
	sleep(ctx, errorRetryDelay) // the next read finds the same error, and reports it
	return true
}

// earliestOffsetFromTrimError returns the partition's earliest offset if an error says that a read has begun before it.
func earliestOffsetFromTrimError(err error) (earliest int64, ok bool) {
	if e, is := errors.AsType[*store.Error](err); is && e.Code == store.CodeRecordsTrimmed && e.Bounds != nil {
		return e.Bounds.Earliest, true
	}
	return 0, false
}

// onReadError ends the lane, unless the read was only cut off by the end of its stint.
func (pp *partitionPusher) onReadError(active *activeConfig, err error) {
	if active.activeCtx.Err() == nil {
		pp.w.reportLogHealth(err)
		active.deactivate(errUnreadable)
	}
}
