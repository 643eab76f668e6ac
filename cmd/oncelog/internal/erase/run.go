package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Search says which records are about a person. Its fields are the flags of oncelog erase.
type Search struct {
	Where    []string
	Contains string
	Partial  bool
}

// Run is a run of oncelog erase. It goes through the topics in rounds: one counts the matches, one erases them, and
// one erases what has arrived meanwhile. It keeps no offsets between rounds, so a large topic needs no more memory.
type Run struct {
	*Eraser
	wanted Search
	find   finder   // of the records to erase
	named  []string // nil: all topics
	leads  []*Lead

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
	id    partitionID
	at    bookmark // where the round begins, and afterwards where the next one does
	tally Tally    // of the first round
}

// NewRun prepares a run through the named topics, or through all if none is named.
func (e *Eraser) NewRun(s Search, topics []string) *Run {
	return &Run{
		Eraser: e, find: e.finderOf(s), wanted: s, named: slices.Compact(slices.Sorted(slices.Values(topics))),
		affected: map[string]bool{}, resume: map[partitionID]bookmark{}, broken: map[string]bool{},
	}
}

func (e *Eraser) finderOf(s Search) finder {
	return func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		read.Where, read.Contains = producer.Where(s.Where...), s.Contains
		read.Base64 = true // the exact bytes, in which the server has found the text
		return e.Client.Records(ctx, p.Topic, p.Partition, read)
	}
}

// Preview returns what matches in each topic, and counts the other records of each lead.
func (r *Run) Preview(ctx context.Context, leads []*Lead) (tallies []*Tally, err error) {
	topics, err := r.topics(ctx, true)
	if err == nil {
		err = r.checkRights(ctx, topics)
	}
	if err != nil {
		return nil, err
	}
	r.leads = leads
	byTopic := map[string]*Tally{}
	for i := range topics {
		t := &Tally{Topic: topics[i].Name}
		tallies, byTopic[t.Topic] = append(tallies, t), t
	}
	partitions, err := r.round(ctx, "searching", topics, 1+len(leads), func(t *searchedPartition) error {
		return r.tally(ctx, &t.Partition, &t.at, &t.tally)
	})
	for _, t := range partitions {
		byTopic[t.Topic].join(&t.tally)
	}
	return tallies, err
}

