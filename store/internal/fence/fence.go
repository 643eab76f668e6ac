// Package fence has the rule by which all storage engines accept or refuse a write with a [store.Fence].
package fence

import (
	"fmt"

	"github.com/oncelog/oncelog/store"
)

// A Claim is the latest claim of a producer name.
type Claim struct {
	Owner string
	Epoch int64
}

// Check fails unless f is the current claim of a name that belongs to the principal. current is nil if no named
// producer has the fence's ID.
func Check(f store.Fence, principal string, current *Claim) error {
	switch {
	case current == nil:
		return newRefusal(nil, "no named producer has the id %d; its name was deleted or lost, or it never had one", f.ID)
	case current.Owner != principal:
		return store.NotOwner(f.ID)
	case f.Epoch < current.Epoch:
		return newRefusal(new(current.Epoch), "epoch %d has been replaced by epoch %d", f.Epoch, current.Epoch)
	case f.Epoch > current.Epoch:
		return newRefusal(new(current.Epoch), "epoch %d was never claimed; the name is at epoch %d", f.Epoch, current.Epoch)
	}
	return nil
}

func newRefusal(currentEpoch *int64, format string, args ...any) error {
	return &store.Error{
		Code:     store.CodeProducerFenced,
		Detail:   fmt.Sprintf(format, args...),
		Sequence: &store.SequenceError{CurrentEpoch: currentEpoch, OriginalOffset: -1, ByFence: true},
	}
}
