package kafka

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"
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

var MostCommon = mostCommon

// LookUps is the same as Requests for look-ups of topics.
func (s *Store) LookUps(principal string) *semaphore.Weighted {
	return s.topics.asking.Of(principal, requestsEach)
}
