package kafka

import "time"

var realChangeDelays = defaultChangeDelays

// The tests create and delete hundreds of topics. A growth still waits for the caches of other gateways.
func init() { defaultChangeDelays = changeDelays{afterGrowth: time.Second} }

// UseRealDelays makes changes of topics take as long as outside of the tests. Call it before the first change.
func (s *Store) UseRealDelays() { s.delays = realChangeDelays }

// SkipDelays is for a test that has only one gateway. Call it before the first change.
func (s *Store) SkipDelays() { s.delays = changeDelays{} }
