package main

import (
	"context"
	"sort"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// pageReader fills a page with the next records of a partition.
type pageReader func(ctx context.Context, client *producer.Client, at *openapi.Partition, read producer.Read, p *readPage) error

// pageReader returns the fastest way to read what the command prints.
func (c *consumeCmd) pageReader() pageReader {
	switch {
	case c.Output == outputJSON && c.exact:
		return readJSONLines
	case c.Output == outputJSON || c.searches():
		return readRecords
	}
	return readValues
}

// readPage is the answer to one read of a partition.
type readPage struct {
	records             []producer.Stored
	next, highWatermark int64
	cursor              string
	closed              bool // this is the end of a closed topic
}

// between returns the records with offsets from first to end − 1.
func (p *readPage) between(first, end int64) []producer.Stored {
	index := func(offset int64) int {
		return sort.Search(len(p.records), func(i int) bool { return p.records[i].Offset >= offset })
	}
	return p.records[index(first):index(end)]
}

// readRecords fills a page with whole records, as the server writes them in JSON.
func readRecords(ctx context.Context, client *producer.Client, at *openapi.Partition, read producer.Read, p *readPage) error {
	list, err := client.Records(ctx, at.Topic, at.Partition, read)
	*p = readPage{p.records[:0], list.NextOffset, list.HighWatermark, list.Cursor, list.Closed}
	for i := 0; i < len(list.Records) && err == nil; i++ {
		var r producer.Stored
		r, err = producer.ParseRecord(at.Topic, at.Partition, &list.Records[i])
		p.records = append(p.records, r)
	}
	return err
}

// readJSONLines fills a page with records that are not parsed: each has its whole line of JSON in place of its value.
func readJSONLines(ctx context.Context, client *producer.Client, at *openapi.Partition, read producer.Read, p *readPage) error {
	list, err := client.ReadLines(ctx, at.Topic, at.Partition, read)
	*p = readPage{p.records[:0], list.NextOffset, list.HighWatermark, list.Cursor, list.Closed}
	for _, line := range list.Lines {
		p.records = append(p.records, producer.Stored{Offset: line.Offset, Record: producer.Record{Partition: &at.Partition, Value: line.JSON}})
	}
	return err
}

// readValues fills a page with keys and values only. It takes them from batches as they are stored,
// which is many times faster than parsing JSON.
func readValues(ctx context.Context, client *producer.Client, at *openapi.Partition, read producer.Read, p *readPage) error {
	list, err := client.ReadBatches(ctx, at.Topic, at.Partition, read)
	if err != nil {
		return err
	}
	*p = readPage{p.records[:0], list.NextOffset, list.HighWatermark, list.Cursor, list.Closed}
	for _, b := range list.Batches {
		records, err := batch.NewReader(b.Bytes)
		if err != nil {
			return err
		}
		var r batch.Record
		for i := range int64(records.Len()) {
			if _, err := records.Next(&r); err != nil {
				return err
			}
			p.records = append(p.records, producer.Stored{
				Offset: b.BaseOffset + i, Record: producer.Record{Partition: &at.Partition, Key: r.Key, Value: r.Value},
			})
		}
	}
	return nil
}
