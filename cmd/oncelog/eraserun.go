package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// eraseRun is a run of oncelog erase. It goes through the topics in rounds: one counts the matches, one erases them, and
// one erases what has arrived meanwhile. It keeps no offsets between rounds, so a large topic needs no more memory.
type eraseRun struct {
	sweeper
	std   *stdio
	named []string // nil: all topics
	judge *matchJudge
	leads []*lead

	affected map[string]bool          // topics with matches
	resume   map[partitionID]bookmark // where the next round begins
	broken   map[string]bool          // partitions with damaged records
}

// partitionID tells a partition from that of a later topic with the same name.
type partitionID struct {
	topicID string
	number  int
}

// searchedPartition is a partition that a round searches up to its described end.
type searchedPartition struct {
	openapi.Partition
	id partitionID
}

func newEraseRun(c *eraseCmd, std *stdio, client *producer.Client) *eraseRun {
	e := &eraseRun{
		sweeper: sweeper{retrying: &c.retrying, client: client}, std: std, judge: newMatchJudge(&c.searchFlags, c.Partial),
		named: slices.Compact(slices.Sorted(slices.Values(c.Topic))),
		leads: c.leads(), affected: map[string]bool{}, resume: map[partitionID]bookmark{}, broken: map[string]bool{},
	}
	e.find = e.finderOf(&c.searchFlags)
	return e
}

func (e *eraseRun) finderOf(flags *searchFlags) finder {
	return func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		read.Base64 = true // the exact bytes, in which the server has found the text
		return e.client.Records(ctx, p.Topic, p.Partition, flags.narrow(read))
	}
}

// preview shows what matches in each topic, and returns the number of those records.
func (e *eraseRun) preview(ctx context.Context) (matches int64, err error) {
	topics, err := e.topics(ctx, true)
	if err == nil {
		err = e.checkRights(ctx, topics)
	}
	if err != nil {
		return 0, err
	}
	tallies := map[string]*topicMatches{}
	for i := range topics {
		tallies[topics[i].Name] = &topicMatches{}
	}
	err = e.round(ctx, "searching", topics, 1+len(e.leads), func(t *searchedPartition, at *bookmark) error {
		return e.tally(ctx, &t.Partition, at, tallies[t.Topic])
	})
	if err != nil {
		return 0, err
	}
	var searched int64
	for i := range topics {
		t := tallies[topics[i].Name]
		searched, matches = searched+t.searched, matches+t.rulings[matching]
		if t.anyFound() || e.named != nil {
			t.print(e.std.out, topics[i].Name)
		}
	}
	fmt.Fprintf(e.std.out, "Searched %s in %s: %s.\n",
		counted(searched, "record", "records"), counted(len(topics), "topic", "topics"), recordsMatch(matches))
	return matches, nil
}

// tally counts the matches in a partition, and then follows the leads there. It leaves the bookmark at the page with
// the first match.
func (e *eraseRun) tally(ctx context.Context, p *openapi.Partition, at *bookmark, t *topicMatches) error {
	var firstMatch *bookmark
	shared := make([]int64, len(e.leads))
	err := e.search(ctx, e.find, p, at, func(page *openapi.RecordList) error {
		doomed, err := t.add(e.judge, p.Partition, page)
		if len(doomed) > 0 && firstMatch == nil {
			firstMatch, e.affected[p.Topic] = new(*at), true
		}
		for i := 0; i < len(e.leads) && err == nil; i++ {
			var n int64
			n, err = e.leads[i].count(doomed, p.NextOffset)
			shared[i] += n
		}
		return err
	})
	if firstMatch != nil {
		*at = *firstMatch
	}
	for i := 0; i < len(e.leads) && err == nil; i++ {
		err = e.follow(ctx, e.leads[i], p, shared[i])
	}
	return err
}

