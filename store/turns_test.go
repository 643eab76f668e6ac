package store

import (
	"runtime"
	"testing"
	"time"
)

func TestTurnsForgetUnusedKeys(t *testing.T) {
	var turns Turns[int]
	held := turns.Of(0, 1)
	for key := range 1000 {
		turns.Of(key, 1)
	}

	for left, deadline := 0, time.Now().Add(time.Minute); left != 1; {
		if time.Now().After(deadline) {
			t.Fatalf("%d keys are remembered, want only the one that is in use", left)
		}
		runtime.GC()
		left = 0
		for range turns.semaphores.Range {
			left++
		}
	}
	if turns.Of(0, 1) != held {
		t.Error("a key that is in use got a second semaphore")
	}
}
