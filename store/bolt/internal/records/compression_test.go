package records

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestPacerCompressesSteadyLoadButNoBurst(t *testing.T) {
	t.Parallel()
	const size = 4 << 20
	p, now := NewPacer(2), time.Duration(0)
	compressedOf100 := func(interval time.Duration) (n int) {
		for range 100 {
			now += interval
			if p.HasTime(size, now) {
				n++
			}
		}
		return n
	}

	if n := compressedOf100(130 * time.Millisecond); n != 100 {
		t.Errorf("at 30 MiB/s, %d of 100 checkpoints compress, want all", n)
	}
	if n := compressedOf100(30 * time.Millisecond); n != 0 {
		t.Errorf("in a burst, %d of 100 checkpoints compress, want none", n)
	}
	if n := compressedOf100(130 * time.Millisecond); n < 90 {
		t.Errorf("after the burst, %d of 100 checkpoints compress, want at least 90", n)
	}
}

func TestBackoffSkipsOnlyDataThatDoesNotCompress(t *testing.T) {
	t.Parallel()
	var b Backoff
	attemptsOf1000 := func(packedSizes ...int64) (n int) {
		for i := range 1000 {
			if !b.Skip(RunBytes) {
				b.Observe(RunBytes, packedSizes[i%len(packedSizes)])
				n++
			}
		}
		return n
	}

	if n := attemptsOf1000(RunBytes, RunBytes, RunBytes/4); n != 1000 {
		t.Errorf("got %d attempts for mixed data, want 1000", n)
	}
	if n := attemptsOf1000(RunBytes); n > 100 {
		t.Errorf("got %d attempts for random data, want at most 100", n)
	}
	if n := attemptsOf1000(RunBytes / 4); n < 1000-maxSkipBytes/RunBytes {
		t.Errorf("got %d attempts once the data compresses again, want at least %d", n, 1000-maxSkipBytes/RunBytes)
	}
}

func TestProgressNeverHidesAnUncompressedBatch(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	var p Progress
	var isDone []bool
	for offset := range int64(1000) {
		isDone = append(isDone, rnd.IntN(2) == 0)
		if isDone[offset] {
			p.MarkNewest(Span{offset, offset + 1})
		}
		if rnd.IntN(20) == 0 && p.Below <= offset {
			isDone[p.Below] = true
			p.MarkBelow(p.Below + 1)
		}

		mayHaveForgotten := offset > maxProgressRanges
		for at, done := range isDone {
			isSkipped := p.NextGap(int64(at)).From > int64(at)
			if isSkipped != done && (isSkipped || !mayHaveForgotten) {
				t.Fatalf("offset %d: skipped is %t, want %t; the progress is %v", at, isSkipped, done, p)
			}
		}
	}

	if len(p.Ranges) != maxProgressRanges {
		t.Errorf("%d ranges are kept, want %d", len(p.Ranges), maxProgressRanges)
	}
}

func TestNewestPacksEvictOnlyEachOther(t *testing.T) {
	t.Parallel()
	content := make([]byte, RunBytes)
	packAt := func(offset int64) *Pack { return NewPack(1, []Part{{Span{offset, offset + 1}, content}}) }
	var c Cache
	c.Put(packAt(0))
	for offset := range int64(100) {
		c.PutNewest([]*Pack{packAt(1 + offset)})
	}

	for offset, want := range map[int64]bool{0: true, 1: false, 70: true, 100: true} {
		if got := c.get(1, Span{offset, offset + 1}) != nil; got != want {
			t.Errorf("the pack at offset %d: cached is %t, want %t", offset, got, want)
		}
	}
}
