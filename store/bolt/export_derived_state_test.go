package bolt

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/consumers"
	"github.com/oncelog/oncelog/store/sequence"
)

// CheckDerivedStateOnStop makes every store and standby recompute its derived state when it stops. That is the state
// that commits update incrementally. Recovery rebuilds it, so a restart would hide any drift.
//
// Close and Crash return the differences. Many tests expect those to fail anyway, so allDrift also returns the
// differences of all stores so far.
func CheckDerivedStateOnStop() (allDrift func() error) {
	var mu sync.Mutex
	var all []error

	checkStoppedStore = func(s *Store) error {
		if _, isForged := forgedDirectories.Load(s.path); isForged {
			return nil
		}

		err := s.checkDerivedState()
		if err == nil {
			return nil
		}

		err = fmt.Errorf("the derived state of the store in %s has drifted: %w", s.path, err)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, err)
		return err
	}

	return func() error {
		mu.Lock()
		defer mu.Unlock()
		return errors.Join(all...)
	}
}

var forgedDirectories sync.Map

// SkipDerivedStateCheck exempts a directory in which a test forges rows or commit groups with valid checksums. They may
// describe changes that the commit loop would never make.
func SkipDerivedStateCheck(dir string) { forgedDirectories.Store(dir, true) }

func (s *Store) checkDerivedState() error {
	s.mu.RLock()
	defer s.mu.RUnlock()

	return errors.Join(
		s.checkTopicIndexes(),
		s.checkTotals(),
		s.checkIdleProducers(),
		s.checkNamedProducers(),
		s.checkConsumerIndexes(),
		s.checkSettingIndexes(),
		s.checkSchedule(),
		s.checkNoWorkForDeletedPartitions(),
		s.tails.CheckTotals(),
	)
}

func (s *Store) checkTopicIndexes() error {
	partitions := 0
	for name, t := range s.topics {
		if listed, _ := s.catalog.all.Get(name); listed != t {
			return fmt.Errorf("the catalog lacks the current version of topic %q", name)
		}

		partitions += len(t.partitions)
		for _, p := range t.partitions {
			if s.partitions[p.uid] != p || p.topic != t || p.deleted {
				return fmt.Errorf("%v is deleted, is not indexed by its uid, or points to an old version of its topic", p.name)
			}
			if lastAt := p.segments.Active().LastAt; t.lastAt < lastAt {
				return fmt.Errorf("the last append to topic %q is at %d, want at least %d", name, t.lastAt, lastAt)
			}
		}
	}

	if s.catalog.all.Len() != len(s.topics) || len(s.partitions) != partitions {
		return fmt.Errorf("the indexes have %d topics and %d partitions, want %d and %d",
			s.catalog.all.Len(), len(s.partitions), len(s.topics), partitions)
	}
	return nil
}

func (s *Store) checkTotals() error {
	var totals producerTotals
	var recordBytes int64
	for _, p := range s.partitions {
		totals.addOrSubtractPartition(p, +1)
		recordBytes += p.segments.Bytes()
	}

	switch {
	case s.totals != totals:
		return fmt.Errorf("the totals of the producers are %+v, want %+v", s.totals, totals)
	case s.recordBytes != recordBytes:
		return fmt.Errorf("the total of the records is %d bytes, want %d", s.recordBytes, recordBytes)
	default:
		return nil
	}
}

// checkIdleProducers checks that each partition lists exactly its live producers without a name, longest idle first.
func (s *Store) checkIdleProducers() error {
	if len(s.corruptions) > 0 {
		return nil // it may be unknown which producers have a name
	}

	for _, p := range s.partitions {
		unnamed := 0
		p.producers.ScanLive(func(id int64, _ *sequence.State) bool {
			if s.pids.ByID(id) == nil {
				unnamed++
			}
			return true
		})

		listed, previousOffset := 0, int64(-1)
		for idle := p.producers.Idle(); !idle.Empty(); idle = idle.Rest() {
			state := p.producers.LiveState(idle.First())
			if state == nil || s.pids.ByID(idle.First()) != nil || state.LastOffset() <= previousOffset {
				return fmt.Errorf("%v lists the idle producer %d, which has expired, has a name, or is out of order",
					p.name, idle.First())
			}
			listed, previousOffset = listed+1, state.LastOffset()
		}

		if listed != unnamed || p.producers.UnnamedCount() != unnamed {
			return fmt.Errorf("%v lists %d producers without a name, and counts %d; want %d",
				p.name, listed, p.producers.UnnamedCount(), unnamed)
		}
	}
	return nil
}

