package keyindex

import (
	"encoding/binary"
	"slices"
)

const (
	// fanOut is how many children a node of the trie has, and how many slices are merged.
	fanOut     = 1 << fanOutBits
	fanOutBits = 3
	// mostDepth is enough for forty billion keys.
	mostDepth = 5
)

// hashPrefix names a node of the trie: its slices have only hashes that begin with some bits.
type hashPrefix struct {
	depth int // the root has 0
	bits  int // fanOutBits for each level
}

func prefixOf(h *Hash, depth int) hashPrefix {
	return hashPrefix{depth, int(binary.BigEndian.Uint16(h[:])) >> (16 - depth*fanOutBits)}
}

// sliceTrie has all slices. It is replaced, never changed, so look-ups need no lock.
type sliceTrie struct {
	all     []*slice
	root    trieNode
	flushes uint64 // counts the start as one
}

type trieNode struct {
	slices   []*slice
	children *[fanOut]trieNode
}

func newSliceTrie(all []*slice, flushes uint64) *sliceTrie {
	t := &sliceTrie{all: all, flushes: flushes}
	for _, sl := range all {
		node := &t.root
		for below := sl.prefix.depth - 1; below >= 0; below-- {
			if node.children == nil {
				node.children = new([fanOut]trieNode)
			}
			node = &node.children[sl.prefix.bits>>(below*fanOutBits)%fanOut]
		}
		node.slices = append(node.slices, sl)
	}
	return t
}

// withFlush returns the trie with the slices of another flush.
func (t *sliceTrie) withFlush(fresh []*slice) *sliceTrie {
	for _, sl := range fresh {
		sl.flush = t.flushes + 1
	}
	return newSliceTrie(slices.Concat(t.all, fresh), t.flushes+1)
}

// withReplaced returns the trie with other slices, which have the keys of the old ones as far as they have not expired.
func (t *sliceTrie) withReplaced(old, fresh []*slice) *sliceTrie {
	var newest uint64
	gone := make(map[*slice]bool, len(old))
	for _, sl := range old {
		gone[sl], newest = true, max(newest, sl.flush)
	}
	for _, sl := range fresh {
		sl.flush = newest
	}
	return newSliceTrie(slices.DeleteFunc(slices.Concat(t.all, fresh), func(sl *slice) bool { return gone[sl] }), t.flushes)
}

// match says that the filter of a slice has a key.
type match struct {
	key   int // the index of its hash
	slice *slice
}

// matches tries keys against the slices on their paths that have something from later than a number of flushes.
//
// Filters are too large for the processor's caches. So it first collects the blocks for some keys, and has them fetched
// all at once, which takes little longer than waiting for one.
func (t *sliceTrie) matches(hashes []Hash, after uint64) (out []match) {
	if after >= t.flushes {
		return nil
	}
	const atOnce = 64
	tries, blocks := make([]match, 0, 2*atOnce), make([]*filterBlock, 0, 2*atOnce)
	for i := range hashes {
		h := &hashes[i]
		for node, depth := &t.root, 1; node != nil; node, depth = node.child(h, depth), depth+1 {
			for _, sl := range node.slices {
				switch {
				case sl.flush <= after:
				case sl.oldFilter == nil:
					tries, blocks = append(tries, match{i, sl}), append(blocks, sl.filter.block(h))
				case sl.oldFilter.has(h):
					out = append(out, match{i, sl})
				}
			}
		}
		if len(tries) < atOnce && i < len(hashes)-1 {
			continue
		}
		fetch(blocks)
		for n, try := range tries {
			if blocks[n].has(&hashes[try.key]) {
				out = append(out, try)
			}
		}
		tries, blocks = tries[:0], blocks[:0]
	}
	return out
}

// child returns the node at a depth on the path of a hash, or nil. n is the one before it.
func (n *trieNode) child(h *Hash, depth int) *trieNode {
	if n.children == nil {
		return nil
	}
	return &n.children[prefixOf(h, depth).bits%fanOut]
}
