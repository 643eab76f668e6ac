package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

type topicEraseCmd struct {
	partitionsOf
	Key    *string `placeholder:"KEY" help:"Erase all records with this record key."`
	Offset []int64 `placeholder:"N" help:"Erase the records at these offsets of --partition."`
	retrying
	output
	remote
}

func (topicEraseCmd) Help() string {
	return `Erases records for good. Readers skip them from then on, all other records keep their offsets, and a retry of the append does not bring them back. --key searches the records that exist when the command starts; later ones stay. If it is interrupted, run it again.

The bytes leave the server's disk within a minute or two; oncelog tidy waits for that. Dead-letter topics, copies and older backups keep what they have. You need the scope admin for the topic.`
}

// Validate checks which records are meant.
func (c *topicEraseCmd) Validate() error {
	switch {
	case (c.Key == nil) == (c.Offset == nil):
		return errors.New("give either --key or --offset")
	case c.Key != nil && *c.Key == "":
		return errors.New("--key is empty") // as from an empty variable in a script
	case c.Offset != nil && c.Partition == nil:
		return errors.New("--offset needs --partition, because each partition has its own offsets")
	case len(c.Offset) > store.MaxErasedAtOnce:
		return fmt.Errorf("--offset takes at most %d offsets", store.MaxErasedAtOnce)
	case slices.ContainsFunc(c.Offset, func(offset int64) bool { return offset < 0 }):
		return errors.New("--offset takes offsets from 0 on")
	}
	return nil
}

func (c *topicEraseCmd) Run(ctx context.Context, std *stdio, client *producer.Client) (err error) {
	c.outage = &outage{out: std.err}
	e := eraser{topicEraseCmd: c, client: client}
	if c.Key == nil {
		err = e.erase(ctx, *c.Partition, openapi.EraseRequest{Offsets: c.Offset})
	} else {
		err = e.eraseKey(ctx, std)
	}
	switch {
	case err != nil && e.erased > 0:
		return fmt.Errorf("%w (%s erased before that; the same command erases the rest)", err, counted(e.erased, "record was", "records were"))
	case err != nil:
		return err
	case c.Output == outputJSON:
		return writeJSON(std.out, openapi.EraseResponse{Erased: e.erased})
	}
	_, err = fmt.Fprintln(std.out, counted(e.erased, "record", "records"), "erased")
	return err
}

// eraser is a run of topic erase.
type eraser struct {
	*topicEraseCmd
	client *producer.Client
	erased int
}

func (e *eraser) erase(ctx context.Context, partition int, r openapi.EraseRequest) error {
	return e.retry(ctx, func() error {
		answer, err := e.client.Erase(ctx, e.Topic, partition, r)
		e.erased += answer.Erased
		return err
	})
}

// eraseKey erases the records with the key that the partitions have now.
func (e *eraser) eraseKey(ctx context.Context, std *stdio) error {
	limits, err := e.client.Limits(ctx)
	if err != nil {
		return err
	}
	if !slices.Contains(limits.Capabilities, "erase") { // or a search that finds nothing would pass for a success
		return errors.New("unsupported: this server cannot erase records; in front of Kafka, use a compacted topic, and upgrade a server older than 0.4")
	}
	partitions, err := e.pick(ctx, e.client)
	if err != nil {
		return err
	}
	var searched, total int64
	for _, p := range partitions {
		total += p.NextOffset - p.EarliestOffset
	}
	bar := newCounter(std, "searching")
	defer bar.end()
	for _, p := range partitions {
		err := e.searchTrimmed(ctx, &p)
		if err == nil {
			err = e.search(ctx, &p, func(offset int64) { bar.set(searched+offset-p.EarliestOffset, total) })
		}
		if err != nil {
			return fmt.Errorf("%s/%d: %w", e.Topic, p.Partition, err)
		}
		searched += p.NextOffset - p.EarliestOffset
	}
	return nil
}

// searchTrimmed erases records with the key that are trimmed, but stay on the disk because their batch also has the
// earliest offset. Only a binary read returns them.
func (e *eraser) searchTrimmed(ctx context.Context, p *openapi.Partition) error {
	if p.EarliestOffset == 0 {
		return nil
	}
	var page producer.BatchList
	err := e.retry(ctx, func() (err error) {
		page, err = e.client.ReadBatches(ctx, e.Topic, p.Partition, producer.Read{Limit: 1})
		return err
	})
	if err != nil || len(page.Batches) == 0 {
		return err
	}
	records, err := batch.NewReader(page.Batches[0].Bytes)
	var found []int64
	var r batch.Record
	for offset, more := page.Batches[0].BaseOffset, true; err == nil && more && offset < p.EarliestOffset; offset++ {
		if more, err = records.Next(&r); more && r.Key != nil && string(r.Key) == *e.Key {
			found = append(found, offset)
		}
	}
	for offsets := range slices.Chunk(found, store.MaxErasedAtOnce) {
		if err == nil {
			err = e.erase(ctx, p.Partition, openapi.EraseRequest{Offsets: offsets, Cursor: page.Cursor})
		}
	}
	return err
}

