package erase

import (
	"context"
	"errors"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// searchPageFetcher fetches one page of search results from a partition.
type searchPageFetcher func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error)

// searchPosition is the point at which the search of a partition continues. The zero value is the start of the
// partition.
type searchPosition struct {
	offset int64
	cursor string
}

// remainingOffsets returns the number of offsets between pos and the end of the partition.
func (pos searchPosition) remainingOffsets(p *openapi.Partition) int64 {
	return max(p.NextOffset-max(pos.offset, p.EarliestOffset), 0)
}

// searchPartition calls visit for each page of search results from the position *at up to p.NextOffset. It
// advances *at past a page only after visit has returned. The last page may include records beyond
// p.NextOffset.
func (e *Eraser) searchPartition(
	ctx context.Context,
	find searchPageFetcher,
	p *openapi.Partition,
	at *searchPosition,
	visit func(*openapi.RecordList) error,
) error {
	for at.remainingOffsets(p) > 0 {
		var page openapi.RecordList
		err := e.Retry(ctx, func() (err error) {
			page, err = find(ctx, p, producer.Read{Cursor: at.cursor, Limit: store.MaxErasedAtOnce})
			return err
		})
		// If retention has deleted the records at the cursor, continue from the earliest remaining offset.
		if errors.Is(err, producer.CodeRecordsTrimmed) && at.cursor != "" {
			at.cursor = ""
			continue
		}
		if err != nil {
			return err
		}
		if page.HighWatermark < p.NextOffset {
			return errors.New("the topic was created again or restored during the search")
		}

		if err := visit(&page); err != nil {
			return err
		}

		next := searchPosition{offset: page.NextOffset, cursor: page.Cursor}
		e.advanceProgress(at.remainingOffsets(p) - next.remainingOffsets(p))
		*at = next
	}
	return nil
}

// searchAndErase searches a partition, erases the results for which shouldErase returns true, and returns how
// many it erased. It batches the offsets from many pages into one erase request, because each request costs the
// server a disk write.
func (e *Eraser) searchAndErase(
	ctx context.Context,
	find searchPageFetcher,
	p *openapi.Partition,
	at *searchPosition,
	shouldErase func(*openapi.StoredRecord) (bool, error),
) (erased int, err error) {
	var found openapi.EraseRequest
	flush := func() error {
		request := found
		found.Offsets = nil
		if len(request.Offsets) == 0 {
			return nil
		}
		n, err := e.sendEraseRequest(ctx, p.Topic, p.Partition, request)
		erased += n
		return err
	}

	err = e.searchPartition(ctx, find, p, at, func(page *openapi.RecordList) error {
		// Erase the offsets collected so far if this page would make the erase request too large.
		//
		// Also erase them if the search has restarted without a read cursor. The topic may have been recreated,
		// and sending the old offsets with the new topic's cursor would erase unrelated records.
		if at.cursor == "" || len(found.Offsets)+len(page.Records) > store.MaxErasedAtOnce {
			if err := flush(); err != nil {
				return err
			}
		}

		found.Cursor = page.Cursor
		for i := range page.Records {
			if ok, err := shouldErase(&page.Records[i]); err != nil {
				return err
			} else if ok {
				found.Offsets = append(found.Offsets, page.Records[i].Offset)
			}
		}
		return nil
	})

	// Even if the search stopped at corrupt records, erase the matches that it found before them.
	if err == nil || errors.Is(err, producer.CodeRecordsDamaged) {
		err = errors.Join(err, flush())
	}
	return erased, err
}

// sendEraseRequest sends one erase request, with retries. It returns the number of erased records, and adds it
// to e.Erased.
func (e *Eraser) sendEraseRequest(
	ctx context.Context, topic string, partition int, r openapi.EraseRequest,
) (erased int, err error) {
	err = e.Retry(ctx, func() error {
		response, err := e.Client.Erase(ctx, topic, partition, r)
		erased += response.Erased
		return err
	})

	e.mu.Lock()
	defer e.mu.Unlock()
	e.Erased += erased
	return erased, err
}
