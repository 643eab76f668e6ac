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

// brokers are addresses by id.
type brokers map[int32]string

// pong is the result of a ping that most brokers have answered.
type pong struct {
	asked time.Time
	live  brokers
}

// pingTimeout is how long the engine works without the majority. It is less than the 9 s after which Kafka replaces a
// silent broker by default.
const pingTimeout = 5 * time.Second

// inTouch fails if the brokers that still answer may have been replaced.
func (s *Store) inTouch() error {
	if last := s.lastPing.Load(); last == nil || time.Since(last.asked) > pingTimeout {
		return store.Errorf(store.CodeNotReady, "this server cannot reach more than half of the Kafka brokers")
	}
	return nil
}

// ping makes the live brokers the seeds of all clients. Package kgo keeps sending some requests to each seed, and waits
// for seconds if that is silent.
func (s *Store) ping(ctx context.Context) {
	start, live := time.Now(), s.liveBrokers(ctx)
	seeds := slices.Sorted(maps.Values(live))
	if live != nil {
		s.lastPing.Store(&pong{start, live})
	} else {
		go discover(ctx, s.voters) // there may be new ones
		if s.inTouch() == nil {
			return
		}
		seeds = s.configured // they may have moved
	}
	changed := !slices.Equal(seeds, *s.seeds.Swap(&seeds))
	for _, c := range s.allClients() {
		if changed {
			_ = c.UpdateSeedBrokers(seeds...) // fails only for invalid addresses
		}
		if changed || live != nil && len(c.DiscoveredBrokers()) != len(live) { // last time, it may have got an old answer
			go discover(ctx, c)
		}
	}
}

// discover makes a client learn the brokers again, and forget those that are gone.
func discover(ctx context.Context, c kmsg.Requestor) {
	_, _ = onlyBrokers().RequestWith(context.WithoutCancel(ctx), c)
}

// liveBrokers asks all known brokers at once which ones are alive; see majority.
func (s *Store) liveBrokers(ctx context.Context) brokers {
	known := s.voters.DiscoveredBrokers()
	answers := make(chan brokers, len(known))
	for _, b := range known {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout) // see shared
			defer cancel()
			named := brokers{}
			if resp, err := onlyBrokers().RequestWith(ctx, b); err == nil {
				for _, b := range resp.Brokers {
					named[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
				}
			}
			answers <- named
		}()
	}
	return majority(answers, len(known))
}

// majority receives up to n lists of brokers. It returns the first that has come more than half as often as it is
// long, or nil.
func majority(answers <-chan brokers, n int) brokers {
	votes, late := map[string]int{}, time.After(answerTime)
	for range n {
		select {
		case a := <-answers:
			list := fmt.Sprint(a)
			if votes[list]++; len(a) > 0 && votes[list] > len(a)/2 {
				return a
			}
		case <-late:
			return nil
		}
	}
	return nil
}

func onlyBrokers() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would ask for all topics
}
