package keyindex

import (
	"encoding/binary"
	"slices"
)

const (
	// fanOut is how many children a node of the trie has, and how many slices are merged.
	fanOut     = 1 << fanOutBits
	fanOutBits = 3
	// maxDepth is enough for forty billion keys.
	maxDepth = 5
)

// hashPrefix names a node of the trie: its slices have only hashes that begin with some bits.
type hashPrefix struct {
	depth int // the root has 0
	bits  int // fanOutBits for each level
}

func hashPrefixAtDepth(h *Hash, depth int) hashPrefix {
	return hashPrefix{depth, int(binary.BigEndian.Uint16(h[:])) >> (16 - depth*fanOutBits)}
}

// sliceTrie has all slices. It is replaced, never changed, so look-ups need no lock.
type sliceTrie struct {
	all     []*sortedSlice
	root    trieNode
	flushes uint64 // counts the start as one
}

type trieNode struct {
	slices   []*sortedSlice
	children *[fanOut]trieNode
}

func newSliceTrie(all []*sortedSlice, flushes uint64) *sliceTrie {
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

// withFlushedSlices returns the trie with the slices of another flush.
func (t *sliceTrie) withFlushedSlices(fresh []*sortedSlice) *sliceTrie {
	for _, sl := range fresh {
		sl.newestFlush = t.flushes + 1
	}
	return newSliceTrie(slices.Concat(t.all, fresh), t.flushes+1)
}

// withReplacedSlices returns the trie with other slices, which have the keys of the old ones as far as they have not expired.
func (t *sliceTrie) withReplacedSlices(old, fresh []*sortedSlice) *sliceTrie {
	var newest uint64
	gone := make(map[*sortedSlice]bool, len(old))
	for _, sl := range old {
		gone[sl], newest = true, max(newest, sl.newestFlush)
	}
	for _, sl := range fresh {
		sl.newestFlush = newest
	}
	return newSliceTrie(slices.DeleteFunc(slices.Concat(t.all, fresh), func(sl *sortedSlice) bool { return gone[sl] }), t.flushes)
}

// bloomMatch says that the filter of a slice has a key.
type bloomMatch struct {
	hashIndex int // the index of its hash
	slice     *sortedSlice
}

// findBloomMatches tries keys against the slices on their paths that have something from later than a number of flushes.
//
// Filters are too large for the processor's caches. So it first collects the blocks for some keys, and has them fetched
// all at once, which takes little longer than waiting for one.
func (t *sliceTrie) findBloomMatches(hashes []Hash, afterFlush uint64) (out []bloomMatch) {
	if afterFlush >= t.flushes {
		return nil
	}
	const prefetchBatchSize = 64
	candidates, blocks := make([]bloomMatch, 0, 2*prefetchBatchSize), make([]*bloomBlock, 0, 2*prefetchBatchSize)
	for i := range hashes {
		h := &hashes[i]
		for node, depth := &t.root, 1; node != nil; node, depth = node.child(h, depth), depth+1 {
			for _, sl := range node.slices {
				switch {
				case sl.newestFlush <= afterFlush:
				case sl.legacyFilter == nil:
					candidates, blocks = append(candidates, bloomMatch{i, sl}), append(blocks, sl.filter.blockForHash(h))
				case sl.legacyFilter.mayContain(h):
					out = append(out, bloomMatch{i, sl})
				}
			}
		}
		if len(candidates) < prefetchBatchSize && i < len(hashes)-1 {
			continue
		}
		prefetchBlocks(blocks)
		for n, try := range candidates {
			if blocks[n].mayContain(&hashes[try.hashIndex]) {
				out = append(out, try)
			}
		}
		candidates, blocks = candidates[:0], blocks[:0]
	}
	return out
}

// child returns the node at a depth on the path of a hash, or nil. n is the one before it.
func (n *trieNode) child(h *Hash, depth int) *trieNode {
	if n.children == nil {
		return nil
	}
	return &n.children[hashPrefixAtDepth(h, depth).bits%fanOut]
}
