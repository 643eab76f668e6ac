package kafka

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// growthKeyFormat is the key of a growth's record in the settings topic: the topic's ID, and its earlier number of
// partitions. A gateway that knows no growths takes the record for the deletion of a setting that does not exist.
const (
	growthKeyPrefix = "growths/"
	growthKeyFormat = growthKeyPrefix + "%32s/%d"
)

// unknownEnd stands for the ends of a growth that is only announced. No reader ever reaches it.
const unknownEnd = sequence.Max

// A growth is a multiplication of a topic's partitions. Its exported fields are the JSON value of its record.
type growth struct {
	Topic string `json:"topic"`
	// Ends has the end offset of each earlier partition. It is empty while the growth is only announced.
	Ends []int64 `json:"ends,omitzero"`

	topicID string
	from    int       // the earlier number of partitions
	readAt  time.Time // when this server has read the record
}

func (g *growth) recordKey() string { return fmt.Sprintf(growthKeyFormat, g.topicID, g.from) }

func (g *growth) isFinished() bool { return len(g.Ends) > 0 }

// parseGrowth decodes a record of the settings topic. exists is false for a tombstone, and for an invalid record.
func parseGrowth(key string, value []byte) (g growth, exists bool) {
	if _, err := fmt.Sscanf(key, growthKeyFormat, &g.topicID, &g.from); err != nil {
		return growth{}, false
	}
	if g.from < 1 || g.from > store.MaxPartitions || json.Unmarshal(value, &g) != nil {
		return g, false
	}
	return g, !g.isFinished() || len(g.Ends) == g.from
}

// growthLog is this server's copy of the growths of all topics. The zero value is ready to use.
type growthLog struct {
	mu      sync.Mutex
	byTopic map[string]topicGrowths // by topic ID
}

// topicGrowths has the growths of one topic in two forms, oldest first. Neither is modified once it is stored.
type topicGrowths struct {
	list []growth
	ends *store.Growths
}

// applyRecord applies a record of the settings topic whose key has growthKeyPrefix.
func (l *growthLog) applyRecord(key string, value []byte) {
	g, exists := parseGrowth(key, value)
	g.readAt = time.Now()

	l.mu.Lock()
	defer l.mu.Unlock()

	list := slices.DeleteFunc(slices.Clone(l.byTopic[g.topicID].list), func(old growth) bool { return old.from == g.from })
	if exists {
		list = append(list, g)
	}
	if len(list) == 0 {
		delete(l.byTopic, g.topicID)
		return
	}

	if l.byTopic == nil {
		l.byTopic = map[string]topicGrowths{}
	}
	l.byTopic[g.topicID] = newTopicGrowths(list)
}

func newTopicGrowths(list []growth) topicGrowths {
	slices.SortFunc(list, func(a, b growth) int { return cmp.Compare(a.from, b.from) })

	ends := make(store.Growths, len(list))
	for i, g := range list {
		ends[i] = g.Ends
		if !g.isFinished() {
			ends[i] = slices.Repeat([]int64{unknownEnd}, g.from)
		}
	}
	return topicGrowths{list, &ends}
}

// endsOf returns the growths that have led to a topic's number of partitions, or nil if there are none.
func (l *growthLog) endsOf(t *store.Topic) *store.Growths {
	all := l.ofTopic(t.ID)
	switch n := slices.IndexFunc(all.list, func(g growth) bool { return g.from >= t.Partitions }); n {
	case -1:
		return all.ends
	case 0:
		return nil
	default:
		return new((*all.ends)[:n])
	}
}

func (l *growthLog) ofTopic(id string) topicGrowths {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byTopic[id]
}

func (l *growthLog) all() (all []growth) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, growths := range l.byTopic {
		all = append(all, growths.list...)
	}
	return all
}

func (l *growthLog) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byTopic = nil
}
