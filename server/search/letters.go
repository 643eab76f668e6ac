package search

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxRuneWithVariants is the highest code point that has another case or a canonical decomposition.
const maxRuneWithVariants = 0x2fa1d

// letterVariantTable says which characters are the same letter. The forms of a letter are its cases, and the characters that
// Unicode declares equal to one of them, such as a compatibility ideograph. Packages unicode and norm know all this,
// but are too slow to be asked about each character of a record.
type letterVariantTable struct {
	canonical []rune          // by character, the lowest form of its letter, which is also the shortest; 0: it has no other
	variants  map[rune][]rune // by the lowest, in ascending order
	// precomposer gives a text in NFC the letters that keyboards write but NFC never makes, such as U+09DF.
	precomposer *strings.Replacer
	// composing has the pairs of characters that NFC joins. The first is 0 for an accent, whatever letter it follows.
	composing map[[2]rune]bool
}

var letterVariants = sync.OnceValue(func() *letterVariantTable {
	l := &letterVariantTable{canonical: make([]rune, maxRuneWithVariants+1), variants: map[rune][]rune{}, composing: map[[2]rune]bool{}}
	byCase := map[rune][]rune{}
	var excluded []string
	var memory [utf8.UTFMax]byte
	for r := range rune(maxRuneWithVariants + 1) {
		normal := r
		if parts := norm.NFD.Properties(utf8.AppendRune(memory[:0], r)).Decomposition(); parts != nil {
			if composed := []rune(norm.NFC.String(string(r))); len(composed) > 1 {
				excluded = append(excluded, string(r))
			} else {
				normal = composed[0]
				l.addComposingPairs([]rune(string(parts)))
			}
		}
		if key := smallestCaseVariant(normal); key != r {
			byCase[key] = append(byCase[key], r)
		}
	}
	for key, others := range byCase {
		forms := slices.Sorted(slices.Values(append(others, key)))
		l.variants[forms[0]] = forms
		for _, form := range forms {
			l.canonical[form] = forms[0]
		}
	}
	l.precomposer = newPrecomposer(excluded)
	return l
})

func smallestCaseVariant(r rune) rune {
	lowest := r
	for c := unicode.SimpleFold(r); c != r; c = unicode.SimpleFold(c) {
		lowest = min(lowest, c)
	}
	return lowest
}

// addComposingPairs notes the parts of a composed character.
func (l *letterVariantTable) addComposingPairs(parts []rune) {
	for i := 1; i < len(parts); i++ {
		pair := [2]rune{parts[i-1], parts[i]}
		if norm.NFD.PropertiesString(string(parts[i])).CCC() != 0 {
			pair[0] = 0
		}
		l.composing[pair] = true
	}
}

// newPrecomposer returns what replaces the parts of some letters with those letters, the ones with most parts first.
func newPrecomposer(composed []string) *strings.Replacer {
	slices.SortStableFunc(composed, func(a, b string) int { return cmp.Compare(len(norm.NFD.String(b)), len(norm.NFD.String(a))) })
	var pairs []string
	for _, letter := range composed {
		pairs = append(pairs, norm.NFD.String(letter), letter)
	}
	return strings.NewReplacer(pairs...)
}

// canonicalVariant returns the lowest form of a letter, and reports whether it has several.
func (l *letterVariantTable) canonicalVariant(r rune) (canonical rune, hasVariants bool) {
	if int(r) < len(l.canonical) && l.canonical[r] != 0 {
		return l.canonical[r], true
	}
	return r, false
}

// variantsOf returns the forms of a letter, the lowest first.
func (l *letterVariantTable) variantsOf(r rune) []rune {
	if lowest, hasVariants := l.canonicalVariant(r); hasVariants {
		return l.variants[lowest]
	}
	return []rune{r}
}
