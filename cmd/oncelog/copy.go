package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

type copyCmd struct {
	From        string   `arg:"" help:"URL of the server to copy from."`
	To          string   `arg:"" help:"URL of the server to copy to."`
	Topics      []string `arg:"" optional:"" name:"topic" help:"The topics. Default: all."`
	ToTokenFile string   `placeholder:"FILE" help:"File with the token for <to>. Default: both servers get the same token."`
	retrying
	credentials

	source, target *producer.Client
	begun          []string // see begin
}

func (copyCmd) Help() string {
	return `Copies the records that <from> has when the command starts. They keep their partition, order, key, value, headers and timestamp. Topics that <to> lacks are created with the same settings.

Run it again to copy what has come since, or if it was interrupted or killed. It goes on where it stopped, and copies no record twice. <from> remembers how far it got, as the position of the consumer copy-ID, where ID is that of the topic in <to>. If one of the servers was restored from a backup since, or the topic was copied in the other direction, it asks you where to go on.

This relies on two things: nothing else writes to these topics in <to> until the last run is done; and a copy that was killed is run again before <to> forgets idempotency keys (7 days, unless set otherwise) or gets its first access token.

It needs the scope consume for <from>, and for <to> produce and consume, or admin if it has to create topics.`
}

// partitionCopy is what is left to do for a partition.
type partitionCopy struct {
	topic       string
	partition   int
	consumer    string // at the source; its position is how far the copy is
	key         string // what the keys of batches begin with
	cursor      string // at the end; it stays valid for as long as the records before it stay the same
	offset, end int64
	sent        int64 // end of a batch that is in the target but not committed yet; 0: there is none
	committed   int64 // position of the consumer; below offset if records between them were trimmed
	trimmed     bool  // records were deleted before their turn came
	maxBytes    int   // of a batch
}

func (c *copyCmd) Run(ctx context.Context, std *stdio) (err error) {
	const parallel = 16
	c.outage = &outage{out: std.err}
	server := remote{URL: c.From, credentials: c.credentials}
	if c.source, err = server.client(); err != nil {
		return err
	}
	server.URL, server.TokenFile = c.To, cmp.Or(c.ToTokenFile, c.TokenFile)
	if c.target, err = server.client(); err != nil {
		return err
	}
	var work []partitionCopy
	if err := c.retry(ctx, func() error {
		work, err = c.plan(ctx)
		return err
	}); err != nil {
		return err
	}
	var total int64
	for _, p := range work {
		total += p.end - p.offset
	}
	var copied atomic.Int64
	bar := newCounter(std, "records")
	group, copying := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i := range work {
		p := &work[i]
		group.Go(func() error {
			for p.offset < p.end {
				var n int64
				if err := c.retry(copying, func() (err error) { n, err = c.next(copying, p); return err }); err != nil {
					return fmt.Errorf("%s/%d at offset %d: %w", p.topic, p.partition, p.offset, err)
				}
				bar.set(copied.Add(n), total)
			}
			return c.retry(copying, func() error { return c.sameTopics(copying, p) })
		})
	}
	err = group.Wait()
	bar.end()
	fmt.Fprintln(std.err, counted(copied.Load(), "record", "records"), "copied")
	for _, p := range work {
		if p.trimmed {
			fmt.Fprintf(std.err, "%s/%d: records may be missing in the copy, because %s deleted them before their turn\n", p.topic, p.partition, c.From)
		}
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; the same command goes on from here")
	}
	for i := 0; err == nil && i < len(c.begun); i++ {
		_ = c.target.DeleteProducer(ctx, c.begun[i]) // from now on, anybody may go on
	}
	return err
}

// plan finds out what is to be copied, and creates the topics that are missing.
func (c *copyCmd) plan(ctx context.Context) (work []partitionCopy, err error) {
	names := c.Topics
	if len(names) == 0 {
		all, err := topicsOf(ctx, c.source, "")
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			names = append(names, t.Name)
		}
	}
	for _, name := range names {
		from, to, err := c.topic(ctx, name)
		if err != nil {
			return nil, err
		}
		if err := c.begin(ctx, from); err != nil { // before it looks how far others have got
			return nil, err
		}
		consumer := copyConsumer(from, to)
		done, err := c.source.Consumer(ctx, name, consumer)
		if err != nil && !errors.Is(err, producer.CodeUnknownConsumer) {
			return nil, err
		}
		for n := range from.Partitions {
			at, err := c.source.Records(ctx, name, n, producer.Read{Offset: producer.Latest, Limit: 1})
			if err != nil {
				return nil, err
			}
			p := partitionCopy{
				topic: name, partition: n, consumer: consumer, key: fmt.Sprintf("copy-%s-%d-", from.ID+restores(from, to), n),
				offset: at.EarliestOffset, end: at.NextOffset, cursor: at.Cursor, maxBytes: int(min(to.MaxBatchBytes, maxCopyBytes)),
			}
			p.committed = p.offset
			if n < len(done.Partitions) && done.Partitions[n].CommittedAt != nil {
				p.committed = done.Partitions[n].NextOffset
				p.offset, p.trimmed = max(p.offset, p.committed), p.offset > p.committed
			} else if p.offset < p.end {
				if err := c.empty(ctx, &p); err != nil {
					return nil, err
				}
				// The next run has to know where the first batch began.
				if _, err := c.source.CommitPosition(ctx, name, consumer, n, openapi.CommitRequest{NextOffset: p.offset}); err != nil {
					return nil, err
				}
			}
			work = append(work, p)
		}
		// If this is the way back, the position of the way there becomes wrong: a later copy would bring back what this one copies.
		if err := c.target.DeleteConsumer(ctx, name, copyConsumer(to, from)); err != nil && !errors.Is(err, producer.CodeUnknownConsumer) {
			return nil, fmt.Errorf("delete the position of an earlier copy in the other direction, which an admin of %s can do too: %w", c.To, err)
		}
	}
	return work, nil
}

