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

// Search holds the criteria that select the records to erase. Its fields correspond to the flags of oncelog
// erase.
type Search struct {
	Where    []string
	Contains string
	Partial  bool
}

// Run holds the state of one invocation of oncelog erase, which makes three passes over the topics. The first
// counts the matches for a preview, the second erases them, and the third erases matches that were appended in
// the meantime. The offsets of matches are not kept between passes, so memory use does not grow with the size
// of a topic.
type Run struct {
	*Eraser
	criteria        Search
	find            searchPageFetcher // fetches a page of the records that match the user's search
	topicNames      []string          // the topics to search, or nil for all topics
	relatedSearches []*Lead

	affectedTopics    map[string]bool                // names of the topics that contain matching records
	resumeAt          map[partitionID]searchPosition // where the next search pass starts in each partition
	corruptPartitions map[string]bool                // partitions with corrupt records, keyed by "topic/partition"
}

// partitionID identifies a partition by topic ID rather than by name, so that a topic that was deleted and
// recreated is not confused with the old one.
type partitionID struct {
	topicID string
	number  int
}

// partitionSearchState is the state of one search pass over one partition. The pass ends at the partition's
// NextOffset as of the start of the pass.
type partitionSearchState struct {
	openapi.Partition
	id    partitionID
	at    searchPosition // where this search pass starts; after the pass, where the next one starts
	tally Tally          // match counts, filled in only by the preview pass
}

// NewRun prepares to search the given topics for records to erase. If topics is empty, all topics are searched.
func (e *Eraser) NewRun(s Search, topics []string) *Run {
	return &Run{
		Eraser:            e,
		find:              e.newSearchPageFetcher(s),
		criteria:          s,
		topicNames:        slices.Compact(slices.Sorted(slices.Values(topics))),
		affectedTopics:    map[string]bool{},
		resumeAt:          map[partitionID]searchPosition{},
		corruptPartitions: map[string]bool{},
	}
}

func (e *Eraser) newSearchPageFetcher(s Search) searchPageFetcher {
	return func(ctx context.Context, p *openapi.Partition, read producer.Read) (openapi.RecordList, error) {
		read.Where, read.Contains = producer.Where(s.Where...), s.Contains
		// Request base64 to get the exact stored bytes, so that the client rechecks the same data that the
		// server searched.
		read.Base64 = true
		return e.Client.Records(ctx, p.Topic, p.Partition, read)
	}
}

// Preview counts the matching records in each topic without erasing anything. leads are further searches to
// suggest to the user, such as other spellings of a name. For each of them, Preview sets [Lead.Others] to the
// number of additional records that it finds.
func (r *Run) Preview(ctx context.Context, leads []*Lead) (tallies []*Tally, err error) {
	topics, err := r.topicsToSearch(ctx, true)
	if err != nil {
		return nil, err
	}
	if err := r.checkAdminPermission(ctx, topics); err != nil {
		return nil, err
	}

	r.relatedSearches = leads
	byTopic := map[string]*Tally{}
	for i := range topics {
		t := &Tally{Topic: topics[i].Name}
		tallies = append(tallies, t)
		byTopic[t.Topic] = t
	}

	partitions, err := r.forEachPartition(ctx, "searching", topics, 1+len(leads), func(t *partitionSearchState) error {
		return r.countMatchesInPartition(ctx, &t.Partition, &t.at, &t.tally)
	})
	for _, t := range partitions {
		byTopic[t.Topic].merge(&t.tally)
	}
	return tallies, err
}

