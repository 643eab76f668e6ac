package kafka

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// laggingBroker responds to metadata requests, and learns of a topic's only partition at a given time.
type laggingBroker struct {
	learnsAt  time.Time
	confirmed bool // whether it has reported the partition
}

func (b *laggingBroker) Request(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	var topic kmsg.MetadataResponseTopic
	if time.Now().After(b.learnsAt) {
		topic.Partitions, b.confirmed = make([]kmsg.MetadataResponseTopicPartition, 1), true
	}
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
}

// silentBroker never responds.
type silentBroker struct{}

func (silentBroker) Request(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// After a change to a topic, one dead broker must not keep a gateway from waiting for the others.
func TestDeadBrokerLeavesTimeForTheOthers(t *testing.T) {
	for name, c := range map[string]struct {
		first   kmsg.Requestor
		maxWait time.Duration
	}{
		"healthy": {&laggingBroker{}, pingTimeout / 2},
		"dead":    {silentBroker{}, pingTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			second := &laggingBroker{learnsAt: start.Add(time.Second)}

			new(Store).awaitBrokers(t.Context(), []kmsg.Requestor{c.first, second}, topicChange{partitions: 1})
			if waited := time.Since(start); !second.confirmed || waited > c.maxWait {
				t.Errorf("beside a %s broker: confirmed = %t after %v, want true within %v",
					name, second.confirmed, waited, c.maxWait)
			}
		})
	}
}

func TestOutdatedSizeLimitIsTheBrokersOwn(t *testing.T) {
	for _, limit := range []string{"2000000", "100000000"} { // below and above oncelog's maximum
		var topic topicMetadata
		topic.applyConfigs(store.DefaultConfig(), map[string]string{maxMessageBytes: limit})

		want := topic.Config
		if changes, _ := topic.diffConfigs(&want); len(changes) > 0 {
			t.Errorf("limit %s: an unchanged topic needs the changes %+v, want none", limit, changes)
		}

		want.MaxBatchBytes = 1 << 20
		if _, got := topic.diffConfigs(&want); !maps.Equal(got, map[string]string{maxMessageBytes: limit}) {
			t.Errorf("limit %s: the update waits until brokers no longer report %v, want that limit", limit, got)
		}
	}
}

func TestTopicSyncsIfOneReplicaCanAcknowledge(t *testing.T) {
	for _, c := range []struct {
		replicas, defaultMinInSync int
		isMinInSyncForbidden       bool
		wantSync                   bool
	}{
		{replicas: 1, defaultMinInSync: 2, wantSync: true},
		{replicas: 2, defaultMinInSync: 1, wantSync: true},
		{replicas: 2, defaultMinInSync: 2},
		{replicas: 3, defaultMinInSync: 1},
		{replicas: 3, defaultMinInSync: 2, isMinInSyncForbidden: true},
		{replicas: 3, defaultMinInSync: 1, isMinInSyncForbidden: true, wantSync: true},
		{replicas: 3, isMinInSyncForbidden: true, wantSync: true},
	} {
		s := Store{defaultMinInSync: c.defaultMinInSync}
		if got := s.chooseSafetyConfigs(c.replicas, c.isMinInSyncForbidden)[flushMessages] != nil; got != c.wantSync {
			t.Errorf("%+v: the topic syncs: %t", c, got)
		}
	}
}
