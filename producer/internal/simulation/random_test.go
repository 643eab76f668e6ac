package simulation

import (
	"math/rand/v2"
	"time"
)

// dice is a seeded source of chance for one goroutine at a time.
type dice struct{ *rand.Rand }

func newDice(seed uint64) dice { return dice{rand.New(rand.NewPCG(seed, 0))} }

// fork returns new dice. However often they are rolled, the later rolls of d stay the same.
func (d dice) fork() dice { return newDice(d.Uint64()) }

// percent returns true in n of 100 rolls.
func (d dice) percent(n int) bool { return d.IntN(100) < n }

// upTo returns a time from a millisecond to the longest.
func (d dice) upTo(longest time.Duration) time.Duration {
	return time.Duration(1+d.Int64N(longest.Milliseconds())) * time.Millisecond
}

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }
