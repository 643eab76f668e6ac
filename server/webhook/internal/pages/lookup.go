package pages

import (
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// lookupReadTimeout is how long a lookup waits for the memory of a page.
const lookupReadTimeout = time.Second

// Presence says whether the log still has a record.
type Presence int

// The answers of a [Lookup].
const (
	Stored  Presence = iota
	Erased           // its offset is a hole
	Missing          // it was trimmed, never existed, or cannot be read
)

// Lookup finds out which records of one topic are still stored. It remembers its last read, so it is fast for offsets
// in ascending order, and must not be kept beyond one request.
type Lookup struct {
	reader *Reader
	topic  string

	partition int
	covered   offsetRange   // the offsets that the last read has covered
	stored    []offsetRange // those of them that have records
}

// offsetRange is the offsets from first to end, without end.
type offsetRange struct{ first, end int64 }

func (r offsetRange) contains(offset int64) bool { return r.first <= offset && offset < r.end }

// Lookup returns a lookup for a topic.
func (r *Reader) Lookup(topic string) *Lookup { return &Lookup{reader: r, topic: topic} }

// Of returns the presence of a record. A Kafka cluster cannot erase, so there all records count as stored.
func (l *Lookup) Of(ctx context.Context, partition int, offset int64) Presence {
	if l.reader.headers == nil {
		return Stored
	}
	if (partition != l.partition || !l.covered.contains(offset)) && !l.loadStoredRanges(ctx, partition, offset) {
		return Missing
	}
	if slices.ContainsFunc(l.stored, func(s offsetRange) bool { return s.contains(offset) }) {
		return Stored
	}
	return Erased
}

// loadStoredRanges looks at the batch that has an offset, and reports whether there is one. The batch's header is enough unless
// some of its records are erased.
func (l *Lookup) loadStoredRanges(ctx context.Context, partition int, offset int64) bool {
	p := store.Partition{Topic: l.topic, Number: partition}
	headers, err := l.reader.headers.Headers(ctx, p, offset, 1)
	if err != nil || len(headers) == 0 {
		return false
	}
	l.partition, l.covered, l.stored = partition, offsetRange{offset, headers[0].LastOffset + 1}, nil
	if headers[0].Erased == 0 {
		l.stored = []offsetRange{l.covered}
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, lookupReadTimeout)
	defer cancel()
	page, release, err := l.reader.Read(ctx, l.topic, p, offset)
	if err != nil {
		return true // any of its records may be the erased one, so all count as erased
	}
	defer release()
	l.covered.end = page.End(offset)
	for i := range page.Batches {
		l.stored = append(l.stored, offsetRange{page.Batches[i].BaseOffset, page.Batches[i].LastOffset + 1})
	}
	return true
}
