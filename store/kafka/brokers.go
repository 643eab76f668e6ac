package kafka

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// brokerAddresses are addresses by id.
type brokerAddresses map[int32]string

// pingResult is the result of a ping that most brokers have answered.
type pingResult struct {
	sentAt time.Time
	live   brokerAddresses
}

// pingTimeout is how long the engine works without the majority. It is less than the 9 s after which Kafka replaces a
// silent broker by default.
const pingTimeout = 5 * time.Second

// checkMajorityReachable fails if the brokers that still answer may have been replaced.
func (s *Store) checkMajorityReachable() error {
	if last := s.lastPing.Load(); last == nil || time.Since(last.sentAt) > pingTimeout {
		return store.Errorf(store.CodeNotReady, "this server cannot reach more than half of the Kafka brokers")
	}
	return nil
}

// pingBrokers makes the live brokers the seeds of all clients. Package kgo keeps sending some requests to each seed, and waits
// for seconds if that is silent.
func (s *Store) pingBrokers(ctx context.Context) {
	start, live := time.Now(), s.liveBrokers(ctx)
	seeds := slices.Sorted(maps.Values(live))
	if live != nil {
		s.lastPing.Store(&pingResult{start, live})
	} else {
		go refreshBrokerList(ctx, s.voteClient) // there may be new ones
		if s.checkMajorityReachable() == nil {
			return
		}
		seeds = s.configuredSeeds // they may have moved
	}
	changed := !slices.Equal(seeds, *s.seeds.Swap(&seeds))
	for _, c := range s.allClients() {
		if changed {
			_ = c.UpdateSeedBrokers(seeds...) // fails only for invalid addresses
		}
		if changed || live != nil && len(c.DiscoveredBrokers()) != len(live) { // last time, it may have got an old answer
			go refreshBrokerList(ctx, c)
		}
	}
}

// refreshBrokerList makes a client learn the brokers again, and forget those that are gone.
func refreshBrokerList(ctx context.Context, c kmsg.Requestor) {
	_, _ = newBrokerListRequest().RequestWith(context.WithoutCancel(ctx), c)
}

// liveBrokers asks all known brokers at once which ones are alive; see majority.
func (s *Store) liveBrokers(ctx context.Context) brokerAddresses {
	known := s.voteClient.DiscoveredBrokers()
	responses := make(chan brokerAddresses, len(known))
	for _, b := range known {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout) // see shared
			defer cancel()
			listed := brokerAddresses{}
			if resp, err := newBrokerListRequest().RequestWith(ctx, b); err == nil {
				for _, b := range resp.Brokers {
					listed[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
				}
			}
			responses <- listed
		}()
	}
	return awaitMajorityBrokerList(responses, len(known))
}

// awaitMajorityBrokerList receives up to n lists of brokers. It returns the first that has come more than half as often as it is
// long, or nil.
func awaitMajorityBrokerList(responses <-chan brokerAddresses, n int) brokerAddresses {
	votes, timeout := map[string]int{}, time.After(responseTimeout)
	for range n {
		select {
		case a := <-responses:
			list := fmt.Sprint(a)
			if votes[list]++; len(a) > 0 && votes[list] > len(a)/2 {
				return a
			}
		case <-timeout:
			return nil
		}
	}
	return nil
}

func newBrokerListRequest() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would ask for all topics
}
