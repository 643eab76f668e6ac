package repeat

import (
	"hash/maphash"
	"runtime/debug"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

const (
	fingerprintsPerPage  = 1024
	fingerprintPageBytes = 8 * fingerprintsPerPage

	minFingerprintBytes = 16 << 20  // for two million records
	maxFingerprintBytes = 256 << 20 // for 33 million
)

// A fingerprintCache remembers hashes of stored records. Without it, every request of a reordered import would read
// most of the topic.
//
// It can only confirm a duplicate, and anything else is decided by reading. It therefore needs no invalidation: the
// retry of a deleted record is a duplicate too.
type fingerprintCache struct {
	keySeed, valueSeed maphash.Seed
	pages              map[pageID]*[fingerprintsPerPage]uint64 // 0 means unknown
	maxPages           int
}

type pageID struct {
	log    logID
	number int64
}

// newFingerprintCache returns an empty cache that may grow to a thirty-second of the process's memory limit.
func newFingerprintCache() fingerprintCache {
	memoryLimit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
	maxBytes := min(max(memoryLimit/32, minFingerprintBytes), maxFingerprintBytes)

	return fingerprintCache{
		keySeed:   maphash.MakeSeed(),
		valueSeed: maphash.MakeSeed(),
		pages:     map[pageID]*[fingerprintsPerPage]uint64{},
		maxPages:  int(maxBytes / fingerprintPageBytes),
	}
}

// of hashes the record key and the value. It tells nil from empty, and never returns 0.
func (c *fingerprintCache) of(r *batch.Record) uint64 {
	sum := uint64(0)
	if r.Key != nil {
		sum += maphash.Bytes(c.keySeed, r.Key)
	}
	if r.Value != nil {
		sum += maphash.Bytes(c.valueSeed, r.Value)
	}
	return sum | 1
}

// matches reports whether the record at an offset is known to have the record key and the value of r.
func (c *fingerprintCache) matches(log logID, offset int64, r *batch.Record) bool {
	page := c.pages[pageID{log, offset / fingerprintsPerPage}]
	return page != nil && page[offset%fingerprintsPerPage] == c.of(r)
}

// add remembers all records of a batch.
func (c *fingerprintCache) add(log logID, b *store.StoredBatch) error {
	var records batch.Reader
	if err := records.ResetVerified(b.Bytes); err != nil {
		return err
	}

	var record batch.Record
	var page *[fingerprintsPerPage]uint64
	for offset := b.BaseOffset; offset <= b.LastOffset; offset++ {
		if _, err := records.Next(&record); err != nil {
			return err
		}
		if page == nil || offset%fingerprintsPerPage == 0 {
			page = c.page(pageID{log, offset / fingerprintsPerPage})
		}
		page[offset%fingerprintsPerPage] = c.of(&record)
	}
	return nil
}

// page returns a page, which it creates if necessary. A full cache reuses a random one.
func (c *fingerprintCache) page(id pageID) *[fingerprintsPerPage]uint64 {
	page := c.pages[id]
	if page != nil {
		return page
	}

	if len(c.pages) < c.maxPages {
		page = new([fingerprintsPerPage]uint64)
	} else {
		for old, reused := range c.pages {
			delete(c.pages, old)
			clear(reused[:])
			page = reused
			break
		}
	}
	c.pages[id] = page
	return page
}
