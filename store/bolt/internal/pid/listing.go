package pid

import (
	"sort"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// ListBlocks returns a page of the blocks, highest IDs first, and changes nothing.
func (a *Allocator) ListBlocks(q store.ProducerBlockQuery) store.ProducerBlockPage {
	page := store.ProducerBlockPage{FirstUnreserved: a.FirstUnreserved(), NextID: a.predictID(q.Principal)}

	end := sort.Search(len(a.blocks), func(i int) bool { return a.blocks[i].start >= q.Before })
	for i := end - 1; i >= 0 && len(page.Blocks) < q.Limit; i-- {
		if !q.OwnOnly || a.blocks[i].Owner == q.Principal {
			page.Blocks = append(page.Blocks, a.describeBlock(i))
		}
	}
	return page
}

// predictID returns the ID that owner would get next, or −1 if that ID is random or none is left.
func (a *Allocator) predictID(owner string) int64 {
	if a.blockOwnerFor(owner) == ownerShared {
		return -1
	}
	if b := a.currentBlock(owner); b != nil {
		if next := b.next.Load(); next < b.End {
			return next
		}
	}

	if a.isGapDue() || a.FirstUnreserved() > sequence.Max {
		return -1
	}
	return a.FirstUnreserved()
}

func (a *Allocator) describeBlock(i int) store.ProducerBlock {
	b := a.blocks[i]
	out := store.ProducerBlock{First: b.start, Last: b.End - 1, Next: -1}
	if i+1 < len(a.blocks) {
		out.Last = min(out.Last, a.blocks[i+1].start-1) // the placeholder of a corrupt block has no end of its own
	}
	if next := b.next.Load(); next < b.End && b == a.currentBlock(b.Owner) {
		out.Next = next
	}

	switch b.Owner {
	case OwnerNamed:
		out.Kind = store.BlockNamed
	case ownerSkipped:
		out.Kind = store.BlockSkipped
	case ownerShared:
		out.Kind, out.Owner = store.BlockUnnamed, sharedOwnerLabel
	case ownerUnknown:
		out.Kind = store.BlockDamaged
	default:
		out.Kind, out.Owner = store.BlockUnnamed, b.Owner
	}
	return out
}
