package search

import (
	"bytes"
	"iter"
)

// ahoCorasick is an Aho-Corasick automaton that finds all Unicode forms of a case-folded search term in one
// pass. Its running time is linear in the data, whatever the term. With [bytes.Index], crafted data could force
// most of a long term to be compared at every byte.
type ahoCorasick struct {
	// states holds the trie, with one node for each prefix of a search pattern. Node 0 is the root. The first
	// pattern is inserted first, so its prefix of length n is node n.
	states       []trieNode
	commonPrefix []byte // a prefix that all search patterns share, used to skip ahead quickly
	atSign       int    // the index of the first @ in commonPrefix, or -1; speeds up searches for email addresses
}

type trieNode struct {
	lastByte       byte  // the byte on the trie edge that leads to this node
	child, sibling int32 // the indexes of the first child and the next sibling in the trie, or 0 if none
	fallback       int32 // the failure link: the node for the longest proper suffix that is also in the trie
	matchLen       int32 // the length of the longest search pattern that ends at this node, or 0
}

func newAhoCorasick(patterns [][]byte) ahoCorasick {
	const maxCommonPrefix = 16 // bytes.Index is optimized for patterns up to this length on all common CPUs.
	a := ahoCorasick{states: make([]trieNode, 1), commonPrefix: patterns[0][:min(len(patterns[0]), maxCommonPrefix)]}
	for _, spelling := range patterns {
		for !bytes.HasPrefix(spelling, a.commonPrefix) {
			a.commonPrefix = a.commonPrefix[:len(a.commonPrefix)-1]
		}

		var at int32
		for _, c := range spelling {
			if a.child(at, c) == 0 {
				a.states = append(a.states, trieNode{lastByte: c, sibling: a.states[at].child})
				a.states[at].child = int32(len(a.states) - 1)
			}
			at = a.child(at, c)
		}
		a.states[at].matchLen = int32(len(spelling))
	}
	a.atSign = bytes.IndexByte(a.commonPrefix, '@')

	// Compute the failure links breadth first, because each depends on those of shallower nodes.
	for queue := []int32{0}; len(queue) > 0; queue = queue[1:] {
		parent := queue[0]
		for at := a.states[parent].child; at != 0; at = a.states[at].sibling {
			s := &a.states[at]
			queue = append(queue, at)
			if parent != 0 {
				s.fallback = a.nextState(a.states[parent].fallback, s.lastByte)
			}
			s.matchLen = max(s.matchLen, a.states[s.fallback].matchLen)
		}
	}
	return a
}

// child returns the child of the given trie node for byte c, or 0 if there is none.
func (a *ahoCorasick) child(node int32, c byte) int32 {
	for node = a.states[node].child; node != 0 && a.states[node].lastByte != c; {
		node = a.states[node].sibling
	}
	return node
}

// nextState returns the automaton's state after it consumes c, following failure links as needed.
func (a *ahoCorasick) nextState(state int32, c byte) int32 {
	for ; ; state = a.states[state].fallback {
		if next := a.child(state, c); next != 0 || state == 0 {
			return next
		}
	}
}

// indexOfCommonPrefix returns the index of a.commonPrefix in data, or -1. For an email address it scans for the
// @, which is much rarer than the first letter that [bytes.Index] scans for. It falls back to bytes.Index if
// data contains many @ signs.
func (a *ahoCorasick) indexOfCommonPrefix(data []byte) int {
	const bytesPerTry = 32
	from := 0
	for tries := len(data) / bytesPerTry; a.atSign > 0 && tries > 0 && len(data)-from >= len(a.commonPrefix); tries-- {
		skipped := bytes.IndexByte(data[from+a.atSign:], '@')
		if skipped < 0 {
			return -1
		}
		from += skipped
		if bytes.HasPrefix(data[from:], a.commonPrefix) {
			return from
		}
		from++
	}

	if skipped := bytes.Index(data[from:], a.commonPrefix); skipped >= 0 {
		return from + skipped
	}
	return -1
}

// matches yields where each match in data begins and ends.
func (a *ahoCorasick) matches(data []byte) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		var at int32
		for read := 0; read < len(data); {
			if at == 0 && len(a.commonPrefix) > 0 {
				skipped := a.indexOfCommonPrefix(data[read:])
				if skipped < 0 {
					return
				}
				at = int32(len(a.commonPrefix))
				read += skipped + len(a.commonPrefix)
			} else {
				at = a.nextState(at, data[read])
				read++
			}

			if n := a.states[at].matchLen; n > 0 && !yield(read-int(n), read) {
				return
			}
		}
	}
}
