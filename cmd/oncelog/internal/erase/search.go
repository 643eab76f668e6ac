package erase

import (
	"context"
	"errors"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// pageFetcher reads one page of the records that are searched for.
type pageFetcher func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error)

// searchPosition is where the search of a partition goes on. The zero value is its beginning.
type searchPosition struct {
	offset int64
	cursor string
}

// remainingOffsets returns how many offsets of a partition come after the bookmark.
func (pos searchPosition) remainingOffsets(p *openapi.Partition) int64 {
	return max(p.NextOffset-max(pos.offset, p.EarliestOffset), 0)
}

// searchPartition calls visit for each page from a bookmark to the described end of a partition. It moves the bookmark past a
// page after visit has returned. The last page may go beyond the described end.
func (e *Eraser) searchPartition(ctx context.Context, find pageFetcher, p *openapi.Partition, at *searchPosition, visit func(*openapi.RecordList) error) error {
	for at.remainingOffsets(p) > 0 {
		var page openapi.RecordList
		err := e.Retry(ctx, func() (err error) {
			page, err = find(ctx, p, producer.Read{Cursor: at.cursor, Limit: store.MaxErasedAtOnce})
			return err
		})
		if errors.Is(err, producer.CodeRecordsTrimmed) && at.cursor != "" { // retention has overtaken the search
			at.cursor = ""
			continue
		}
		if err == nil && page.HighWatermark < p.NextOffset {
			err = errors.New("the topic was created again or restored during the search")
		}
		if err == nil {
			err = visit(&page)
		}
		if err != nil {
			return err
		}
		next := searchPosition{offset: page.NextOffset, cursor: page.Cursor}
		e.advanceProgress(at.remainingOffsets(p) - next.remainingOffsets(p))
		*at = next
	}
	return nil
}

// searchAndErase searches a partition, erases the found records that doomed accepts, and returns how many. It collects their
// offsets over many pages, because each erasure costs the server a write to disk.
func (e *Eraser) searchAndErase(
	ctx context.Context, find pageFetcher, p *openapi.Partition, at *searchPosition, shouldErase func(*openapi.StoredRecord) (bool, error),
) (erased int, err error) {
	var found openapi.EraseRequest
	flush := func() error {
		request := found
		if found.Offsets = nil; len(request.Offsets) == 0 {
			return nil
		}
		n, err := e.sendEraseRequest(ctx, p.Topic, p.Partition, request)
		erased += n
		return err
	}
	err = e.searchPartition(ctx, find, p, at, func(page *openapi.RecordList) error {
		// After a trim, a page is read without a cursor, and may be of another topic with the same name. Offsets from
		// before that must keep their own cursor, or they could erase other people's records.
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
	if err == nil || errors.Is(err, producer.CodeRecordsDamaged) { // the records before the damage can be erased
		err = errors.Join(err, flush())
	}
	return erased, err
}

// sendEraseRequest makes one erasure, and returns the number of its records.
func (e *Eraser) sendEraseRequest(ctx context.Context, topic string, partition int, r openapi.EraseRequest) (erased int, err error) {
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
