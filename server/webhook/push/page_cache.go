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
	// maxPageAge is how long after a read its records may be sent. A record that is erased is not sent any later.
	maxPageAge = 250 * time.Millisecond
	// The most pages that a lane keeps above concurrency 1, and their bytes before it reads another. Its keys move at
	// different speeds, so with one page it would read back and forth for every record.
	maxCachedPages = 128
	maxCachedBytes = 2 << 20
	// recordOverheadBytes is the memory of a [Record] in a page, besides its content.
	recordOverheadBytes = 128
	// maxPageRecords limits the records that are decoded from one read, whose first batch may have any number.
	maxPageRecords = 1024
	// minPageRecords takes its place for a start that is far from all others, such as a retry. The number doubles
	// each time the lane uses up a page while that is fresh.
	minPageRecords = 32
	// maxCopiedRecordBytes is the size of the largest record that a request copies out of its page. The page then need not wait for
	// the answer, so targets that hang cannot take the memory for pages with a few small records.
	maxCopiedRecordBytes = 16 << 10
)

// recordPage has the records at the offsets from first to end, without end. It does not change, so requests can share it.
type recordPage struct {
	first, end  int64
	records     []Record
	bytes       int64 // of the batches that they are in
	recordLimit int   // the records that its read has asked for
	readAt      time.Time
	expiry      *time.Timer

	refs atomic.Int32 // the cache is one of them
	free func()       // gives its memory back
}

// release ends one use of the page.
func (p *recordPage) release() {
	if p.refs.Add(-1) == 0 {
		p.free()
	}
}

func (p *recordPage) estimateBytes() int64 {
	return p.bytes + int64(cap(p.records))*recordOverheadBytes
}

// recordsFrom returns the records from an offset on.
func (p *recordPage) recordsFrom(offset int64) []Record {
	i, _ := slices.BinarySearchFunc(p.records, offset, func(r Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	return p.records[i:]
}

// find returns the record at an offset, or nil.
func (p *recordPage) find(offset int64) *Record {
	if rest := p.recordsFrom(offset); len(rest) > 0 && rest[0].Offset == offset {
		return &rest[0]
	}
	return nil
}

// borrowRecord hands the caller's use of the page on to one of its records, which must be released.
func (p *recordPage) borrowRecord(r *Record) (_ *Record, release func()) {
	if r.size() > maxCopiedRecordBytes {
		return r, p.release
	}
	r = r.clone()
	p.release()
	return r, func() {}
}

// pageCache reads the pages of one partition, and keeps the last few while they are fresh.
type pageCache struct {
	opts      *Options
	partition int
	inOrder   bool // the lane never goes back, so it needs no page but the last

	mu    sync.Mutex
	pages []*recordPage // oldest first
	reads []*inflightRead
}

// inflightRead is a read that is under way. It will probably bring the records from first to end, without end.
type inflightRead struct {
	first, end int64
	done       chan struct{}
}

// getPage returns a fresh page that has the offset, or that ends there if the partition does. The caller must release it.
// Unless whole is set, it may read only a few records. It waits for no other read but one of the same records.
func (c *pageCache) getPage(ctx context.Context, t *Target, offset int64, fullPage bool) (*recordPage, error) {
	for {
		p, r, mustRead := c.findPageOrRegisterRead(offset, fullPage)
		switch {
		case p != nil:
			return p, nil
		case mustRead:
			p, err := c.readPage(ctx, t, offset, int(r.end-r.first))
			c.finishRead(r)
			return p, err
		}
		select {
		case <-r.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// findPageOrRegisterRead returns a fresh page with the offset, or else a read for it. If that read is new, the caller has to make it.
func (c *pageCache) findPageOrRegisterRead(offset int64, fullPage bool) (_ *recordPage, _ *inflightRead, mustRead bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	records := minPageRecords
	if fullPage {
		records = maxPageRecords
	}
	for _, p := range slices.Backward(c.pages) {
		if p.first <= offset && offset < p.end && time.Since(p.readAt) < maxPageAge {
			p.refs.Add(1)
			return p, nil, false
		}
		if p.end <= offset && offset < p.end+minPageRecords {
			records = max(records, min(2*p.recordLimit, maxPageRecords))
		}
	}
	for _, r := range c.reads {
		if r.first <= offset && offset < min(r.end, r.first+minPageRecords) {
			return nil, r, false
		}
	}
	c.evictOldPages()
	r := &inflightRead{first: offset, end: offset + int64(records), done: make(chan struct{})}
	c.reads = append(c.reads, r)
	return nil, r, true
}

// evictOldPages drops old pages, whose memory the next read may need. The caller holds mu.
func (c *pageCache) evictOldPages() {
	var bytes int64
	for _, p := range c.pages {
		bytes += p.estimateBytes()
	}
	for len(c.pages) > 0 && (c.inOrder || len(c.pages) >= maxCachedPages || bytes > maxCachedBytes) {
		bytes -= c.pages[0].estimateBytes()
		c.remove(c.pages[0])
	}
}

func (c *pageCache) finishRead(r *inflightRead) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads = slices.DeleteFunc(c.reads, func(other *inflightRead) bool { return other == r })
	close(r.done)
}

// add adds a page. It leaves by itself when it is stale, because the next read may be waiting for its memory.
func (c *pageCache) add(p *recordPage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.refs.Add(1)
	c.pages = append(c.pages, p)
	p.expiry = time.AfterFunc(maxPageAge, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.remove(p)
	})
}

// remove takes a page out, if it is still there. The caller holds mu.
func (c *pageCache) remove(p *recordPage) {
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

// readPage reads a page with at most some records, within the log's memory if that is limited, and keeps it.
func (c *pageCache) readPage(ctx context.Context, t *Target, offset int64, records int) (*recordPage, error) {
	var (
		stored store.Records
		err    error
	)
	p := &recordPage{first: offset, recordLimit: records, free: func() {}}
	if records < maxPageRecords {
		ctx = pages.AtMost(ctx, records)
	}
	if log, counts := c.opts.Log.(CountingLog); counts {
		stored, p.free, err = log.ReadCounted(ctx, t.url.String(), c.partition, offset)
	} else {
		stored, err = c.opts.Log.Read(ctx, c.partition, offset)
	}
	if err != nil {
		return nil, err
	}
	if err := c.decode(&stored, p); err != nil {
		p.free()
		return nil, err
	}
	p.refs.Store(1)
	if p.end > offset {
		c.add(p)
	}
	return p, nil
}

// decode fills a page with the records of a read.
func (c *pageCache) decode(stored *store.Records, p *recordPage) error {
	if id := stored.Bounds.TopicID; id != "" && id != c.opts.TopicID {
		return store.UnknownTopic(c.opts.Topic) // it was deleted, and another one has its name
	}
	p.readAt, p.end, p.bytes = time.Now(), stored.End(p.first), pages.Size(stored)
	p.records = make([]Record, 0, min(p.end-p.first, int64(p.recordLimit)))
	_, err := pages.Each(stored, p.first, func(s *pages.Record) bool {
		if len(p.records) == p.recordLimit {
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
