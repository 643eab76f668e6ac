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
	// maxPageAge is how long fetched records may be sent from the cache. It is short so that a record stops
	// being delivered soon after it is erased from the log.
	maxPageAge = 250 * time.Millisecond
	// maxCachedPages and maxCachedBytes limit a partition's cache of fetched records, and are enforced before
	// each read. The cache needs many pages because concurrent delivery jumps between offsets: some record keys
	// run far ahead of others.
	maxCachedPages = 128
	maxCachedBytes = 2 << 20
	// recordOverheadBytes is the approximate memory of a decoded [Record], excluding its content.
	recordOverheadBytes = 128
	// maxPageRecords limits how many records are decoded from one read, because a single stored batch can
	// contain any number.
	maxPageRecords = 1024
	// minPageRecords is how many records are fetched for a random access, such as a retry. If the accesses turn
	// out to be sequential, each further fetch doubles in size.
	minPageRecords = 32
	// maxCopiedRecordBytes is the size up to which a record is copied out of its page before it is sent. The
	// page can then be freed without waiting for the response, so a hanging target cannot pin whole pages with
	// a few small records.
	maxCopiedRecordBytes = 16 << 10
)

// recordPage holds the records from one read, covering the offsets [first, end). It is immutable and
// reference-counted, so concurrent requests can share it.
type recordPage struct {
	first, end  int64
	records     []Record
	bytes       int64 // size of the stored batches that the page's records point into
	recordLimit int   // maximum number of records that the read requested
	readAt      time.Time
	expiry      *time.Timer

	refs atomic.Int32 // reference count; the cache holds one reference
	free func()       // returns the page's memory to the shared budget
}

// release drops one reference to the page, and frees its memory after the last one.
func (p *recordPage) release() {
	if p.refs.Add(-1) == 0 {
		p.free()
	}
}

func (p *recordPage) estimateBytes() int64 {
	return p.bytes + int64(cap(p.records))*recordOverheadBytes
}

// recordsFrom returns the page's records at or after offset.
func (p *recordPage) recordsFrom(offset int64) []Record {
	i, _ := slices.BinarySearchFunc(p.records, offset, func(r Record, offset int64) int {
		return cmp.Compare(r.Offset, offset)
	})
	return p.records[i:]
}

// recordAt returns the record at an offset, or nil.
func (p *recordPage) recordAt(offset int64) *Record {
	if rest := p.recordsFrom(offset); len(rest) > 0 && rest[0].Offset == offset {
		return &rest[0]
	}
	return nil
}

// borrowRecord returns a record of the page that stays valid until release is called. It takes over the
// caller's reference to the page. A small record is copied, so that the page can be released immediately.
func (p *recordPage) borrowRecord(r *Record) (_ *Record, release func()) {
	if r.size() > maxCopiedRecordBytes {
		return r, p.release
	}
	r = r.clone()
	p.release()
	return r, func() {}
}

// pageCache reads pages of records from one partition, and caches them for up to maxPageAge.
type pageCache struct {
	opts      *Options
	partition int
	inOrder   bool // delivery is strictly sequential, so only the latest page is worth caching

	mu    sync.Mutex
	pages []*recordPage // cached pages, oldest first
	reads []*inflightFetch
}

// inflightFetch is a read in progress, which other goroutines can wait for instead of repeating it. It is
// expected to return the offsets [first, end).
type inflightFetch struct {
	first, end int64
	done       chan struct{}
}