// eraseAll erases the matching records. The second round finds those that have arrived during the first, such as the
// dead letter of a record that was about to be erased, even in a topic that did not exist before.
func (e *eraseRun) eraseAll(ctx context.Context) error {
	for _, title := range []string{"erasing", "erasing new records"} {
		topics, err := e.topics(ctx, false)
		if err == nil {
			err = e.round(ctx, title, topics, 1, func(t *searchedPartition, at *bookmark) error {
				before := e.erased
				err := e.sweep(ctx, &t.Partition, at, e.judge.dooms)
				if e.erased > before {
					e.affected[t.Topic] = true
				}
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// topics returns the topics to search. With mustExist, a named one that is missing is an error.
func (e *eraseRun) topics(ctx context.Context, mustExist bool) (all []openapi.Topic, err error) {
	names := e.named
	if names == nil {
		names = []string{""}
	}
	for _, name := range names {
		var found []openapi.Topic
		err := e.retry(ctx, func() (err error) {
			found, err = topicsOf(ctx, e.client, name)
			return err
		})
		if err == nil {
			all = append(all, found...)
		} else if mustExist || !topicIsGone(err) {
			return nil, err
		}
	}
	return all, nil
}

// checkRights fails unless the token administers the topics. Its prefixes cover all that it can see, and its scopes are
// the same for each, so one question is enough. It asks for a source, because only admins may and it changes nothing.
func (e *eraseRun) checkRights(ctx context.Context, topics []openapi.Topic) error {
	if len(topics) == 0 {
		return errors.New("there is no topic that your token administers; check --url and the token")
	}
	return e.retry(ctx, func() error {
		_, err := e.client.Source(ctx, topics[0].Name)
		if refusal, ok := errors.AsType[*producer.Error](err); ok && refusal.FromServer && refusal.Status == http.StatusNotFound {
			return nil
		}
		return err
	})
}

// round calls work for each partition of the topics, with the bookmark that the last round has left there. For the
// progress bar, passes says how many times work searches the partition.
func (e *eraseRun) round(ctx context.Context, title string, topics []openapi.Topic, passes int, work func(*searchedPartition, *bookmark) error) error {
	var targets []searchedPartition
	e.searched, e.total = 0, 0
	for i := range topics {
		for number := range topics[i].Partitions {
			t := searchedPartition{id: partitionID{topics[i].ID, number}}
			err := e.retry(ctx, func() (err error) {
				t.Partition, err = e.client.Partition(ctx, topics[i].Name, number)
				return err
			})
			if err == nil {
				t.Segments = nil // a large partition has many
				targets, e.total = append(targets, t), e.total+int64(passes)*e.resume[t.id].left(&t.Partition)
			} else if err := e.excuse(topics[i].Name, number, err); err != nil {
				return err
			}
		}
	}
	e.bar = newCounter(e.std, title)
	defer e.bar.end()
	for i := range targets {
		t := &targets[i]
		at := e.resume[t.id]
		if err := e.excuse(t.Topic, t.id.number, work(t, &at)); err != nil {
			return err
		}
		e.resume[t.id] = at
	}
	return nil
}

// excuse returns the error of a partition if it must end the command. A topic that has been deleted or has expired
// needs no erasure, and damage in one partition must not keep the person's records in all others.
func (e *eraseRun) excuse(topic string, partition int, err error) error {
	switch name := fmt.Sprintf("%s/%d", topic, partition); {
	case err == nil, topicIsGone(err):
	case errors.Is(err, producer.CodeRecordsDamaged):
		e.broken[name] = true
	default:
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func topicIsGone(err error) bool { return errors.Is(err, producer.CodeUnknownTopic) }

// damage returns an error if some partitions could not be searched to their end.
func (e *eraseRun) damage() error {
	if len(e.broken) == 0 {
		return nil
	}
	return fmt.Errorf("records are damaged in %s, and the search ended there; trim the damaged records, and run this command again",
		strings.Join(slices.Sorted(maps.Keys(e.broken)), ", "))
}
