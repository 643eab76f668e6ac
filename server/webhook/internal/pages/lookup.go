package pages

import (
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// lookupReadTimeout limits how long a [Lookup] waits to read a page of records, including the wait for memory.
const lookupReadTimeout = time.Second

// Presence says whether a record is still stored in the log.
type Presence int

// These are the possible results of [Lookup.Presence].
const (
	Stored  Presence = iota
	Erased           // the record was erased, which left a gap at its offset
	Missing          // the record was trimmed, never existed, or cannot be read
)

// Lookup checks which records of one topic are still stored. It caches its last read, so it is fast for offsets
// in ascending order. The cache does not see later erasures, so a Lookup must not outlive one request.
type Lookup struct {
	reader *Reader
	topic  string

	partition int
	covered   offsetRange   // the offsets for which the last read has cached a result
	stored    []offsetRange // the parts of the cached range whose records are not erased
}

// offsetRange is the half-open range of offsets [first, end).
type offsetRange struct{ first, end int64 }

func (r offsetRange) contains(offset int64) bool { return r.first <= offset && offset < r.end }

// Lookup returns a [Lookup] that checks whether records of the topic are still stored.
func (r *Reader) Lookup(topic string) *Lookup { return &Lookup{reader: r, topic: topic} }

// Presence reports whether the record at a partition and offset is stored, erased or missing. Kafka does not support
// erasure, so on Kafka every record is reported as stored.
func (l *Lookup) Presence(ctx context.Context, partition int, offset int64) Presence {
	if l.reader.headers == nil {
		return Stored
	}

	isCached := partition == l.partition && l.covered.contains(offset)
	if !isCached && !l.cacheStoredOffsetRanges(ctx, partition, offset) {
		return Missing
	}
	if slices.ContainsFunc(l.stored, func(s offsetRange) bool { return s.contains(offset) }) {
		return Stored
	}
	return Erased
}

// cacheStoredOffsetRanges caches which records are still stored in the batch that contains offset. It returns false if
// it cannot find such a batch. It reads only the batch header, unless some of the batch's records are erased.
func (l *Lookup) cacheStoredOffsetRanges(ctx context.Context, partition int, offset int64) bool {
	p := store.Partition{Topic: l.topic, Number: partition}
	headers, err := l.reader.headers.Headers(ctx, p, offset, 1)
	if err != nil || len(headers) == 0 {
		return false
	}

	l.partition = partition
	l.covered = offsetRange{offset, headers[0].LastOffset + 1}
	l.stored = nil
	if headers[0].Erased == 0 {
		l.stored = []offsetRange{l.covered}
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, lookupReadTimeout)
	defer cancel()
	page, release, err := l.reader.Read(ctx, l.topic, p, offset)
	if err != nil {
		// Without the batch's contents, it is unknown which of its records are erased. To be safe, treat all of
		// them as erased.
		return true
	}
	defer release()

	l.covered.end = page.End(offset)
	for i := range page.Batches {
		l.stored = append(l.stored, offsetRange{page.Batches[i].BaseOffset, page.Batches[i].LastOffset + 1})
	}
	return true
}
