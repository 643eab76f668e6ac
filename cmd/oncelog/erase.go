package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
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
	return `Erases records of one topic for good. Readers skip them from then on, all other records keep their offsets, and a retry of the append does not bring them back while the topic remembers its idempotency key or its producer. --key erases the records that exist when the command starts, and not those that arrive later. If the command is interrupted, run it again. You need the scope admin for the topic.

The bytes leave the server's disk within a minute or two; oncelog tidy waits for that. Copies of the records stay, such as those in dead-letter topics and older backups. To find records by their content in all topics, and to see them before they are erased, use oncelog erase.`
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
	s := &sweeper{retrying: &c.retrying, client: client}
	if c.Key == nil {
		err = s.erase(ctx, c.Topic, *c.Partition, openapi.EraseRequest{Offsets: c.Offset})
	} else {
		err = c.eraseKey(ctx, std, s)
	}
	if err != nil {
		return s.unfinished(err)
	}
	if c.Key != nil && s.erased == 0 {
		fmt.Fprintf(std.err, "oncelog: no record has this record key; to search values and headers too, run: oncelog erase --contains=%s\n", shellWord(*c.Key))
	}
	if c.Output == outputJSON {
		return writeJSON(std.out, openapi.EraseResponse{Erased: s.erased})
	}
	_, err = fmt.Fprintln(std.out, counted(s.erased, "record", "records"), "erased")
	return err
}

// eraseKey erases the records with the key that the partitions have now.
func (c *topicEraseCmd) eraseKey(ctx context.Context, std *stdio, s *sweeper) error {
	limits, err := s.client.Limits(ctx)
	if err == nil {
		err = needCapabilities(&limits, false)
	}
	if err != nil {
		return err
	}
	partitions, err := c.pick(ctx, s.client)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		s.total += p.NextOffset - p.EarliestOffset
	}
	s.find = func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		return s.client.RecordsWithKey(ctx, p.Topic, p.Partition, *c.Key, read)
	}
	s.bar = newCounter(std, "searching")
	defer s.bar.end()
	for _, p := range partitions {
		existed := func(r *openapi.StoredRecord) (bool, error) { return r.Offset < p.NextOffset, nil }
		if err := s.sweep(ctx, &p, &bookmark{}, existed); err != nil {
			return fmt.Errorf("%s/%d: %w", c.Topic, p.Partition, err)
		}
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
