// Package transfer copies topics from one server to another, each record once.
//
// The source remembers how far the copy is, as the position of a consumer. Each batch is appended under
// an idempotency key that contains this position, and then the position is committed. If a run is killed
// between the two, the next run uses the same idempotency key, and the target recognises the batch.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// Copier copies from Source to Target.
type Copier struct {
	Source, Target *producer.Client
	From, To       string // their URLs, for messages
	// Retry calls try until it succeeds or is to be given up. Only Run needs it.
	Retry func(ctx context.Context, try func() error) error

	locks []string // producer names in the target; see lock
	// What the last plan was made for.
	topics    []topicPair
	allTopics bool
}

// topicPair is a topic on both servers.
type topicPair struct{ from, to openapi.Topic }

// Partition is what is left to copy of a partition: the records from Offset to End − 1.
type Partition struct {
	Topic       string
	Number      int
	Offset, End int64
	Consumer    string // in the source; its position is how far the copy is
	Trimmed     bool   // the source deleted records before they were copied

	keyPrefix   string // of the idempotency keys of batches
	cursor      string // at End; it stays valid for as long as the records before it stay the same
	uncommitted int64  // end of a batch that is in the target but not committed yet; 0: there is none
	records     int64  // in that batch, which may be fewer than its offsets
	committed   int64  // position of the consumer; below Offset if records between them were trimmed
	targetLimit int    // the bytes of the largest batch that the target takes
}

// maxBytes bounds a batch. A larger record travels alone.
func (p *Partition) maxBytes() int { return min(p.targetLimit, 1<<20) }

// Run copies the partitions of a plan, and returns the number of records copied, also if it fails. progress counts
// offsets, because nobody knows in advance how many have no record.
func (c *Copier) Run(ctx context.Context, work []Partition, progress func(done, total int64)) (int64, error) {
	const parallel = 16
	var total int64
	for _, p := range work {
		total += p.End - p.Offset
	}
	var copied, done atomic.Int64
	group, copying := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i := range work {
		p := &work[i]
		group.Go(func() error {
			for p.Offset < p.End {
				var n int64
				from := p.Offset
				if err := c.Retry(copying, func() (err error) { n, err = c.Next(copying, p); return err }); err != nil {
					return fmt.Errorf("%s/%d at offset %d: %w", p.Topic, p.Number, p.Offset, err)
				}
				copied.Add(n)
				progress(done.Add(min(p.Offset, p.End)-from), total)
			}
			return c.Retry(copying, func() error { return c.checkTopics(copying, p) })
		})
	}
	err := group.Wait()
	for i := 0; err == nil && i < len(c.locks); i++ {
		_ = c.Target.DeleteProducer(ctx, c.locks[i]) // a lock that stays only keeps other callers out
	}
	return copied.Load(), err
}

// Plan finds out what is left to copy of the named topics, or of all, and creates those that the target lacks.
func (c *Copier) Plan(ctx context.Context, names ...string) (work []Partition, err error) {
	if c.topics, c.allTopics = nil, len(names) == 0; c.allTopics {
		all, err := paging.All(func(p producer.Page) ([]openapi.Topic, *string, error) {
			list, err := c.Source.Topics(ctx, p)
			return list.Items, list.NextPageToken, err
		})
		if err != nil {
			return nil, err
		}
		for _, t := range all {
			names = append(names, t.Name)
		}
	}
	limits, err := c.Target.Limits(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		partitions, err := c.planTopic(ctx, name, &limits)
		if err != nil {
			return nil, err
		}
		work = append(work, partitions...)
	}
	return work, nil
}

// planTopic is Plan for one topic. limits are those of the target.
func (c *Copier) planTopic(ctx context.Context, name string, limits *openapi.Limits) (work []Partition, err error) {
	from, to, err := c.topic(ctx, name, limits)
	if err != nil {
		return nil, err
	}
	if err := c.lock(ctx, from); err != nil { // first, so that no other caller moves the positions
		return nil, err
	}
	c.topics = append(c.topics, topicPair{from, to})
	consumer := consumerName(from, to)
	done, err := c.Source.Consumer(ctx, name, consumer)
	if err != nil && !errors.Is(err, producer.CodeUnknownConsumer) {
		return nil, err
	}
	for n := range from.Partitions {
		at, err := c.Source.Records(ctx, name, n, producer.Read{Offset: producer.Latest, Limit: 1})
		if err != nil {
			return nil, err
		}
		p := Partition{
			Topic: name, Number: n, Consumer: consumer, keyPrefix: fmt.Sprintf("copy-%s-%d-", from.ID+restoreTag(from, to), n),
			Offset: at.EarliestOffset, End: at.NextOffset, cursor: at.Cursor, targetLimit: int(min(to.MaxBatchBytes, limits.MaxBodyBytes)),
		}
		p.committed = p.Offset
		if n < len(done.Partitions) && done.Partitions[n].CommittedAt != nil {
			p.committed = done.Partitions[n].NextOffset
			p.Offset, p.Trimmed = max(p.Offset, p.committed), p.Offset > p.committed
		} else if p.Offset < p.End {
			if err := c.checkEmpty(ctx, &p); err != nil {
				return nil, err
			}
			// The next run has to know where the first batch began.
			if _, err := c.Source.CommitPosition(ctx, name, consumer, n, openapi.CommitRequest{NextOffset: p.Offset}); err != nil {
				return nil, err
			}
		}
		work = append(work, p)
	}
	// Forget an earlier copy in the other direction. Its next run would copy these records back.
	if err := c.Target.DeleteConsumer(ctx, name, consumerName(to, from)); err != nil && !errors.Is(err, producer.CodeUnknownConsumer) {
		return nil, fmt.Errorf("cannot delete the consumer that an earlier copy in the other direction has left in %s; an admin of that server can delete it: %w", c.To, err)
	}
	return work, nil
}