// tally follows the leads in a partition, and counts the matches there. It leaves the bookmark at the page with the
// first match.
func (r *Run) tally(ctx context.Context, p *openapi.Partition, at *bookmark, t *Tally) error {
	others := make([]int64, len(r.leads))
	for i, l := range r.leads {
		var err error
		if others[i], err = r.follow(ctx, l, p); err != nil && !errors.Is(err, producer.CodeRecordsDamaged) { // the next search reports damage
			return err
		}
	}
	var firstMatch *bookmark
	judge := newJudge(r.wanted)
	err := r.search(ctx, r.find, p, at, func(page *openapi.RecordList) error {
		doomed, err := t.add(judge, p.Partition, page)
		if len(doomed) > 0 && firstMatch == nil {
			firstMatch = new(*at)
		}
		// A read cannot exclude the matches of a condition, so the records that both searches find are subtracted.
		for i, l := range r.leads {
			if others[i] > 0 && err == nil {
				var shared int64
				shared, err = l.count(doomed, p.NextOffset)
				others[i] -= shared
			}
		}
		return err
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if firstMatch != nil {
		*at, r.affected[p.Topic] = *firstMatch, true
	}
	for i, l := range r.leads {
		l.Others += max(others[i], 0)
	}
	return err
}

// EraseAll erases the matching records. The second round finds those that have arrived during the first, such as the
// dead letter of a record that was about to be erased, even in a topic that did not exist before.
func (r *Run) EraseAll(ctx context.Context) error {
	for _, title := range []string{"erasing", "erasing new records"} {
		topics, err := r.topics(ctx, false)
		if err == nil {
			_, err = r.round(ctx, title, topics, 1, func(t *searchedPartition) error {
				erased, err := r.sweep(ctx, r.find, &t.Partition, &t.at, newJudge(r.wanted).dooms)
				r.mu.Lock()
				defer r.mu.Unlock()
				if erased > 0 {
					r.affected[t.Topic] = true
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
func (r *Run) topics(ctx context.Context, mustExist bool) (all []openapi.Topic, err error) {
	if r.named == nil {
		err = r.Retry(ctx, func() (err error) {
			all, err = inventory.Topics(ctx, r.Client)
			return err
		})
		return all, err
	}
	return fanout.Map(ctx, r.named, func(name string) (found openapi.Topic, err error) {
		err = r.Retry(ctx, func() (err error) {
			found, err = r.Client.Topic(ctx, name)
			return err
		})
		if !mustExist && topicIsGone(err) {
			return openapi.Topic{}, nil // which has no partitions to search
		}
		return found, err
	})
}

// checkRights fails unless the token administers the topics. Its prefixes cover all that it can see, and its scopes are
// the same for each, so one question is enough. It asks for a source, because only admins may and it changes nothing.
func (r *Run) checkRights(ctx context.Context, topics []openapi.Topic) error {
	if len(topics) == 0 {
		return errors.New("there is no topic that your token administers; check --url and the token")
	}
	return r.Retry(ctx, func() error {
		_, err := r.Client.Source(ctx, topics[0].Name)
		if refusal, ok := errors.AsType[*producer.Error](err); ok && refusal.FromServer && refusal.Status == http.StatusNotFound {
			return nil
		}
		return err
	})
}

// round calls work for the partitions of the topics, several at once, and returns them in order. For the progress bar,
// passes says how many times work searches a partition.
func (r *Run) round(
	ctx context.Context, title string, topics []openapi.Topic, passes int, work func(*searchedPartition) error,
) ([]*searchedPartition, error) {
	partitions, err := r.describe(ctx, topics)
	if err != nil {
		return nil, err
	}
	var total int64
	for _, t := range partitions {
		t.at = r.resume[t.id]
		total += int64(passes) * t.at.left(&t.Partition)
	}
	end := r.begin(title, total)
	defer end()
	err = fanout.Each(ctx, partitions, func(t *searchedPartition) error { return r.excuse(t.Topic, t.id.number, work(t)) })
	for _, t := range partitions {
		r.resume[t.id] = t.at
	}
	return partitions, err
}

// describe returns the partitions of the topics that can be searched.
func (r *Run) describe(ctx context.Context, topics []openapi.Topic) (all []*searchedPartition, err error) {
	for i := range topics {
		for number := range topics[i].Partitions {
			all = append(all, &searchedPartition{Partition: openapi.Partition{Topic: topics[i].Name}, id: partitionID{topics[i].ID, number}})
		}
	}
	all, err = fanout.Map(ctx, all, func(t *searchedPartition) (*searchedPartition, error) {
		topic := t.Topic
		if err := r.Retry(ctx, func() (err error) {
			t.Partition, err = r.Client.Partition(ctx, topic, t.id.number)
			return err
		}); err != nil {
			return nil, r.excuse(topic, t.id.number, err)
		}
		t.Segments = nil // a large partition has many
		return t, nil
	})
	return slices.DeleteFunc(all, func(t *searchedPartition) bool { return t == nil }), err
}

// excuse returns the error of a partition if it must end the command. A topic that has been deleted or has expired
// needs no erasure, and damage in one partition must not keep the person's records in all others.
func (r *Run) excuse(topic string, partition int, err error) error {
	switch name := fmt.Sprintf("%s/%d", topic, partition); {
	case err == nil, topicIsGone(err):
	case errors.Is(err, producer.CodeRecordsDamaged):
		r.mu.Lock()
		defer r.mu.Unlock()
		r.broken[name] = true
	default:
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func topicIsGone(err error) bool { return errors.Is(err, producer.CodeUnknownTopic) }

// Damage returns an error if some partitions could not be searched to their end.
func (r *Run) Damage() error {
	if len(r.broken) == 0 {
		return nil
	}
	return fmt.Errorf("records are damaged in %s, and the search ended there; trim the damaged records, and run this command again",
		strings.Join(slices.Sorted(maps.Keys(r.broken)), ", "))
}
