// Package erase finds records by their content or their record key and erases them, for example to delete one
// person's data. It implements oncelog erase and oncelog topic erase.
//
// Start reading at [Run] in run.go. search.go pages through a partition, and classify.go decides which of the
// server's search results are erased.
package erase

import (
	"context"
	"fmt"
	"sync"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Eraser searches the partitions of a server concurrently, page by page, and erases the matching records.
type Eraser struct {
	Client *producer.Client
	// Retry calls try until it succeeds or fails permanently.
	Retry func(ctx context.Context, try func() error) error
	// Progress starts a progress bar, and returns one function that updates the bar and one that removes it.
	Progress func(title string) (show func(done, total int64), end func())

	// Erased is the number of records erased so far. It must not be read while a search or an erasure is
	// running.
	Erased int

	// mu guards the fields of Eraser and [Run] that concurrent partition searches update.
	mu           sync.Mutex
	showProgress func(done, total int64)
	// The progress bar shows searched out of total. Both count offsets.
	searched, total int64
}

// startProgress starts the progress bar for a search through total offsets. The returned function removes the
// bar.
func (e *Eraser) startProgress(title string, total int64) (end func()) {
	e.searched, e.total = 0, total
	e.showProgress, end = e.Progress(title)
	return end
}

// advanceProgress adds a number of searched offsets to the progress bar.
func (e *Eraser) advanceProgress(offsetsSearched int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.searched += offsetsSearched
	e.showProgress(e.searched, e.total)
}

// Offsets erases the records at the given offsets of a partition.
func (e *Eraser) Offsets(ctx context.Context, topic string, partition int, offsets []int64) error {
	_, err := e.sendEraseRequest(ctx, topic, partition, openapi.EraseRequest{Offsets: offsets})
	return err
}

// Key erases all records with the given record key. It leaves records at or after each partition's NextOffset
// alone, because they were appended after the caller looked up the partitions.
func (e *Eraser) Key(ctx context.Context, partitions []openapi.Partition, key string) error {
	var total int64
	for i := range partitions {
		total += searchPosition{}.remainingOffsets(&partitions[i])
	}
	end := e.startProgress("searching", total)
	defer end()

	find := func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		read.Key = &key
		return e.Client.Records(ctx, p.Topic, p.Partition, read)
	}
	return fanout.Each(ctx, partitions, func(p openapi.Partition) error {
		existed := func(r *openapi.StoredRecord) (bool, error) { return r.Offset < p.NextOffset, nil }
		if _, err := e.searchAndErase(ctx, find, &p, &searchPosition{}, existed); err != nil {
			return fmt.Errorf("%s/%d: %w", p.Topic, p.Partition, err)
		}
		return nil
	})
}
