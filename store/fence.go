package store

import "fmt"

// Fence is the ID and epoch that a producer got from [Producers.ClaimName]. A write with a fence fails with
// CodeProducerFenced once the name has been claimed again or deleted, and with CodeForbidden if the name belongs to
// another principal.
//
// A fence is not stored, uses no sequence numbers, and plays no part in recognising a retry. The retry of a stored write
// is acknowledged as a duplicate, or else its refusal has the outcome [sequence.Unknown].
type Fence struct {
	ID    int64
	Epoch int64
}

// A NameClaim is the latest claim of a producer name.
type NameClaim struct {
	Owner string
	Epoch int64
}

// Check fails unless f is the current claim of a name that belongs to the principal. current is nil if no named
// producer has the fence's ID.
func (f Fence) Check(principal string, current *NameClaim) error {
	switch {
	case current == nil:
		return newFenceRefusal(nil,
			"no named producer has the id %d; its name was deleted, or lost as in a restore, or it never had one", f.ID)
	case current.Owner != principal:
		return NotOwner(f.ID)
	case f.Epoch < current.Epoch:
		return newFenceRefusal(new(current.Epoch), "%s", describeReplacedClaim(f.Epoch, current.Epoch))
	case f.Epoch > current.Epoch:
		return newFenceRefusal(new(current.Epoch),
			"epoch %d was never claimed; the name is at epoch %d", f.Epoch, current.Epoch)
	}
	return nil
}

// MinRestoreGap is the least that a restore adds to the epochs of named producers. A claim adds 1.
const MinRestoreGap = 1 << 32

// describeReplacedClaim explains why an earlier epoch of a named producer is fenced.
func describeReplacedClaim(epoch, current int64) string {
	replaced := fmt.Sprintf("epoch %d has been replaced by epoch %d", epoch, current)

	// The gap counts from the epoch in the backup, and the producer may have claimed its name again since.
	if current-epoch < MinRestoreGap/2 {
		return replaced
	}
	return replaced + ", because the store was restored from a backup; " +
		"unless another instance is running, restart the producer, so that it claims its name again"
}

func newFenceRefusal(currentEpoch *int64, format string, args ...any) error {
	return &Error{
		Code:     CodeProducerFenced,
		Detail:   fmt.Sprintf(format, args...),
		Sequence: &SequenceError{CurrentEpoch: currentEpoch, OriginalOffset: -1, ByFence: true},
	}
}
