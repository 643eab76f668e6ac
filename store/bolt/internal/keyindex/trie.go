package keyindex

import (
	"encoding/binary"
	"slices"
)

const (
	// fanOut is the number of children of a trie node, and also the number of sorted runs that one merge
	// combines.
	fanOut     = 1 << fanOutBits
	fanOutBits = 3
	// maxDepth is the maximum depth of the trie, which is enough for forty billion keys.
	maxDepth = 5
)

// hashPrefix identifies a trie node by the leading bits that all hashes in the node share.
type hashPrefix struct {
	depth int // depth in the trie; 0 for the root
	bits  int // the leading depth*fanOutBits bits of the hash
}

func hashPrefixAtDepth(h *Hash, depth int) hashPrefix {
	return hashPrefix{depth, int(binary.BigEndian.Uint16(h[:])) >> (16 - depth*fanOutBits)}
}

// sortedRunTrie arranges all sorted runs by hash prefix. It is immutable, and each update creates a new trie, so
// lookups need no lock.
type sortedRunTrie struct {
	all     []*sortedRun
	root    trieNode
	flushes uint64 // number of memtable flushes so far; loading at startup counts as the first
}

type trieNode struct {
	runs     []*sortedRun
	children *[fanOut]trieNode
}

func newSortedRunTrie(all []*sortedRun, flushes uint64) *sortedRunTrie {
	t := &sortedRunTrie{all: all, flushes: flushes}
	for _, run := range all {
		node := &t.root
		for below := run.prefix.depth - 1; below >= 0; below-- {
			if node.children == nil {
				node.children = new([fanOut]trieNode)
			}
			node = &node.children[run.prefix.bits>>(below*fanOutBits)%fanOut]
		}
		node.runs = append(node.runs, run)
	}
	return t
}

// withFlushedRuns returns a new trie that also contains the sorted runs from a memtable flush.
func (t *sortedRunTrie) withFlushedRuns(fresh []*sortedRun) *sortedRunTrie {
	for _, run := range fresh {
		run.newestFlush = t.flushes + 1
	}
	return newSortedRunTrie(slices.Concat(t.all, fresh), t.flushes+1)
}

// withReplacedRuns returns a new trie in which the fresh sorted runs replace the old ones. The fresh runs
// must contain all unexpired keys of the old ones.
func (t *sortedRunTrie) withReplacedRuns(old, fresh []*sortedRun) *sortedRunTrie {
	var newest uint64
	gone := make(map[*sortedRun]bool, len(old))
	for _, run := range old {
		gone[run] = true
		newest = max(newest, run.newestFlush)
	}
	for _, run := range fresh {
		run.newestFlush = newest
	}
	all := slices.DeleteFunc(slices.Concat(t.all, fresh), func(run *sortedRun) bool { return gone[run] })
	return newSortedRunTrie(all, t.flushes)
}

// bloomMatch pairs a key with a sorted run that may contain it according to the run's Bloom filter.
type bloomMatch struct {
	hashIndex int // index into the list of hashes being looked up
	run       *sortedRun
}

// findBloomMatches tests each hash against the Bloom filters on its path through the trie. It skips sorted runs
// that contain nothing newer than memtable flush number afterFlush.
//
// The filters are too large for the CPU caches. The function therefore collects the filter blocks for many keys
// and prefetches them together, which takes little longer than a single cache miss.
func (t *sortedRunTrie) findBloomMatches(hashes []Hash, afterFlush uint64) (out []bloomMatch) {
	if afterFlush >= t.flushes {
		return nil
	}

	const prefetchBatchSize = 64
	candidates := make([]bloomMatch, 0, 2*prefetchBatchSize)
	blocks := make([]*bloomBlock, 0, 2*prefetchBatchSize)
	for i := range hashes {
		h := &hashes[i]
		for node, depth := &t.root, 1; node != nil; node, depth = node.child(h, depth), depth+1 {
			for _, run := range node.runs {
				switch {
				case run.newestFlush <= afterFlush:
				case run.legacyFilter == nil:
					candidates = append(candidates, bloomMatch{i, run})
					blocks = append(blocks, run.filter.blockForHash(h))
				case run.legacyFilter.mayContain(h):
					out = append(out, bloomMatch{i, run})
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

// child returns the child of n on the path of hash h, or nil if n is a leaf. depth is the child's depth.
func (n *trieNode) child(h *Hash, depth int) *trieNode {
	if n.children == nil {
		return nil
	}
	return &n.children[hashPrefixAtDepth(h, depth).bits%fanOut]
}
