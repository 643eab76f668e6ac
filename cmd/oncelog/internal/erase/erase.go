// Package erase finds records by their content or their record key, and erases them. It is the logic of oncelog erase
// and oncelog topic erase.
package erase

import (
	"context"
	"fmt"
	"sync"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Eraser searches several partitions of a server at once, each page by page, and erases what it finds.
type Eraser struct {
	Client *producer.Client
	// Retry calls try until it succeeds or has failed for good.
	Retry func(ctx context.Context, try func() error) error
	// Progress begins a progress bar, and returns the functions that move and remove it.
	Progress func(title string) (show func(done, total int64), end func())

	// Erased is the number of records that have been erased so far. Read it only between calls.
	Erased int

	mu              sync.Mutex // guards what the partitions of one call share, here and in a [Run]
	showProgress    func(done, total int64)
	searched, total int64 // offsets, for the bar
}

// startProgress starts the bar of a search through total offsets.
func (e *Eraser) startProgress(title string, total int64) (end func()) {
	e.searched, e.total = 0, total
	e.showProgress, end = e.Progress(title)
	return end
}

// advanceProgress moves the bar by some offsets.
func (e *Eraser) advanceProgress(offsets int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.searched += offsets
	e.showProgress(e.searched, e.total)
}

// Offsets erases the records at some offsets of a partition.
func (e *Eraser) Offsets(ctx context.Context, topic string, partition int, offsets []int64) error {
	_, err := e.sendEraseRequest(ctx, topic, partition, openapi.EraseRequest{Offsets: offsets})
	return err
}

// Key erases the records with a record key, up to the described ends of the partitions.
func (e *Eraser) Key(ctx context.Context, partitions []openapi.Partition, key string) error {
	var total int64
	for i := range partitions {
		total += searchPosition{}.remainingOffsets(&partitions[i])
	}
	end := e.startProgress("searching", total)
	defer end()
	find := func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		return e.Client.RecordsWithKey(ctx, p.Topic, p.Partition, key, read)
	}
	return fanout.Each(ctx, partitions, func(p openapi.Partition) error {
		existed := func(r *openapi.StoredRecord) (bool, error) { return r.Offset < p.NextOffset, nil }
		if _, err := e.searchAndErase(ctx, find, &p, &searchPosition{}, existed); err != nil {
			return fmt.Errorf("%s/%d: %w", p.Topic, p.Partition, err)
		}
		return nil
	})
}
