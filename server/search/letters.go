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

// A caseFoldingTable groups the characters that a search treats as the same letter. A letter's variants are
// its cases and their canonical Unicode equivalents, such as compatibility ideographs. Packages unicode and
// norm have this data, but are too slow to call for every character of a record.
type caseFoldingTable struct {
	// canonical maps each character to the lowest code point among its cases and Unicode equivalents, which
	// also has the shortest UTF-8 encoding. The entry is 0 if the character has no other variant.
	canonical []rune
	// variants lists all cases and Unicode equivalents of a letter in ascending order, keyed by the lowest.
	variants map[rune][]rune
	// precomposer composes the letters that Unicode NFC normalization leaves decomposed, but that keyboards
	// produce as one code point, such as the Bengali U+09DF.
	precomposer *strings.Replacer
	// composing is the set of character pairs that Unicode NFC normalization merges into one character. A
	// combining accent is stored as {0, accent}, where 0 stands for any base letter.
	composing map[[2]rune]bool
}

var sharedFoldingTable = sync.OnceValue(func() *caseFoldingTable {
	l := &caseFoldingTable{
		canonical: make([]rune, maxRuneWithVariants+1),
		variants:  map[rune][]rune{},
		composing: map[[2]rune]bool{},
	}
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
				l.addNFCCompositionPairs([]rune(string(parts)))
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

	l.precomposer = newUnicodeComposer(excluded)
	return l
})

func smallestCaseVariant(r rune) rune {
	lowest := r
	for c := unicode.SimpleFold(r); c != r; c = unicode.SimpleFold(c) {
		lowest = min(lowest, c)
	}
	return lowest
}

// addNFCCompositionPairs takes the Unicode decomposition of one character, and records each adjacent pair of
// its code points as a pair that NFC normalization merges.
func (t *caseFoldingTable) addNFCCompositionPairs(decomposition []rune) {
	for i := 1; i < len(decomposition); i++ {
		pair := [2]rune{decomposition[i-1], decomposition[i]}
		if norm.NFD.PropertiesString(string(decomposition[i])).CCC() != 0 {
			pair[0] = 0
		}
		t.composing[pair] = true
	}
}

// newUnicodeComposer returns a replacer that turns the decomposed (NFD) form of each given letter back into that
// letter. It tries the longest decompositions first.
func newUnicodeComposer(composed []string) *strings.Replacer {
	slices.SortStableFunc(composed, func(a, b string) int {
		return cmp.Compare(len(norm.NFD.String(b)), len(norm.NFD.String(a)))
	})

	var pairs []string
	for _, letter := range composed {
		pairs = append(pairs, norm.NFD.String(letter), letter)
	}
	return strings.NewReplacer(pairs...)
}

// canonicalRune returns the lowest code point among r's cases and Unicode equivalents, and reports whether r
// has any variant besides itself.
func (t *caseFoldingTable) canonicalRune(r rune) (canonical rune, hasVariants bool) {
	if int(r) < len(t.canonical) && t.canonical[r] != 0 {
		return t.canonical[r], true
	}
	return r, false
}

// equivalentRunes returns r with all its cases and Unicode equivalents, in ascending order.
func (t *caseFoldingTable) equivalentRunes(r rune) []rune {
	if lowest, hasVariants := t.canonicalRune(r); hasVariants {
		return t.variants[lowest]
	}
	return []rune{r}
}
