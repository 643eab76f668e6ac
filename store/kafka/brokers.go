package kafka

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// brokerAddresses maps a broker's node ID to its host:port address.
type brokerAddresses map[int32]string

// A pingResult holds the live brokers that a majority of the brokers agreed on in one health check.
type pingResult struct {
	sentAt time.Time
	live   brokerAddresses
}

// pingTimeout is how long the engine keeps serving requests without reaching a majority of the brokers. It is
// shorter than the 9 seconds after which Kafka, by default, replaces an unresponsive broker.
const pingTimeout = 5 * time.Second

// checkMajorityReachable fails if no ping has reached a majority of the brokers within pingTimeout. The brokers
// that still respond may then be cut off from the cluster, and may have been replaced as leaders.
func (s *Store) checkMajorityReachable() error {
	if last := s.lastPing.Load(); last == nil || ageOf(last.sentAt) > pingTimeout {
		return store.Errorf(store.CodeNotReady, "this server cannot reach more than half of the Kafka brokers")
	}
	return nil
}

// pingBrokers finds out which brokers are alive, and makes them the seed brokers of all clients. Dead seeds
// must be removed, because kgo keeps sending some requests to each seed, and waits for seconds if one does not
// respond.
func (s *Store) pingBrokers(ctx context.Context) {
	start := time.Now()
	live := s.liveBrokers(ctx)
	seeds := slices.Sorted(maps.Values(live))
	if live != nil {
		s.lastPing.Store(&pingResult{start, live})
	} else {
		// No majority of brokers agreed on which brokers are alive. Refresh the client's broker list, in case
		// the cluster has brokers that were not asked.
		go refreshBrokerList(ctx, s.clients.vote)
		if s.checkMajorityReachable() == nil {
			return
		}
		// Fall back to the configured seeds, because the brokers may have moved to new addresses.
		seeds = s.configuredSeeds
	}

	changed := !slices.Equal(seeds, *s.clients.seeds.Swap(&seeds))
	for _, c := range s.clients.all() {
		if changed {
			_ = c.UpdateSeedBrokers(seeds...) // UpdateSeedBrokers fails only for invalid addresses
		}
		// Refresh a client's broker list if the seed brokers have changed. Also refresh it if its length
		// differs from the number of live brokers, which happens when the previous refresh got stale metadata.
		if changed || live != nil && len(c.DiscoveredBrokers()) != len(live) {
			go refreshBrokerList(ctx, c)
		}
	}
}

// refreshBrokerList sends a Metadata request, which makes the client discover new brokers and drop those that
// have left.
func refreshBrokerList(ctx context.Context, c kmsg.Requestor) {
	_, _ = newBrokerListRequest().RequestWith(context.WithoutCancel(ctx), c)
}

// discoverBrokers makes a new client learn the brokers' addresses from whichever of two seeds responds first. By
// itself, kgo asks one seed, and waits ten seconds if that has stalled. Pools grow just when a broker stalls, so
// requests to the healthy brokers would often wait that long.
func discoverBrokers(ctx context.Context, c *kgo.Client) {
	const seedsToAsk = 2 // kgo sends each request to the next seed
	if len(c.SeedBrokers()) < seedsToAsk {
		return
	}

	ended := make(chan struct{}, seedsToAsk)
	for range seedsToAsk {
		go func() {
			refreshBrokerList(ctx, c)
			ended <- struct{}{}
		}()
	}

	select {
	case <-ended:
	case <-time.After(responseTimeout):
	}
}

// liveBrokers asks all known brokers in parallel for their list of live brokers. It returns the list that a
// majority agrees on, or nil if there is none.
func (s *Store) liveBrokers(ctx context.Context) brokerAddresses {
	known := s.clients.vote.DiscoveredBrokers()
	responses := make(chan brokerAddresses, len(known))
	for _, b := range known {
		go func() {
			// The caller returns as soon as it has a majority. Let the slower requests finish in spite of that.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout)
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

	return pickBrokerListByMajority(responses, len(known))
}

// pickBrokerListByMajority receives up to n responses, each with one broker's list of the live brokers, and
// returns the first list to win a majority. For example, a list of five brokers must be reported three times. It
// returns nil if no list wins within responseTimeout.
func pickBrokerListByMajority(responses <-chan brokerAddresses, n int) brokerAddresses {
	votes := map[string]int{}
	timeout := time.After(responseTimeout)
	for range n {
		select {
		case a := <-responses:
			list := fmt.Sprint(a)
			votes[list]++
			if len(a) > 0 && votes[list] > len(a)/2 {
				return a
			}
		case <-timeout:
			return nil
		}
	}
	return nil
}

func newBrokerListRequest() *kmsg.MetadataRequest {
	// A nil slice would request the metadata of all topics.
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
}
