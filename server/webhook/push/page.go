package push

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

const (
	// freshFor is how long after a read its records may be sent. A record that is erased is not sent any later.
	freshFor = 250 * time.Millisecond
	// The most pages that a lane keeps above concurrency 1, and their bytes before it reads another. Its keys move at
	// different speeds, so with one page it would read back and forth for every record.
	pagesKept = 128
	bytesKept = 2 << 20
	// decodedBytes is the memory of a [Record] in a page, besides its content.
	decodedBytes = 128
	// pageRecords limits the records that are decoded from one read, whose first batch may have any number.
	pageRecords = 1024
	// fewRecords takes its place for a start that is far from all others, such as a retry. The number doubles
	// each time the lane uses up a page while that is fresh.
	fewRecords = 32
	// copyUpTo is the size of the largest record that a request copies out of its page. The page then need not wait for
	// the answer, so targets that hang cannot take the memory for pages with a few small records.
	copyUpTo = 16 << 10
)

// page has the records at the offsets from first to end, without end. It does not change, so requests can share it.
type page struct {
	first, end int64
	records    []Record
	bytes      int64 // of the batches that they are in
	asked      int   // the records that its read has asked for
	readAt     time.Time
	expiry     *time.Timer

	users atomic.Int32 // the cache is one of them
	free  func()       // gives its memory back
}

// release ends one use of the page.
func (p *page) release() {
	if p.users.Add(-1) == 0 {
		p.free()
	}
}

func (p *page) memory() int64 { return p.bytes + int64(cap(p.records))*decodedBytes }

// since returns the records from an offset on.
func (p *page) since(offset int64) []Record {
	i, _ := slices.BinarySearchFunc(p.records, offset, func(r Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return p.records[i:]
}

// find returns the record at an offset, or nil.
func (p *page) find(offset int64) *Record {
	if rest := p.since(offset); len(rest) > 0 && rest[0].Offset == offset {
		return &rest[0]
	}
	return nil
}

// lend hands the caller's use of the page on to one of its records, which must be released.
func (p *page) lend(r *Record) (_ *Record, release func()) {
	if r.size() > copyUpTo {
		return r, p.release
	}
	r = r.clone()
	p.release()
	return r, func() {}
}

// pageCache reads the pages of one partition, and keeps the last few while they are fresh.
type pageCache struct {
	o         *Options
	partition int
	inOrder   bool // the lane never goes back, so it needs no page but the last

	mu      sync.Mutex
	pages   []*page // oldest first
	reading []*reading
}

// reading is a read that is under way. It will probably bring the records from first to end, without end.
type reading struct {
	first, end int64
	done       chan struct{}
}

// at returns a fresh page that has the offset, or that ends there if the partition does. The caller must release it.
// Unless whole is set, it may read only a few records. It waits for no other read but one of the same records.
func (c *pageCache) at(ctx context.Context, t *Target, offset int64, whole bool) (*page, error) {
	for {
		p, r, isOwn := c.lookUp(offset, whole)
		switch {
		case p != nil:
			return p, nil
		case isOwn:
			p, err := c.read(ctx, t, offset, int(r.end-r.first))
			c.endReading(r)
			return p, err
		}
		select {
		case <-r.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// lookUp returns a fresh page with the offset, or else a read for it. If that read is new, the caller has to make it.
func (c *pageCache) lookUp(offset int64, whole bool) (_ *page, _ *reading, isOwn bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	records := fewRecords
	if whole {
		records = pageRecords
	}
	for _, p := range slices.Backward(c.pages) {
		if p.first <= offset && offset < p.end && time.Since(p.readAt) < freshFor {
			p.users.Add(1)
			return p, nil, false
		}
		if p.end <= offset && offset < p.end+fewRecords {
			records = max(records, min(2*p.asked, pageRecords))
		}
	}
	for _, r := range c.reading {
		if r.first <= offset && offset < min(r.end, r.first+fewRecords) {
			return nil, r, false
		}
	}
	c.makeRoom()
	r := &reading{first: offset, end: offset + int64(records), done: make(chan struct{})}
	c.reading = append(c.reading, r)
	return nil, r, true
}

// makeRoom drops old pages, whose memory the next read may need. The caller holds mu.
func (c *pageCache) makeRoom() {
	var bytes int64
	for _, p := range c.pages {
		bytes += p.memory()
	}
	for len(c.pages) > 0 && (c.inOrder || len(c.pages) >= pagesKept || bytes > bytesKept) {
		bytes -= c.pages[0].memory()
		c.remove(c.pages[0])
	}
}

func (c *pageCache) endReading(r *reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = slices.DeleteFunc(c.reading, func(other *reading) bool { return other == r })
	close(r.done)
}

// keep adds a page. It leaves by itself when it is stale, because the next read may be waiting for its memory.
func (c *pageCache) keep(p *page) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.users.Add(1)
	c.pages = append(c.pages, p)
	p.expiry = time.AfterFunc(freshFor, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.remove(p)
	})
}

// remove takes a page out, if it is still there. The caller holds mu.
func (c *pageCache) remove(p *page) {
	if i := slices.Index(c.pages, p); i >= 0 {
		c.pages = slices.Delete(c.pages, i, i+1)
		p.expiry.Stop()
		p.release()
	}
}

func (c *pageCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pages) > 0 {
		c.remove(c.pages[0])
	}
}

// read reads a page with at most some records, within the log's memory if that is limited, and keeps it.
func (c *pageCache) read(ctx context.Context, t *Target, offset int64, records int) (*page, error) {
	var (
		stored store.Records
		err    error
	)
	p := &page{first: offset, asked: records, free: func() {}}
	if records < pageRecords {
		ctx = pages.AtMost(ctx, records)
	}
	if log, counts := c.o.Log.(CountingLog); counts {
		stored, p.free, err = log.ReadCounted(ctx, t.url.String(), c.partition, offset)
	} else {
		stored, err = c.o.Log.Read(ctx, c.partition, offset)
	}
	if err != nil {
		return nil, err
	}
	if err := c.decode(&stored, p); err != nil {
		p.free()
		return nil, err
	}
	p.users.Store(1)
	if p.end > offset {
		c.keep(p)
	}
	return p, nil
}

// decode fills a page with the records of a read.
func (c *pageCache) decode(stored *store.Records, p *page) error {
	if id := stored.Bounds.TopicID; id != "" && id != c.o.TopicID {
		return store.UnknownTopic(c.o.Topic) // it was deleted, and another one has its name
	}
	p.readAt, p.end, p.bytes = time.Now(), stored.End(p.first), pages.Size(stored)
	p.records = make([]Record, 0, min(p.end-p.first, int64(p.asked)))
	_, err := pages.Each(stored, p.first, func(s *pages.Record) bool {
		if len(p.records) == p.asked {
			p.end = s.Offset
			return false
		}
		r := NewRecord(s.Record, c.partition, s.Offset, s.AppendedAt)
		r.Headers = slices.Clone(r.Headers) // the next record reuses them
		p.records = append(p.records, *r)
		return true
	})
	return err
}
