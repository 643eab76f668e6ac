package bolt

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"go.etcd.io/bbolt"
)

const (
	// mostCached is the size of the largest pack in the cache, which is that of any run without a large batch.
	mostCached = 3 * runBytes
	// aheadBytes is how much is unpacked for the next read of a fast reader: as much as it gets by default.
	aheadBytes = 1 << 20
)

// packCache has the packs that readers will probably need next, so that one with small pages does not unpack the same
// pack for each of them. An entry needs no invalidation: a pack is only ever replaced by one with fewer records, and a
// read hides the erased ones itself.
type packCache struct {
	mu    sync.Mutex
	packs [16]*pack // the newest first

	readingAhead atomic.Bool
}

// get returns a pack that has offsets of a range, or nil. A nil cache has none.
func (c *packCache) get(uid uint64, r span) *pack {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.packs[:], func(p *pack) bool { return p.has(uid, r) }); i >= 0 {
		return c.packs[i]
	}
	return nil
}

// put adds a pack, which may be nil.
func (c *packCache) put(p *pack) {
	if p == nil || p.size > mostCached {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.packs[:], p) {
		copy(c.packs[1:], c.packs[:])
		c.packs[0] = p
	}
}

// readAhead unpacks the packs that follow one, while the answer to a large read is being sent. Unpacking takes about as
// long as sending, so the reader would otherwise get half its rate. It serves one reader at a time.
func (s *Store) readAhead(last *pack) {
	if !s.packs.readingAhead.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer s.packs.readingAhead.Store(false)
		_ = s.view(func(tx *bbolt.Tx) error { // the next read meets the same error, and reports it
			rows := newRowCursor(tx, last.uid, nil)
			rows.seek(last.To)
			for size := 0; size < aheadBytes && rows.offset() != noRow && fitsCache(rows.v); {
				p := s.packs.get(last.uid, span{rows.offset(), rows.offset() + 1})
				var err error
				if p != nil {
					_, err = rows.take()
				} else {
					p, err = rows.takePack()
				}
				if err != nil {
					return err
				}
				s.packs.put(p)
				size += max(p.size, aheadBytes/8) // so that small packs do not displace all others
			}
			return nil
		})
	}()
}

// fitsCache reports whether the first piece of a row is that of a pack that the cache would take.
func fitsCache(piece []byte) bool {
	var frame zstd.Header
	return len(piece) > 0 && piece[0] == packMark && frame.Decode(piece[1:]) == nil && frame.FrameContentSize <= mostCached
}
