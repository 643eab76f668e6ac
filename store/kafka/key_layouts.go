package kafka

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
)

// Kafka does not tell whether a topic has had fewer partitions, and anybody can add some with Kafka's own tools. The
// gateways therefore note with how many partitions they have stored idempotency keys. They exchange these notes through
// the settings topic, together with their counts of keys. key_moved.go uses them.

// A keyLayout says that keys were stored in a topic while it had this many partitions.
type keyLayout struct {
	topicID    string
	partitions int
	expiresAt  int64 // when Kafka will have forgotten those keys, in Unix seconds
}

// keyLayoutFormat is the key of a layout's record in the settings topic. The record's value has no meaning.
const (
	keyLayoutPrefix = "layouts/"
	keyLayoutFormat = keyLayoutPrefix + "%32s/%d/%d"
)

func (l keyLayout) recordKey() string {
	return fmt.Sprintf(keyLayoutFormat, l.topicID, l.partitions, l.expiresAt)
}

// parseKeyLayout is the inverse of [keyLayout.recordKey].
func parseKeyLayout(recordKey string) (l keyLayout, ok bool) {
	if !strings.HasPrefix(recordKey, keyLayoutPrefix) {
		return l, false
	}
	_, err := fmt.Sscanf(recordKey, keyLayoutFormat, &l.topicID, &l.partitions, &l.expiresAt)
	return l, err == nil && l.recordKey() == recordKey
}

// currentLayout returns the layout of a key that is stored now. It stays the same for a whole day, so that a topic
// takes only one record a day.
func (s *Store) currentLayout(t *topicMetadata) keyLayout {
	const day = 24 * time.Hour
	return keyLayout{t.ID, t.Partitions, time.Now().Truncate(day).Add(day + s.keys.producerLifetime()).Unix()}
}

// keyLayouts holds the layouts of all gateways. The zero value is ready to use.
type keyLayouts struct {
	mu sync.Mutex
	// byTopic has the layouts of each topic ID, and says whether the settings topic has them.
	byTopic map[string]map[keyLayout]bool
}

// use notes that a key is stored with a layout. It returns the highest smaller number of partitions with which the
// topic has keys, or 0 if there is none.
func (k *keyLayouts) use(current keyLayout) (earlierPartitions int) {
	k.mu.Lock()
	defer k.mu.Unlock()

	layouts := k.ofTopic(current.topicID)
	if _, isKnown := layouts[current]; !isKnown {
		layouts[current] = false
	}

	for l := range layouts {
		if l.partitions < current.partitions {
			earlierPartitions = max(earlierPartitions, l.partitions)
		}
	}
	return earlierPartitions
}

// ofTopic returns the topic's entry in byTopic, which it creates if necessary. The caller must hold k.mu.
func (k *keyLayouts) ofTopic(id string) map[keyLayout]bool {
	if k.byTopic == nil {
		k.byTopic = map[string]map[keyLayout]bool{}
	}
	if k.byTopic[id] == nil {
		k.byTopic[id] = map[keyLayout]bool{}
	}
	return k.byTopic[id]
}

// applyRecord applies a record of the settings topic. An empty value deletes the layout.
func (k *keyLayouts) applyRecord(l keyLayout, value []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()

	layouts := k.ofTopic(l.topicID)
	if len(value) > 0 {
		layouts[l] = true
		return
	}

	delete(layouts, l)
	if len(layouts) == 0 {
		delete(k.byTopic, l.topicID)
	}
}

func (k *keyLayouts) isShared(l keyLayout) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.byTopic[l.topicID][l]
}

// changes returns the layouts that the settings topic lacks, and those that are to be deleted.
func (k *keyLayouts) changes(now time.Time) (unshared, expired []keyLayout) {
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, layouts := range k.byTopic {
		for l, isShared := range layouts {
			if now.Unix() > l.expiresAt {
				expired = append(expired, l)
			} else if !isShared {
				unshared = append(unshared, l)
			}
		}
	}
	return unshared, expired
}

// shareLayoutBeforeGrowth makes the topic's current layout known to all gateways, before partitions are added. The
// periodic exchange would miss the last minute, and the keys of gateways that do not note layouts.
//
// A gateway that may not write to the settings topic can add partitions only to a topic without keys.
func (s *Store) shareLayoutBeforeGrowth(ctx context.Context, t *topicMetadata) error {
	layout := s.currentLayout(t)
	if s.layouts.isShared(layout) {
		return nil
	}

	err := s.writeKeyRecords(ctx, newLayoutRecord(layout))
	if err != nil && !isTransient(err) {
		if keys, listErr := s.listKeys(ctx, t.allPartitions); listErr == nil && len(keys) == 0 {
			return nil
		}
	}
	if err == nil && !s.layouts.isShared(layout) {
		return store.Errorf(store.CodeNotReady, "the cluster has not confirmed a write to %s", settingsTopic)
	}
	return err
}
