package match

import (
	"bytes"
	"slices"
	"strings"
)

const (
	// maxNeedles is the number of patterns above which parsing a value is faster than searching it for each of them.
	maxNeedles = 16
	// maxNeedleBytes limits a search to the start of a pattern, because a long needle can make bytes.Contains take
	// quadratic time.
	maxNeedleBytes = 32
)

// A patternSet matches a text that equals one of its patterns, in which a trailing * matches any suffix. A push's
// filter can name thousands of customers, so the patterns are looked up instead of being compared one by one.
type patternSet struct {
	exact, prefixes map[string]bool
	prefixLengths   []int // the distinct lengths of the prefixes, in ascending order

	count   int
	needles [][]byte // the start of each pattern, or nil if there are more than maxNeedles
}

func (s *patternSet) add(pattern string) {
	if s.count == 0 {
		s.exact, s.prefixes = map[string]bool{}, map[string]bool{}
	}
	s.count++

	text, isPrefix := strings.CutSuffix(pattern, "*")
	if isPrefix {
		s.addPrefix(text)
	} else {
		s.exact[text] = true
	}

	if s.count > maxNeedles {
		s.needles = nil
		return
	}
	s.needles = append(s.needles, []byte(text[:min(len(text), maxNeedleBytes)]))
}

func (s *patternSet) addPrefix(prefix string) {
	s.prefixes[prefix] = true
	if i, found := slices.BinarySearch(s.prefixLengths, len(prefix)); !found {
		s.prefixLengths = slices.Insert(s.prefixLengths, i, len(prefix))
	}
}

func (s *patternSet) matches(text []byte) bool {
	for _, length := range s.prefixLengths {
		if length > len(text) {
			break
		}
		if s.prefixes[string(text[:length])] {
			return true
		}
	}
	return s.exact[string(text)]
}

// mayOccurIn returns false only if data literally contains none of the patterns.
func (s *patternSet) mayOccurIn(data []byte) bool {
	return s.needles == nil || slices.ContainsFunc(s.needles, func(n []byte) bool { return bytes.Contains(data, n) })
}
