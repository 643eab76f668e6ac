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
	// linger is how long a lane waits at the end of its partition. A record that comes meanwhile needs no claim.
	linger = 2 * time.Second
	// aheadRate is how many bytes a second a lane reads while it has untried records, only to find newer ones.
	aheadRate = 16 << 20
)

// errUnreadable ends a stint in which a read has failed.
var errUnreadable = errors.New("the partition cannot be read")

// unopened is what the reader has read, and the window has had no room for yet. It has no content, so it can wait for any time.
type unopened struct {
	records []sighting // those that pass the filter
	end     int64
}

// sighting is a record that the reader has seen.
type sighting struct {
	offset int64
	key    [8]byte // a hash
	hasKey bool
}

// keySeed is random, so that no sender can choose keys that wait for another's.
var keySeed = maphash.MakeSeed()

// sight returns the records of a page that a target gets, from an offset on.
func sight(t *Target, p *page, offset int64) unopened {
	records := p.since(offset)
	u := unopened{records: make([]sighting, 0, len(records)), end: p.end}
	for i := range records {
		if r := &records[i]; t.filter.matches(r) {
			s := sighting{offset: r.Offset, hasKey: r.Key != nil}
			binary.LittleEndian.PutUint64(s.key[:], maphash.Bytes(keySeed, r.Key))
			u.records = append(u.records, s)
		}
	}
	return u
}

// hasRoom reports whether the lane may open another record. The caller holds Worker.mu.
func (l *lane) hasRoom() bool { return l.window.Room() > 0 && (!l.inOrder || l.window.Len() == 0) }

// fill opens the records that the reader has seen, as long as there is room. The caller holds Worker.mu.
func (l *lane) fill() {
	u := &l.unopened
	from, open := l.window.Next(), l.window.Len()
	for len(u.records) > 0 && l.hasRoom() {
		r := &u.records[0]
		var key []byte
		if r.hasKey {
			key = r.key[:]
		}
		l.window.Pass(r.offset) // not every offset has a record
		if !l.window.Add(r.offset, key) {
			break
		}
		u.records = u.records[1:]
	}
	if len(u.records) == 0 && l.hasRoom() {
		l.window.Pass(u.end)
		*u = unopened{}
	}
	if passed := l.window.Next() - from; passed > int64(l.window.Len()-open) {
		signal(l.moved)
	}
}

// need is why a lane wants to read on.
type need int

const (
	needsNothing need = iota
	needsNewer        // records have failed, so it looks for new ones, which are more likely to succeed
	needsAny          // no untried record is ready
)

// need says why the lane wants to read on. The caller holds Worker.mu.
func (l *lane) need() need {
	switch {
	case !l.hasRoom() || len(l.unopened.records) > 0:
		return needsNothing
	case !l.window.CanTake(false):
		return needsAny
	case l.window.Wary():
		return needsNewer
	}
	return needsNothing
}

// readOn is the reader. It returns when the stint ends, or when the lane has had nothing to do for a while.
func (l *lane) readOn(s *stint) {
	var aheadAt time.Time // when aheadRate allows the next read
	for s.live.Err() == nil {
		l.w.mu.Lock()
		need, offset := l.need(), l.window.Next()
		l.w.mu.Unlock()
		switch wait := time.Until(aheadAt); {
		case need == needsNothing:
			l.awaitHunger(s.live, claimWait) // any time would do, because every change wakes it
		case need == needsNewer && wait > 0:
			l.awaitHunger(s.live, wait)
		default:
			bytes, atEnd := l.readPage(s, offset)
			aheadAt = time.Now().Add(time.Duration(bytes) * time.Second / aheadRate)
			if atEnd && !l.awaitRecord(s.live, offset) {
				return
			}
		}
	}
}

func (l *lane) awaitHunger(ctx context.Context, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-l.hungry:
	case <-ctx.Done():
	case <-timer.C:
	}
}

// readPage offers the window the records from an offset on, and returns the size of their page.
func (l *lane) readPage(s *stint, offset int64) (bytes int64, atEnd bool) {
	p, err := l.pages.at(s.live, s.target, offset, true)
	if earliest, isTrimmed := trimmedUpTo(err); isTrimmed {
		l.update(func() { l.window.Pass(earliest) })
		signal(l.moved)
		l.w.tellTrimmed(l.Partition, l.w.newlyTrimmed(l.Partition, offset, earliest, l.Done))
		return 0, false
	}
	if err != nil {
		l.readFailed(s, err)
		return 0, false
	}
	defer p.release()
	if p.end == offset {
		return 0, true
	}
	seen := sight(s.target, p, offset)
	l.update(func() { l.unopened, l.lastBusy = seen, time.Now() })

	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	if l.turns == 0 {
		l.pages.clear() // it waits for a place, and the lanes that have one may need the memory
	}
	return p.bytes, false
}

// awaitRecord waits for a record at the end of the partition. It returns false if the lane has been idle for too long.
func (l *lane) awaitRecord(ctx context.Context, offset int64) bool {
	for ctx.Err() == nil {
		l.w.mu.Lock()
		wait := linger
		if l.window.Len() == 0 {
			wait -= time.Since(l.lastBusy)
		}
		l.w.mu.Unlock()
		if wait <= 0 {
			return false
		}
		if l.waitForRecord(ctx, offset, wait) {
			break
		}
	}
	return true
}

// waitForRecord waits for a limited time, and reports whether the lane should read again.
func (l *lane) waitForRecord(ctx context.Context, offset int64, limit time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	switch err := l.w.o.Log.Wait(limited, l.Partition, offset); {
	case err == nil:
		return true
	case limited.Err() != nil, store.CodeOf(err) == store.CodeTopicClosed: // reading again would find nothing
		<-limited.Done()
		return false
	}
	sleep(ctx, afterError) // the next read finds the same error, and reports it
	return true
}

// trimmedUpTo returns the partition's earliest offset if an error says that a read has begun before it.
func trimmedUpTo(err error) (earliest int64, ok bool) {
	if e, is := errors.AsType[*store.Error](err); is && e.Code == store.CodeRecordsTrimmed && e.Bounds != nil {
		return e.Bounds.Earliest, true
	}
	return 0, false
}

// readFailed ends the lane, unless the read was only cut off by the end of its stint.
func (l *lane) readFailed(s *stint, err error) {
	if s.live.Err() == nil {
		l.w.report(err)
		s.fail(errUnreadable)
	}
}
