package records

const (
	// backoffDivisor limits what a wrong guess costs: at most one byte is skipped for every so many that did not
	// compress. A partition that alternates between images and JSON therefore skips nothing.
	backoffDivisor = 8
	maxSkipBytes   = 8 << 20
)

// A Backoff keeps compression from wasting time on a partition whose records do not compress. The longer that has
// been so, the more is skipped between two attempts. The zero value skips nothing.
type Backoff struct {
	streakBytes int64 // size of the batches since the last run that compressed
	skipBytes   int64 // how much to skip before the next attempt
}

// Skip reports whether the next batches, of the given size, should stay uncompressed without an attempt.
func (b *Backoff) Skip(size int64) bool {
	if size > b.skipBytes {
		return false
	}

	b.skipBytes -= size
	b.streakBytes += size
	return true
}

// Observe records the result of an attempt, and reports whether the pack saves enough to be worth decompressing.
func (b *Backoff) Observe(size, packedSize int64) (isWorthwhile bool) {
	if packedSize <= size-size/8 {
		*b = Backoff{}
		return true
	}

	b.streakBytes += size
	b.skipBytes = 0
	if skip := b.streakBytes / backoffDivisor; skip >= RunBytes {
		b.skipBytes = min(skip, maxSkipBytes)
	}
	return false
}