// restores returns a text that changes when one of the topics is restored. That takes back the position, the records or
// the keys of earlier runs, but not all of them, so none can be trusted.
func restores(from, to openapi.Topic) string {
	if from.RestoredAt == "" && to.RestoredAt == "" {
		return ""
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(from.RestoredAt+" "+to.RestoredAt)))
}

func copyConsumer(from, to openapi.Topic) string { return "copy-" + to.ID + restores(from, to) }

// sameTopics fails if records that this run has copied may be gone.
func (c *copyCmd) sameTopics(ctx context.Context, p *partitionCopy) error {
	from, err := c.source.Topic(ctx, p.topic)
	if err != nil {
		return err
	}
	to, err := c.target.Topic(ctx, p.topic)
	if err == nil && copyConsumer(from, to) != p.consumer {
		err = fmt.Errorf("topic %s was restored or created again during the copy; run the command again", p.topic)
	}
	return err
}

// empty fails if the target has had records that no earlier run has copied. They may be the same: perhaps the
// source got its own from there, or one of them was restored.
func (c *copyCmd) empty(ctx context.Context, p *partitionCopy) error {
	there, err := c.target.Partition(ctx, p.topic, p.partition)
	if err == nil && there.NextOffset > 0 {
		err = c.askWhere(p, fmt.Sprintf("%s/%d has records in %s already, which may be the same (as after a restore)", p.topic, p.partition, c.To))
	}
	return err
}

// askWhere returns the error for a partition in which the command cannot know where to go on.
func (c *copyCmd) askWhere(p *partitionCopy, why string) error {
	return fmt.Errorf(`%s; delete the topic there to copy all, or say which record to begin with:
  oncelog consumers seek %s %s --partition %d --to OFFSET --url %s`, why, p.topic, p.consumer, p.partition, c.From)
}

// maxCopyBytes bounds a batch.
const maxCopyBytes = 1 << 20

// topic describes a topic on both servers.
func (c *copyCmd) topic(ctx context.Context, name string) (from, to openapi.Topic, err error) {
	if from, err = c.source.Topic(ctx, name); err != nil {
		return from, to, err
	}
	to, err = c.target.Topic(ctx, name)
	if errors.Is(err, producer.CodeUnknownTopic) {
		to, err = c.target.CreateTopic(ctx, openapi.CreateTopicRequest{
			Name: name, Partitions: &from.Partitions, TopicConfig: changedSettings(from.TopicSettings),
		})
	}
	switch {
	case err != nil:
	case from.ID == to.ID && from.RestoredAt == to.RestoredAt:
		err = errors.New("both URLs lead to the same server")
	case to.Partitions < from.Partitions:
		err = fmt.Errorf("topic %s has %d partitions, and only %d in %s; add some there first", name, from.Partitions, to.Partitions, c.To)
	}
	return from, to, err
}

// changedSettings gives the settings that are not the defaults, which may differ between servers.
func changedSettings(s openapi.TopicSettings) (changed openapi.TopicConfig) {
	defaults, out := reflect.ValueOf(openapi.TopicSettings(store.DefaultConfig())), reflect.ValueOf(&changed).Elem()
	for f, v := range reflect.ValueOf(s).Fields() {
		if !v.Equal(defaults.FieldByIndex(f.Index)) {
			p := reflect.New(v.Type())
			p.Elem().Set(v)
			out.FieldByIndex(f.Index).Set(p)
		}
	}
	return changed
}

// begin fails if somebody else has begun to copy a topic and not finished. The target would not recognise what it
// has already, because idempotency keys belong to their caller. So does the name of a producer, which stands for the copy.
func (c *copyCmd) begin(ctx context.Context, from openapi.Topic) error {
	name := "copy-" + from.ID
	_, err := c.target.ClaimProducer(ctx, name)
	if errors.Is(err, producer.CodeForbidden) {
		return fmt.Errorf("%w; if somebody else has begun to copy topic %s, finish it using a token for %s with the same name as theirs", err, from.Name, c.To)
	}
	c.begun = append(c.begun, name)
	return err
}
