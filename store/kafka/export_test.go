package kafka

import "context"

// Renew acts as if the client for coordinators had sent n more requests, and reports whether it was replaced.
func (s *Store) Renew(ctx context.Context, n int64) bool {
	old := s.groups.Load()
	s.groupRequests.Add(n)
	s.renew(ctx)
	return s.groups.Load() != old
}
