package erase

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/search"
)

// Ruling classifies a record that the server's search returned, and so determines whether the record is erased.
// If the search term occurs several times in a record, the highest Ruling applies.
type Ruling int

// The possible classifications of a search result, from the weakest match to the strongest.
const (
	// Unseen means that the server returned the record, but the client finds no match in it. That can happen if
	// a newer server recognizes more spellings of the search term. The record is kept.
	Unseen Ruling = iota
	// Accented means that a combining accent follows the match and makes it a different word, as when a search
	// for Rene finds René. The record is kept.
	Accented
	// Adjoining means that the match is only part of a longer word, such as cus_17 in cus_170 or anna in
	// mary.anna, and --partial was not given. The record is kept.
	Adjoining
	// Matching means that the record is a true match. Only such records are erased.
	Matching
)

// matchClassifier rechecks the server's search results to filter out false positives, such as matches inside a
// longer word, and extracts excerpts for the preview. It is not safe for concurrent use, so each partition gets
// its own.
type matchClassifier struct {
	searchTerms []*search.Text // the value of --contains if given, and otherwise the values in the --where conditions
	whereOnly   bool           // only --where was given, so every record that the server returns counts as a match
	partial     bool
}

func newMatchClassifier(s Search) *matchClassifier {
	if s.Contains != "" {
		return &matchClassifier{searchTerms: []*search.Text{search.New(s.Contains)}, partial: s.Partial}
	}

	c := &matchClassifier{whereOnly: true}
	for _, condition := range s.Where {
		_, text, _ := strings.Cut(condition, "=")
		c.searchTerms = append(c.searchTerms, search.New(strings.TrimSuffix(text, "*")))
	}
	return c
}

// shouldErase reports whether a record that the server's search returned is a true match.
func (c *matchClassifier) shouldErase(stored *openapi.StoredRecord) (bool, error) {
	v, err := c.classifyRecord(stored, nil)
	return v == Matching, err
}

// classifyRecord decides whether a record that the server's search returned is a true match. If it is, and show
// is not nil, show is called with an excerpt around the match.
func (c *matchClassifier) classifyRecord(stored *openapi.StoredRecord, show func(sample string)) (Ruling, error) {
	if c.whereOnly && show == nil {
		return Matching, nil
	}

	r, err := producer.ParseRecord("", 0, stored)
	m, v := c.bestMatch(&r)
	// The server's --where filter is authoritative even if the client cannot locate the match. Use the start of
	// the value as the excerpt.
	if c.whereOnly && v != Matching {
		m.After, v = r.Value, Matching
	}

	if v == Matching && show != nil {
		show(formatMatchWithContext(m))
	}
	return v, err
}

// bestMatch looks for the search terms in a record's value, key and headers. It returns the first occurrence
// that justifies erasing the record, which is valid until the next call. If there is none, the Ruling describes
// the closest near miss, such as a match inside a longer word.
func (c *matchClassifier) bestMatch(r *producer.Stored) (search.Match, Ruling) {
	fields := [][]byte{r.Value, r.Key}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Value))
	}

	best := Unseen
	for _, field := range fields {
		plusIsSpace := hasFormEncodedAddress(field)
		for _, text := range c.searchTerms {
			for m := range text.Matches(field) {
				if best = c.classifyOccurrence(best, &m, plusIsSpace); best == Matching {
					return m, best
				}
			}
		}
	}
	return search.Match{}, best
}

// hasFormEncodedAddress reports whether a field has a percent-encoded email address, and no percent-encoded plus sign.
// A plus before the address then stands for a space, and is not part of a longer address.
func hasFormEncodedAddress(field []byte) bool {
	has := func(escape string) bool { return bytes.Contains(field, []byte(escape)) }
	return has("%40") && !has("%2B") && !has("%2b")
}

// classifyOccurrence classifies one occurrence of the search term, for example as a true match or as part of
// a longer word. It returns bestSoFar if that is the stronger match. It skips checks that cannot change the
// result, because a record may contain very many occurrences.
func (c *matchClassifier) classifyOccurrence(bestSoFar Ruling, m *search.Match, plusIsSpace bool) Ruling {
	switch {
	case c.whereOnly, c.partial && !m.Accented(), !c.partial && !m.Partial() && !m.Joined(plusIsSpace):
		return Matching
	case c.partial, bestSoFar < Adjoining && m.Accented():
		return Accented
	}
	return Adjoining
}

// formatMatchWithContext returns the matched text with some context on each side.
func formatMatchWithContext(m search.Match) string {
	const around = 30 // bytes of context to show on each side of the match
	before, after := string(m.Before), string(m.After)
	if cut := len(before) - around; cut > 0 {
		before = "…" + before[runeStart(before, cut):]
	}
	if len(after) > around {
		after = after[:runeStart(after, around)] + "…"
	}
	return strings.TrimSpace(before + string(m.Found) + after)
}

// runeStart returns the index at which the UTF-8 character containing byte i begins.
func runeStart(text string, i int) int {
	for start := i; start > max(i-utf8.UTFMax, -1); start-- {
		if utf8.RuneStart(text[start]) {
			return start
		}
	}
	return i // the text is not valid UTF-8, so there is no character boundary to find
}

// Tally summarizes the search results for one topic: record counts and a few example matches.
type Tally struct {
	Topic    string
	Searched int64
	// Rulings counts the search results of each kind, such as true matches and matches inside a longer word.
	Rulings [Matching + 1]int64
	Samples []string
	// Undecrypted counts the dead letters whose responses the server could not decrypt for this caller.
	Undecrypted int64
}

// AnyFound reports whether the server's search returned any record, including false positives that will not be
// erased.
func (t *Tally) AnyFound() bool { return t.Rulings != [Matching + 1]int64{} }

const maxSamples = 3

// merge adds the counts and example matches of another partition of the same topic to t.
func (t *Tally) merge(next *Tally) {
	t.Searched += next.Searched
	t.Undecrypted += next.Undecrypted
	for v, n := range next.Rulings {
		t.Rulings[v] += n
	}
	t.Samples = append(t.Samples, next.Samples[:min(len(next.Samples), maxSamples-len(t.Samples))]...)
}

// countSearchResults classifies and counts one page of search results, and returns the records that should be erased.
func (t *Tally) countSearchResults(
	classifier *matchClassifier, partition int, page *openapi.RecordList,
) (toErase []openapi.StoredRecord, err error) {
	t.Searched += page.Searched
	t.Undecrypted += page.Undecrypted
	for i := range page.Records {
		r := &page.Records[i]
		var show func(string)
		if len(t.Samples) < maxSamples {
			show = func(sample string) {
				t.Samples = append(t.Samples, fmt.Sprintf("%d:%d  %s", partition, r.Offset, sample))
			}
		}

		v, err := classifier.classifyRecord(r, show)
		if err != nil {
			return nil, err
		}
		t.Rulings[v]++
		if v == Matching {
			toErase = append(toErase, *r)
		}
	}
	return toErase, nil
}
