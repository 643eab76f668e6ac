package simulation

import (
	"math/rand/v2"
	"time"
)

// random is a seeded random number generator. It is not safe for concurrent use.
type random struct{ *rand.Rand }

func newRandom(seed uint64) random { return random{rand.New(rand.NewPCG(seed, 0))} }

// fork returns an independent generator. However often it is used, the later values of rng stay the same.
func (rng random) fork() random { return newRandom(rng.Uint64()) }

// percent returns true with a probability of n percent.
func (rng random) percent(n int) bool { return rng.IntN(100) < n }

// upTo returns a duration between a millisecond and longest.
func (rng random) upTo(longest time.Duration) time.Duration {
	return time.Duration(1+rng.Int64N(longest.Milliseconds())) * time.Millisecond
}

func pick[T any](rng random, choices ...T) T { return choices[rng.IntN(len(choices))] }
