package kafka

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that is cut off from the cluster keeps responding with stale data, even for a moment after it
// reconnects. It could report that a stored batch is missing, or that a new topic does not exist. Before the
// engine relies on such a response, it uses the functions in this file to get confirmation from a majority of
// brokers.

// confirmLeadership detects a partition leader that has been replaced without knowing it. It fails unless a
// majority of the in-sync replicas still have this leader's epoch.
//
// This works if min.insync.replicas is a majority: a new leader's writes then reach at least one replica of any
// majority, and that replica has the newer epoch.
func (l partitionLeader) confirmLeadership(ctx context.Context) error {
	return l.requireMajority(ctx, l.inSync, func(ctx context.Context, b kmsg.Requestor) bool {
		// The offset is discarded: this request only tests whether the replica has the expected leader epoch.
		// It asks for the log end offset because followers respond to that query too.
		_, err := logEndOffset.listOffsetsAtEpochs(ctx, b, l)
		return err == nil
	})
}

// confirmCoordinator fails unless a majority of the polled brokers name broker as the group's coordinator.
func (s *Store) confirmCoordinator(ctx context.Context, broker int32, group string) error {
	return s.requireMajority(ctx, s.pickBrokersForQuorumCheck(), func(ctx context.Context, b kmsg.Requestor) bool {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(ctx, b)
		return err == nil && len(resp.Coordinators) == 1 && resp.Coordinators[0].NodeID == broker
	})
}

// confirmTopicMetadata fails unless a majority of the polled brokers report this ID and partition count for the
// topic. Both are zero for a topic that does not exist. The check matters because a stale partition count could
// route a retried append to another partition, where Kafka would not recognise it as a duplicate.
func (s *Store) confirmTopicMetadata(ctx context.Context, name string, id [16]byte, partitions int) error {
	return s.requireMajority(ctx, s.pickBrokersForQuorumCheck(), func(ctx context.Context, b kmsg.Requestor) bool {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(ctx, b)
		if err != nil || len(resp.Topics) != 1 {
			return false
		}
		return resp.Topics[0].TopicID == id && len(resp.Topics[0].Partitions) == partitions
	})
}

// pickBrokersForQuorumCheck returns up to five live brokers, so that the cost of a majority check does not grow with
// the cluster.
func (s *Store) pickBrokersForQuorumCheck() []int32 {
	all := slices.Collect(maps.Keys(s.lastPing.Load().live))
	return all[:min(len(all), 5)]
}

// requireMajority calls agrees for all voters in parallel. It returns a retriable error unless more than half
// of them agree within responseTimeout.
func (s *Store) requireMajority(
	ctx context.Context,
	voters []int32,
	agrees func(context.Context, kmsg.Requestor) bool,
) error {
	// Limit how many majority checks run at once. Otherwise their requests could pile up at a broker until all
	// of them time out.
	permit, err := acquireRequestPermit(ctx, s.voteGate)
	if err != nil {
		return err
	}
	defer permit.Leave()

	responses := make(chan bool, len(voters))
	timeout := time.After(responseTimeout)
	for _, id := range voters {
		go func() {
			// The caller returns as soon as it has a majority. Let the slower requests finish in spite of that.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout)
			defer cancel()
			responses <- agrees(ctx, s.clients.vote.Broker(int(id)))
		}()
	}

	for yes, no := 0, 0; 2*no < len(voters); {
		select {
		case agreed := <-responses:
			if !agreed {
				no++
				continue
			}
			yes++
			if 2*yes > len(voters) {
				return nil
			}
		case <-timeout:
			return kerr.RequestTimedOut
		}
	}
	return kerr.BrokerNotAvailable
}
