package search

import (
	"bytes"
	"iter"
)

// ahoCorasick finds the folded spellings of a text in one pass, by the method of Aho and Corasick. Its time depends
// neither on their number nor on their length. [bytes.Index] can be made to compare most of a long text at each byte.
type ahoCorasick struct {
	// states has one element for each prefix of a spelling. The first is the empty prefix, and the next ones are those
	// of the first spelling.
	states       []trieNode
	commonPrefix []byte // all spellings begin so
	atSign       int    // the index of an @ in shared, or -1
}

type trieNode struct {
	lastByte       byte  // of the prefix
	child, sibling int32 // a prefix that is one byte longer, and another with the same parent; 0: none
	fallback       int32 // the longest other prefix in which this one ends
	matchLen       int32 // the length of the spelling in which it ends, or 0
}

func newAhoCorasick(spellings [][]byte) ahoCorasick {
	const maxCommonPrefix = 16 // bytes.Index has fast code for so short a text on all common processors
	a := ahoCorasick{states: make([]trieNode, 1), commonPrefix: spellings[0][:min(len(spellings[0]), maxCommonPrefix)]}
	for _, spelling := range spellings {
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
	for queue := []int32{0}; len(queue) > 0; queue = queue[1:] { // shorter prefixes first
		parent := queue[0]
		for at := a.states[parent].child; at != 0; at = a.states[at].sibling {
			s := &a.states[at]
			if queue = append(queue, at); parent != 0 {
				s.fallback = a.nextState(a.states[parent].fallback, s.lastByte)
			}
			s.matchLen = max(s.matchLen, a.states[s.fallback].matchLen)
		}
	}
	return a
}

// child returns the state whose prefix is longer by c, or 0.
func (a *ahoCorasick) child(at int32, c byte) int32 {
	for at = a.states[at].child; at != 0 && a.states[at].lastByte != c; {
		at = a.states[at].sibling
	}
	return at
}

// nextState returns the state after one more byte.
func (a *ahoCorasick) nextState(at int32, c byte) int32 {
	for ; ; at = a.states[at].fallback {
		if next := a.child(at, c); next != 0 || at == 0 {
			return next
		}
	}
}

// indexCommonPrefix is [bytes.Index], but faster for an address. That function stops wherever data has the first letter of
// the text, and an @ is much rarer. If data turns out to be full of them, it takes over.
func (a *ahoCorasick) indexCommonPrefix(data []byte) int {
	const bytesPerTry = 32
	from := 0
	for tries := len(data) / bytesPerTry; a.atSign > 0 && tries > 0 && len(data)-from >= len(a.commonPrefix); tries-- {
		skipped := bytes.IndexByte(data[from+a.atSign:], '@')
		if skipped < 0 {
			return -1
		}
		if from += skipped; bytes.HasPrefix(data[from:], a.commonPrefix) {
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
				skipped := a.indexCommonPrefix(data[read:])
				if skipped < 0 {
					return
				}
				at, read = int32(len(a.commonPrefix)), read+skipped+len(a.commonPrefix)
			} else {
				at, read = a.nextState(at, data[read]), read+1
			}
			if n := a.states[at].matchLen; n > 0 && !yield(read-int(n), read) {
				return
			}
		}
	}
}