// countMatchesInPartition counts the records in one partition that match the user's search, and those that
// match each suggested search, such as another spelling. It moves the search position to the first page with a
// record to erase, so that the erase pass can skip the earlier pages.
func (r *Run) countMatchesInPartition(ctx context.Context, p *openapi.Partition, at *searchPosition, t *Tally) error {
	others := make([]int64, len(r.relatedSearches))
	for i, l := range r.relatedSearches {
		var err error
		// Corrupt records are ignored here, because the main search of this partition reports them.
		others[i], err = r.countSuggestedSearchMatches(ctx, l, p)
		if err != nil && !errors.Is(err, producer.CodeRecordsDamaged) {
			return err
		}
	}

	var firstMatch *searchPosition
	classifier := newMatchClassifier(r.criteria)
	err := r.searchPartition(ctx, r.find, p, at, func(page *openapi.RecordList) error {
		toErase, err := t.countSearchResults(classifier, p.Partition, page)
		if len(toErase) > 0 && firstMatch == nil {
			firstMatch = new(*at)
		}

		// For each suggested search, count only the records that the user's own search misses. The read API has
		// no NOT filter, so subtract the records that both searches find.
		for i, l := range r.relatedSearches {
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
		*at = *firstMatch
		r.affectedTopics[p.Topic] = true
	}
	for i, l := range r.relatedSearches {
		l.Others += max(others[i], 0)
	}
	return err
}

// EraseAll erases the matching records in two passes. The second pass catches records that were appended during
// the first, even to a newly created topic, such as the dead letter of a record that was about to be erased.
func (r *Run) EraseAll(ctx context.Context) error {
	for _, title := range []string{"erasing", "erasing new records"} {
		topics, err := r.topicsToSearch(ctx, false)
		if err != nil {
			return err
		}

		_, err = r.forEachPartition(ctx, title, topics, 1, func(t *partitionSearchState) error {
			classifier := newMatchClassifier(r.criteria)
			erased, err := r.searchAndErase(ctx, r.find, &t.Partition, &t.at, classifier.shouldErase)

			r.mu.Lock()
			defer r.mu.Unlock()
			if erased > 0 {
				r.affectedTopics[t.Topic] = true
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// topicsToSearch fetches the topics that the user named, or all topics if none was named. A named topic that
// does not exist is an error only if mustExist is true.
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
			return openapi.Topic{}, nil // the zero Topic has no partitions, so the deleted topic is skipped
		}
		return found, err
	})
}

// checkAdminPermission returns an error unless the token has the admin scope for the topics. It probes by
// reading a topic's inbound webhook settings, an admin-only request without side effects. One topic is enough,
// because a token has the same scopes for all topics that it can see.
func (r *Run) checkAdminPermission(ctx context.Context, topics []openapi.Topic) error {
	if len(topics) == 0 {
		return errors.New("there is no topic that your token administers; check --url and the token")
	}
	return r.Retry(ctx, func() error {
		_, err := r.Client.Source(ctx, topics[0].Name)
		refusal, ok := errors.AsType[*producer.Error](err)
		if ok && refusal.FromServer && refusal.Status == http.StatusNotFound {
			return nil
		}
		return err
	})
}

// forEachPartition calls work concurrently for each partition of the topics, and returns their search states in
// order. Each partition's search position is saved for the next call. passes is the number of times that work
// scans a partition, and is used only to size the progress bar.
func (r *Run) forEachPartition(
	ctx context.Context, title string, topics []openapi.Topic, passes int, work func(*partitionSearchState) error,
) ([]*partitionSearchState, error) {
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

	err = fanout.Each(ctx, partitions, func(t *partitionSearchState) error {
		return r.handlePartitionError(t.Topic, t.id.number, work(t))
	})
	for _, t := range partitions {
		r.resumeAt[t.id] = t.at
	}
	return partitions, err
}

// describePartitions fetches the current offsets of all partitions of the topics. It omits partitions that have
// been deleted or are unavailable because of corruption.
func (r *Run) describePartitions(ctx context.Context, topics []openapi.Topic) (all []*partitionSearchState, err error) {
	for i := range topics {
		for number := range topics[i].Partitions {
			all = append(all, &partitionSearchState{
				Partition: openapi.Partition{Topic: topics[i].Name},
				id:        partitionID{topics[i].ID, number},
			})
		}
	}

	all, err = fanout.Map(ctx, all, func(t *partitionSearchState) (*partitionSearchState, error) {
		topic := t.Topic
		if err := r.Retry(ctx, func() (err error) {
			t.Partition, err = r.Client.Partition(ctx, topic, t.id.number)
			return err
		}); err != nil {
			return nil, r.handlePartitionError(topic, t.id.number, err)
		}
		t.Segments = nil // drop the unused segment list, which takes much memory for a large partition
		return t, nil
	})
	return slices.DeleteFunc(all, func(t *partitionSearchState) bool { return t == nil }), err
}

// handlePartitionError returns err, with the partition's name added, if the error should abort the command. It
// ignores a deleted or expired topic, which has nothing left to erase. It saves corruption for [Run.Damage] to
// report, so that one corrupt partition does not prevent erasure in all others.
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

// Damage returns an error that lists the partitions in which corrupt records ended the search early, or nil if
// there were none.
func (r *Run) Damage() error {
	if len(r.corruptPartitions) == 0 {
		return nil
	}
	return fmt.Errorf("records are damaged in %s, and the search ended there; "+
		"repair them as oncelog findings advises, and run this command again",
		strings.Join(slices.Sorted(maps.Keys(r.corruptPartitions)), ", "))
}
