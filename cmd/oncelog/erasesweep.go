package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// sweeper searches partitions page by page, and erases what it finds. Both erase and topic erase use it.
type sweeper struct {
	*retrying
	client *producer.Client
	find   finder // of the records to erase

	bar             *progress
	searched, total int64 // offsets, for the bar
	erased          int
}

// finder reads one page of the records that are searched for.
type finder func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error)

// bookmark is where the search of a partition goes on. The zero value is its beginning.
type bookmark struct {
	offset int64
	cursor string
}

// left returns how many offsets of a partition come after the bookmark.
func (b bookmark) left(p *openapi.Partition) int64 {
	return max(p.NextOffset-max(b.offset, p.EarliestOffset), 0)
}

// needCapabilities fails if the server cannot erase, because a search that finds nothing would pass for a success.
func needCapabilities(limits *openapi.Limits, search bool) error {
	switch {
	case !slices.Contains(limits.Capabilities, "erase"):
		return errors.New("unsupported: this server cannot erase records; if it is a gateway to Kafka, use a compacted topic, and if it is older than 0.4, upgrade it")
	case search && !slices.Contains(limits.Capabilities, "search"):
		return errors.New("unsupported: this server cannot search by content; upgrade it to 0.5, or use topic erase --key")
	}
	return nil
}

// search calls visit for each page from a bookmark to the described end of a partition. It moves the bookmark past a
// page after visit has returned. The last page may go beyond the described end.
func (s *sweeper) search(ctx context.Context, find finder, p *openapi.Partition, at *bookmark, visit func(*openapi.RecordList) error) error {
	for at.left(p) > 0 {
		var page openapi.RecordList
		err := s.retry(ctx, func() (err error) {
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
		next := bookmark{offset: page.NextOffset, cursor: page.Cursor}
		s.searched += at.left(p) - next.left(p)
		s.bar.set(s.searched, s.total)
		*at = next
	}
	return nil
}

// sweep searches a partition, and erases the found records that doomed accepts. It collects their offsets over many
// pages, because each erasure costs the server a write to disk.
func (s *sweeper) sweep(ctx context.Context, p *openapi.Partition, at *bookmark, doomed func(*openapi.StoredRecord) (bool, error)) error {
	var found openapi.EraseRequest
	flush := func() error {
		request := found
		if found.Offsets = nil; len(request.Offsets) == 0 {
			return nil
		}
		return s.erase(ctx, p.Topic, p.Partition, request)
	}
	err := s.search(ctx, s.find, p, at, func(page *openapi.RecordList) error {
		// After a trim, a page is read without a cursor, and may be of another topic with the same name. Offsets from
		// before that must keep their own cursor, or they could erase other people's records.
		if at.cursor == "" || len(found.Offsets)+len(page.Records) > store.MaxErasedAtOnce {
			if err := flush(); err != nil {
				return err
			}
		}
		found.Cursor = page.Cursor
		for i := range page.Records {
			if ok, err := doomed(&page.Records[i]); err != nil {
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
	return err
}

func (s *sweeper) erase(ctx context.Context, topic string, partition int, r openapi.EraseRequest) error {
	return s.retry(ctx, func() error {
		answer, err := s.client.Erase(ctx, topic, partition, r)
		s.erased += answer.Erased
		return err
	})
}

// unfinished adds to an error how much had been erased before it.
func (s *sweeper) unfinished(err error) error {
	if s.erased == 0 {
		return err
	}
	// Not %w: explain would replace the whole message of an interrupt.
	return fmt.Errorf("%s (%s erased before that; the same command erases the rest)", explain(err), counted(s.erased, "record was", "records were"))
}