// search reads a partition by key up to its described end, and erases what each page has.
func (e *eraser) search(ctx context.Context, p *openapi.Partition, reached func(offset int64)) error {
	read := producer.Read{Limit: store.MaxErasedAtOnce}
	for offset := p.EarliestOffset; offset < p.NextOffset; reached(offset) {
		var page openapi.RecordList
		err := e.retry(ctx, func() (err error) {
			page, err = e.client.RecordsWithKey(ctx, e.Topic, p.Partition, *e.Key, read)
			return err
		})
		if errors.Is(err, producer.CodeRecordsTrimmed) && read.Cursor != "" { // retention has overtaken the search
			read.Cursor = ""
			continue
		}
		if err != nil {
			return err
		}
		found := openapi.EraseRequest{Cursor: page.Cursor}
		for i := range page.Records {
			if at := page.Records[i].Offset; at < p.NextOffset {
				found.Offsets = append(found.Offsets, at)
			}
		}
		if len(found.Offsets) > 0 {
			if err := e.erase(ctx, p.Partition, found); err != nil {
				return err
			}
		}
		if page.HighWatermark < p.NextOffset {
			return errors.New("the topic was created again or restored during the search")
		}
		offset, read.Cursor = min(page.NextOffset, p.NextOffset), page.Cursor
	}
	return nil
}

// offsetOfLast returns where the last n records of a partition begin. The server counts them if it can, because erased
// records have left holes among the offsets.
func offsetOfLast(ctx context.Context, client *producer.Client, p *openapi.Partition, n int64) (int64, error) {
	offset := max(p.NextOffset-n, p.EarliestOffset)
	page, err := client.Records(ctx, p.Topic, p.Partition, producer.Read{Offset: strconv.FormatInt(-n, 10), Limit: 1, MaxBytes: 1})
	switch {
	case errors.Is(err, producer.CodeRecordsDamaged): // which must not keep anybody from trimming them
		return offset, nil
	case err == nil && len(page.Records) > 0:
		offset = min(offset, page.Records[0].Offset)
	}
	return offset, err
}

type tidyCmd struct {
	remote
}

func (tidyCmd) Help() string {
	return `Lets a running server tidy its files now, and waits until it is done. Then no file of its data directory has a record that was erased, trimmed or deleted before, and free space has been given back to the disk. Only the batch that contains a partition's earliest offset stays whole. The server also compresses old records for up to ten seconds.

The server does all this by itself, at most once a minute. You need the scope admin for all topics.`
}

func (c *tidyCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	if !isTerminal(std.err) {
		return client.Tidy(ctx)
	}
	bar := &progress{bars: mpb.New(mpb.WithOutput(verbatim(std.err)), mpb.WithWidth(1))} // a spinner, because a round does not know its length
	bar.bar = bar.bars.AddSpinner(0, mpb.PrependDecorators(decor.Name("tidying")),
		mpb.AppendDecorators(decor.CurrentKibiByte("% .1f on disk"), decor.Elapsed(decor.ET_STYLE_GO, decor.WCSyncSpace)))
	ended := make(chan error, 1)
	before := allocatedBytes(ctx, client)
	go func() { ended <- client.Tidy(ctx) }()
	for size := before; ; size = allocatedBytes(ctx, client) {
		bar.set(size, 0)
		select {
		case <-time.After(time.Second):
		case err := <-ended:
			if bar.end(); err == nil && before > 0 {
				fmt.Fprintf(std.err, "oncelog.db took % .1f on disk, and now takes % .1f\n", decor.SizeB1024(before), decor.SizeB1024(allocatedBytes(ctx, client)))
			}
			return err
		}
	}
}

var allocatedMetric = regexp.MustCompile(`(?m)^oncelog_store_allocated_bytes (\S+)$`)

// allocatedBytes returns what the server's file takes on disk, or 0 if the caller may not know.
func allocatedBytes(ctx context.Context, client *producer.Client) int64 {
	text, _ := client.Metrics(ctx)
	var bytes float64
	if found := allocatedMetric.FindSubmatch(text); found != nil {
		bytes, _ = strconv.ParseFloat(string(found[1]), 64)
	}
	return int64(bytes)
}
