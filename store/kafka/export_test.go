package kafka

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"
)

// Seeds returns the number of seeds of the client for coordinators.
func (s *Store) Seeds() int { return len(s.groups.Load().SeedBrokers()) }

// Requests returns what limits the requests of a principal.
func (s *Store) Requests(principal string) *semaphore.Weighted {
	return s.asking.Of(principal, requestsEach)
}

// Renew acts as if the client for coordinators had sent n more requests, and reports whether it was replaced.
func (s *Store) Renew(ctx context.Context, n int64) bool {
	old := s.groups.Load()
	s.groupRequests.Add(n)
	s.renew(ctx)
	return s.groups.Load() != old
}

// Dial replaces the client for coordinators by one with other connections.
func (s *Store) Dial(dial func(ctx context.Context, network, address string) (net.Conn, error)) error {
	c, err := kgo.NewClient(append(s.options, kgo.Dialer(dial))...)
	if err == nil {
		s.groups.Swap(c).Close()
	}
	return err
}

var Majority = majority

type Brokers = brokers

// LoseTouch makes all later votes fail. Other requests still reach the brokers.
func (s *Store) LoseTouch(ctx context.Context) {
	s.voters.Close()
	s.liveBrokers(ctx) // waits for the one that is going on
}

// JustLoaded acts as if the cached metadata of a topic were new.
func (s *Store) JustLoaded(name string) { s.topics.cached(name, time.Time{}).loaded = time.Now() }

// Metadata returns the first answer of brokers that it believes.
func (s *Store) Metadata(ctx context.Context, brokers kmsg.Requestor) (*kmsg.MetadataResponse, error) {
	return s.metadata(ctx, brokers, onlyBrokers())
}

// LookUps is the same as Requests for look-ups of topics.
func (s *Store) LookUps(principal string) *semaphore.Weighted {
	return s.topics.asking.Of(principal, requestsEach)
}