// getPage returns a page that covers offset, from the cache or from a new read. At the end of the partition the
// page is empty. The caller must release the page. Unless fullPage is set, a read may fetch only a few records.
// Concurrent calls wait for each other only if they need the same records.
func (c *pageCache) getPage(ctx context.Context, t *Target, offset int64, fullPage bool) (*recordPage, error) {
	for {
		p, r, mustRead := c.getCachedOrStartFetch(offset, fullPage)
		switch {
		case p != nil:
			return p, nil
		case mustRead:
			p, err := c.readPage(ctx, t, offset, int(r.end-r.first))
			c.finishFetch(r)
			return p, err
		}

		select {
		case <-r.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// getCachedOrStartFetch returns the cached page that contains offset. On a cache miss, it returns a fetch in
// progress for the caller to wait on. If there is none, it registers a new fetch and sets mustRead, which tells
// the caller to perform it.
func (c *pageCache) getCachedOrStartFetch(
	offset int64, fullPage bool,
) (_ *recordPage, _ *inflightFetch, mustRead bool) {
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
	r := &inflightFetch{first: offset, end: offset + int64(records), done: make(chan struct{})}
	c.reads = append(c.reads, r)
	return nil, r, true
}

// evictOldPages evicts the oldest pages until the cache is within its limits, because the next read may need
// their memory. The caller must hold c.mu.
func (c *pageCache) evictOldPages() {
	var bytes int64
	for _, p := range c.pages {
		bytes += p.estimateBytes()
	}

	for len(c.pages) > 0 && (c.inOrder || len(c.pages) >= maxCachedPages || bytes > maxCachedBytes) {
		bytes -= c.pages[0].estimateBytes()
		c.evictPage(c.pages[0])
	}
}

func (c *pageCache) finishFetch(r *inflightFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads = slices.DeleteFunc(c.reads, func(other *inflightFetch) bool { return other == r })
	close(r.done)
}

// addPage caches a page, and sets a timer to evict it after maxPageAge. Eviction cannot be left to the next read,
// because that read may be blocked waiting for this page's memory.
func (c *pageCache) addPage(p *recordPage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.refs.Add(1)
	c.pages = append(c.pages, p)
	p.expiry = time.AfterFunc(maxPageAge, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.evictPage(p)
	})
}

// evictPage evicts a page if it is still cached. The caller must hold c.mu.
func (c *pageCache) evictPage(p *recordPage) {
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
		c.evictPage(c.pages[0])
	}
}

// readPage reads up to the given number of records starting at offset, and caches the page unless it covers no
// offsets. If the [Log] has a memory budget, the read waits for memory.
func (c *pageCache) readPage(ctx context.Context, t *Target, offset int64, records int) (*recordPage, error) {
	var (
		stored store.Records
		err    error
	)
	p := &recordPage{first: offset, recordLimit: records, free: func() {}}
	maxRecords := 0 // a whole page
	if records < maxPageRecords {
		maxRecords = records
	}

	if log, counts := c.opts.Log.(CountingLog); counts {
		stored, p.free, err = log.ReadCounted(ctx, t.url.String(), c.partition, offset, maxRecords)
	} else {
		stored, err = c.opts.Log.Read(ctx, c.partition, offset)
	}
	if err != nil {
		return nil, err
	}

	if err := c.decodeIntoPage(&stored, p); err != nil {
		p.free()
		return nil, err
	}

	p.refs.Store(1)
	if p.end > offset {
		c.addPage(p)
	}
	return p, nil
}

// decodeIntoPage decodes stored batches into p.records, up to the page's record limit.
func (c *pageCache) decodeIntoPage(stored *store.Records, p *recordPage) error {
	if id := stored.Bounds.TopicID; id != "" && id != c.opts.TopicID {
		return store.UnknownTopic(c.opts.Topic) // the topic was deleted and recreated under the same name
	}

	p.readAt = time.Now()
	p.end = stored.End(p.first)
	p.bytes = pages.Size(stored)
	p.records = make([]Record, 0, min(p.end-p.first, int64(p.recordLimit)))
	_, err := pages.Each(stored, p.first, func(s *pages.Record) bool {
		if len(p.records) == p.recordLimit {
			p.end = s.Offset
			return false
		}
		r := NewRecord(s.Record, c.partition, s.Offset, s.AppendedAt)
		r.Headers = slices.Clone(r.Headers) // the iterator reuses the header slice for the next record
		p.records = append(p.records, *r)
		return true
	})
	return err
}