// restoreTag returns a text that changes when either topic is restored from a backup. A restore undoes only one
// server's part of earlier runs, so their position and idempotency keys must not be used again.
func restoreTag(from, to openapi.Topic) string {
	if from.RestoredAt == "" && to.RestoredAt == "" {
		return ""
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(from.RestoredAt+" "+to.RestoredAt)))
}

// consumerName names the consumer in the source that holds the position of the copy.
func consumerName(from, to openapi.Topic) string { return "copy-" + to.ID + restoreTag(from, to) }

// checkTopics fails if either topic was restored or created again since the plan was made.
func (c *Copier) checkTopics(ctx context.Context, p *Partition) error {
	from, err := c.Source.Topic(ctx, p.Topic)
	if err != nil {
		return err
	}
	to, err := c.Target.Topic(ctx, p.Topic)
	if err == nil && consumerName(from, to) != p.Consumer {
		err = fmt.Errorf("topic %s was restored or created again during the copy; run the command again", p.Topic)
	}
	return err
}

// checkEmpty fails if the target partition has ever had records. Without a position in the source, nothing tells
// whether they are the same records, as they would be after a restore or a copy in the other direction.
func (c *Copier) checkEmpty(ctx context.Context, p *Partition) error {
	there, err := c.Target.Partition(ctx, p.Topic, p.Number)
	if err == nil && there.NextOffset > 0 {
		err = c.unknownStart(p, fmt.Sprintf("%s/%d has records in %s already, which may be the same (as after a restore)", p.Topic, p.Number, c.To))
	}
	return err
}

// unknownStart returns the error for a partition in which the command cannot know where to go on.
func (c *Copier) unknownStart(p *Partition, why string) error {
	return fmt.Errorf("%s; to copy everything, delete the topic in %s; to begin at a certain record, run: "+
		"oncelog consumers seek %s %s --partition %d --to OFFSET --url %s", why, c.To, p.Topic, p.Consumer, p.Number, c.From)
}

// topic describes a topic on both servers, after creating it in the target if necessary.
func (c *Copier) topic(ctx context.Context, name string, limits *openapi.Limits) (from, to openapi.Topic, err error) {
	if from, err = c.Source.Topic(ctx, name); err != nil {
		return from, to, err
	}
	to, err = c.Target.Topic(ctx, name)
	if errors.Is(err, producer.CodeUnknownTopic) {
		to, err = c.create(ctx, &from, limits)
	}
	switch {
	case err != nil:
	case from.ID == to.ID && from.RestoredAt == to.RestoredAt:
		err = errors.New("both URLs lead to the same server")
	case to.Partitions < from.Partitions:
		err = fmt.Errorf("topic %s has %d partitions, but only %d in %s; add partitions to it there first", name, from.Partitions, to.Partitions, c.To)
	}
	return from, to, err
}

// smallestKafkaSegment is the lowest segment.bytes that brokers accept.
const smallestKafkaSegment = 1 << 20

// create creates a topic in the target, with those of its settings that the target has.
func (c *Copier) create(ctx context.Context, from *openapi.Topic, limits *openapi.Limits) (openapi.Topic, error) {
	config := changedSettings(from.TopicSettings)
	config.ExpireAfterMs = &from.ExpireAfterMs // also 0: under a stream prefix, the default would delete the copy
	if !slices.Contains(limits.Capabilities, "streams") {
		config.ExpireAfterMs, config.Label = nil, nil
	}
	target, err := c.Target.Version(ctx)
	if err != nil {
		return openapi.Topic{}, err
	}
	if target.Cluster != "" { // Kafka has these only for a whole cluster, or not at all
		config.ProducerExpiryMs, config.MaxProducers, config.IdempotencyMs, config.RequireIdempotence = nil, nil, nil, nil
		if from.SegmentBytes < smallestKafkaSegment {
			config.SegmentBytes = new(int64(smallestKafkaSegment))
		}
	}
	return c.Target.CreateTopic(ctx, openapi.CreateTopicRequest{Name: from.Name, Partitions: &from.Partitions, TopicConfig: config})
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

// lock fails if another caller has an unfinished copy of the topic. Idempotency keys belong to their caller, so
// the target would store that caller's last batch again. The lock is a producer name, which has one owner too.
func (c *Copier) lock(ctx context.Context, from openapi.Topic) error {
	name := "copy-" + from.ID
	_, err := c.Target.ClaimProducer(ctx, name)
	if errors.Is(err, producer.CodeForbidden) {
		return fmt.Errorf("%w; if somebody else has begun to copy topic %s, finish it using a token for %s with the same name as theirs", err, from.Name, c.To)
	}
	c.locks = append(c.locks, name)
	return err
}
