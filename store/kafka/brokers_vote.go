package kafka

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker that is cut off from the others goes on answering with what it knew then, also for a moment after it is back.
// It would say that a stored batch is missing, or that a new topic does not exist. So after such an answer, other
// brokers have to confirm what it rests on.

// confirmLeadership fails unless most replicas in sync know no later leader. If min.insync.replicas is a majority, one could
// not have stored anything without them.
func (l partitionLeader) confirmLeadership(ctx context.Context) error {
	return l.requireMajority(ctx, l.inSync, func(ctx context.Context, b kmsg.Requestor) bool {
		_, err := logEndOffset.listOffsetsAtEpoch(ctx, b, l.epoch, l.partition) // followers answer this, too
		return err == nil
	})
}

// confirmCoordinator fails unless most brokers say that this one has the offsets of a group.
func (s *Store) confirmCoordinator(ctx context.Context, broker int32, group string) error {
	return s.requireMajority(ctx, s.pickVotingBrokers(), func(ctx context.Context, b kmsg.Requestor) bool {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(ctx, b)
		return err == nil && len(resp.Coordinators) == 1 && resp.Coordinators[0].NodeID == broker
	})
}

// confirmTopicMetadata fails unless most brokers say that a topic has this id and this many partitions; both are zero if it
// does not exist. The number decides where the repeat of an idempotency key goes.
func (s *Store) confirmTopicMetadata(ctx context.Context, name string, id [16]byte, partitions int) error {
	return s.requireMajority(ctx, s.pickVotingBrokers(), func(ctx context.Context, b kmsg.Requestor) bool {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(ctx, b)
		return err == nil && len(resp.Topics) == 1 && resp.Topics[0].TopicID == id && len(resp.Topics[0].Partitions) == partitions
	})
}

// pickVotingBrokers returns up to five live brokers, so that a vote costs no more in a large cluster.
func (s *Store) pickVotingBrokers() []int32 {
	all := slices.Collect(maps.Keys(s.lastPing.Load().live))
	return all[:min(len(all), 5)]
}

// requireMajority asks brokers at once. Unless more than half agree, it fails with an error after which the request is repeated.
func (s *Store) requireMajority(ctx context.Context, voters []int32, agrees func(context.Context, kmsg.Requestor) bool) error {
	permit, err := acquireCallerPermit(ctx, s.voteGate) // or so many could wait at a broker that all time out
	if err != nil {
		return err
	}
	defer permit.Leave()
	responses, timeout := make(chan bool, len(voters)), time.After(responseTimeout)
	for _, id := range voters {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout) // see shared
			defer cancel()
			responses <- agrees(ctx, s.voteClient.Broker(int(id)))
		}()
	}
	for yes, no := 0, 0; 2*no < len(voters); {
		select {
		case agreed := <-responses:
			if !agreed {
				no++
			} else if yes++; 2*yes > len(voters) {
				return nil
			}
		case <-timeout:
			return kerr.RequestTimedOut
		}
	}
	return kerr.BrokerNotAvailable
}
