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
	criteria   Search
	find       pageFetcher // of the records to erase
	topicNames []string    // nil: all topics
	leads      []*Lead

	affectedTopics    map[string]bool                // topics with matches
	resumeAt          map[partitionID]searchPosition // where the next round begins
	corruptPartitions map[string]bool                // partitions with damaged records
}

// partitionID tells a partition from that of a later topic with the same name.
type partitionID struct {
	topicID string
	number  int
}

// partitionSearch is a partition that a round searches up to its described end.
type partitionSearch struct {
	openapi.Partition
	id    partitionID
	at    searchPosition // where the round begins, and afterwards where the next one does
	tally Tally          // of the first round
}

// NewRun prepares a run through the named topics, or through all if none is named.
func (e *Eraser) NewRun(s Search, topics []string) *Run {
	return &Run{
		Eraser: e, find: e.newPageFetcher(s), criteria: s, topicNames: slices.Compact(slices.Sorted(slices.Values(topics))),
		affectedTopics: map[string]bool{}, resumeAt: map[partitionID]searchPosition{}, corruptPartitions: map[string]bool{},
	}
}

func (e *Eraser) newPageFetcher(s Search) pageFetcher {
	return func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		read.Where, read.Contains = producer.Where(s.Where...), s.Contains
		read.Base64 = true // the exact bytes, in which the server has found the text
		return e.Client.Records(ctx, p.Topic, p.Partition, read)
	}
}

// Preview returns what matches in each topic, and counts the other records of each lead.
func (r *Run) Preview(ctx context.Context, leads []*Lead) (tallies []*Tally, err error) {
	topics, err := r.topicsToSearch(ctx, true)
	if err == nil {
		err = r.checkAdminPermission(ctx, topics)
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
	partitions, err := r.forEachPartition(ctx, "searching", topics, 1+len(leads), func(t *partitionSearch) error {
		return r.previewPartition(ctx, &t.Partition, &t.at, &t.tally)
	})
	for _, t := range partitions {
		byTopic[t.Topic].merge(&t.tally)
	}
	return tallies, err
}

// previewPartition follows the leads in a partition, and counts the matches there. It leaves the bookmark at the page with the
// first match.
func (r *Run) previewPartition(ctx context.Context, p *openapi.Partition, at *searchPosition, t *Tally) error {
	others := make([]int64, len(r.leads))
	for i, l := range r.leads {
		var err error
		if others[i], err = r.countRelatedMatches(ctx, l, p); err != nil && !errors.Is(err, producer.CodeRecordsDamaged) { // the next search reports damage
			return err
		}
	}
	var firstMatch *searchPosition
	classifier := newMatchClassifier(r.criteria)
	err := r.searchPartition(ctx, r.find, p, at, func(page *openapi.RecordList) error {
		toErase, err := t.addPage(classifier, p.Partition, page)
		if len(toErase) > 0 && firstMatch == nil {
			firstMatch = new(*at)
		}
		// A read cannot exclude the matches of a condition, so the records that both searches find are subtracted.
		for i, l := range r.leads {
			if others[i] > 0 && err == nil {
				var shared int64
				shared, err = l.countMatches(toErase, p.NextOffset)
				others[i] -= shared
			}
		}
		return err
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if firstMatch != nil {
		*at, r.affectedTopics[p.Topic] = *firstMatch, true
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
		topics, err := r.topicsToSearch(ctx, false)
		if err == nil {
			_, err = r.forEachPartition(ctx, title, topics, 1, func(t *partitionSearch) error {
				erased, err := r.searchAndErase(ctx, r.find, &t.Partition, &t.at, newMatchClassifier(r.criteria).shouldErase)
				r.mu.Lock()
				defer r.mu.Unlock()
				if erased > 0 {
					r.affectedTopics[t.Topic] = true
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

// topicsToSearch returns the topics to search. With mustExist, a named one that is missing is an error.
func (r *Run) topicsToSearch(ctx context.Context, mustExist bool) (all []openapi.Topic, err error) {
	if r.topicNames == nil {
		err = r.Retry(ctx, func() (err error) {
			all, err = inventory.Topics(ctx, r.Client)
			return err
		})
		return all, err
	}
	return fanout.Map(ctx, r.topicNames, func(name string) (found openapi.Topic, err error) {
		err = r.Retry(ctx, func() (err error) {
			found, err = r.Client.Topic(ctx, name)
			return err
		})
		if !mustExist && isUnknownTopic(err) {
			return openapi.Topic{}, nil // which has no partitions to search
		}
		return found, err
	})
}

// checkAdminPermission fails unless the token administers the topics. Its prefixes cover all that it can see, and its scopes are
// the same for each, so one question is enough. It asks for a source, because only admins may and it changes nothing.
func (r *Run) checkAdminPermission(ctx context.Context, topics []openapi.Topic) error {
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

// forEachPartition calls work for the partitions of the topics, several at once, and returns them in order. For the progress bar,
// passes says how many times work searches a partition.
func (r *Run) forEachPartition(
	ctx context.Context, title string, topics []openapi.Topic, passes int, work func(*partitionSearch) error,
) ([]*partitionSearch, error) {
	partitions, err := r.describePartitions(ctx, topics)
	if err != nil {
		return nil, err
	}
	var total int64
	for _, t := range partitions {
		t.at = r.resumeAt[t.id]
		total += int64(passes) * t.at.remainingOffsets(&t.Partition)
	}
	end := r.startProgress(title, total)
	defer end()
	err = fanout.Each(ctx, partitions, func(t *partitionSearch) error { return r.handlePartitionError(t.Topic, t.id.number, work(t)) })
	for _, t := range partitions {
		r.resumeAt[t.id] = t.at
	}
	return partitions, err
}

// describePartitions returns the partitions of the topics that can be searched.
func (r *Run) describePartitions(ctx context.Context, topics []openapi.Topic) (all []*partitionSearch, err error) {
	for i := range topics {
		for number := range topics[i].Partitions {
			all = append(all, &partitionSearch{Partition: openapi.Partition{Topic: topics[i].Name}, id: partitionID{topics[i].ID, number}})
		}
	}
	all, err = fanout.Map(ctx, all, func(t *partitionSearch) (*partitionSearch, error) {
		topic := t.Topic
		if err := r.Retry(ctx, func() (err error) {
			t.Partition, err = r.Client.Partition(ctx, topic, t.id.number)
			return err
		}); err != nil {
			return nil, r.handlePartitionError(topic, t.id.number, err)
		}
		t.Segments = nil // a large partition has many
		return t, nil
	})
	return slices.DeleteFunc(all, func(t *partitionSearch) bool { return t == nil }), err
}

// handlePartitionError returns the error of a partition if it must end the command. A topic that has been deleted or has expired
// needs no erasure, and damage in one partition must not keep the person's records in all others.
func (r *Run) handlePartitionError(topic string, partition int, err error) error {
	switch name := fmt.Sprintf("%s/%d", topic, partition); {
	case err == nil, isUnknownTopic(err):
	case errors.Is(err, producer.CodeRecordsDamaged):
		r.mu.Lock()
		defer r.mu.Unlock()
		r.corruptPartitions[name] = true
	default:
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func isUnknownTopic(err error) bool { return errors.Is(err, producer.CodeUnknownTopic) }

// Damage returns an error if some partitions could not be searched to their end.
func (r *Run) Damage() error {
	if len(r.corruptPartitions) == 0 {
		return nil
	}
	return fmt.Errorf("records are damaged in %s, and the search ended there; trim the damaged records, and run this command again",
		strings.Join(slices.Sorted(maps.Keys(r.corruptPartitions)), ", "))
}