func (s *Store) checkNamedProducers() error {
	want := map[int64][]*partition{}
	for _, p := range s.allPartitions() {
		s.forEachNamedProducer(p, func(id int64, p *partition) { want[id] = append(want[id], p) })
	}

	for n := range s.pids.AllNamed() {
		if !slices.Equal(n.Partitions(), want[n.ID]) {
			return fmt.Errorf("the producer %q lists the partitions %v, want %v",
				n.Name, namesOfPartitions(n.Partitions()), namesOfPartitions(want[n.ID]))
		}
	}
	return s.pids.CheckTotals()
}

func namesOfPartitions(parts []*partition) (names []store.Partition) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

func (s *Store) checkConsumerIndexes() error {
	var all []*consumers.Consumer
	var consumedTopics []string
	for name, t := range s.topics {
		if len(t.consumers) > 0 {
			all = slices.AppendSeq(all, maps.Values(t.consumers))
			consumedTopics = append(consumedTopics, name)
		}
	}

	slices.Sort(consumedTopics)
	if got := s.catalog.withConsumers.Keys(); !slices.Equal(got, consumedTopics) {
		return fmt.Errorf("the topics with consumers are %q, want %q", got, consumedTopics)
	}
	return s.consumers.CheckTotals(all)
}

func (s *Store) checkSettingIndexes() error {
	indexed := 0
	for uid, settings := range s.settings.byTopic {
		if s.partitions[uid] == nil {
			return fmt.Errorf("partition uid %d is deleted, but its topic still has settings", uid)
		}
		indexed += len(settings)
	}

	listed, _ := s.settings.table.All()
	for _, setting := range listed {
		t := s.topics[setting.Topic]
		if t == nil {
			return fmt.Errorf("topic %q is deleted, but its setting %q is still listed", setting.Topic, setting.Name)
		}

		want := s.settings.byTopic[t.UIDs[0]][string(settingKey(t, setting.Name))]
		if !slices.Equal(setting.Value, want.Value) {
			return fmt.Errorf("the setting %q of topic %q is listed as %q, want %q",
				setting.Name, setting.Topic, setting.Value, want.Value)
		}
	}

	if len(listed) != indexed {
		return fmt.Errorf("%d settings are listed, want %d", len(listed), indexed)
	}
	return nil
}

// checkSchedule checks that maintenance will visit each partition in time. A visit may be too early.
func (s *Store) checkSchedule() error {
	for i, entry := range s.schedule {
		isBeforeParent := entry.at < s.schedule[max(i-1, 0)/2].at
		if entry.p.deleted || int(entry.p.heapIndex) != i+1 || isBeforeParent {
			return fmt.Errorf("%v is deleted, or misplaced at index %d of the maintenance schedule", entry.p.name, i)
		}
	}
	if !s.hasCommitter {
		return nil // a standby runs no maintenance, and its clock may go backwards
	}

	now := s.clock.Row().Last
	for _, p := range s.partitions {
		scheduledAt := int64(never)
		if p.heapIndex > 0 {
			scheduledAt = s.schedule[p.heapIndex-1].at
		}
		if due := s.nextMaintenanceTime(p, now); scheduledAt > due {
			return fmt.Errorf("the maintenance of %v is scheduled at %d, want %d at the latest", p.name, scheduledAt, due)
		}
	}
	return nil
}

func (s *Store) checkNoWorkForDeletedPartitions() error {
	for work, parts := range map[string][]*partition{
		"a checkpoint":             slices.Collect(maps.Keys(s.pending.parts)),
		"purging erased records":   slices.Collect(maps.Keys(s.backlog.erasures)),
		"purging trimmed records":  slices.Collect(maps.Keys(s.backlog.trimmed)),
		"compression":              slices.Collect(maps.Keys(s.backlog.compressible)),
		"a checkpoint of progress": slices.Collect(maps.Keys(s.backlog.unsaved)),
	} {
		for _, p := range parts {
			if p.deleted {
				return fmt.Errorf("%v is deleted, but waits for %s", p.name, work)
			}
		}
	}

	for _, r := range s.tails.Rows() {
		if s.partitions[r.UID] == nil && !r.IsObsolete() && !r.IsPinned() {
			return fmt.Errorf("partition uid %d is deleted, but its tail waits for a flush", r.UID)
		}
	}
	return nil
}
