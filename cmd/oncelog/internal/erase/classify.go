package erase

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/search"
)

// Ruling says what erase does with a record that the server has found. Of the rulings on its matches, the highest
// counts.
type Ruling int

// The rulings.
const (
	Unseen    Ruling = iota // this program finds no match, as with a spelling that only a later server knows
	Accented                // an accent makes the match another text
	Adjoining               // the match is part of a longer text, and --partial is not given
	Matching                // the record is erased; with any other ruling, it stays
)

// matchClassifier decides which of the records that the server has found are about the person, and shows why. It is not safe
// for concurrent use, so each partition gets its own.
type matchClassifier struct {
	searchTerms []*search.Text // that of --contains, or else those of --where
	whereOnly   bool           // there is only --where, on which the server has the last word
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

// shouldErase reports whether a record that the server has found is to be erased.
func (c *matchClassifier) shouldErase(stored *openapi.StoredRecord) (bool, error) {
	v, err := c.classifyRecord(stored, nil)
	return v == Matching, err
}

// classifyRecord returns the ruling on a record. If that is Matching, it passes a sample to show, which may be nil.
func (c *matchClassifier) classifyRecord(stored *openapi.StoredRecord, show func(sample string)) (Ruling, error) {
	if c.whereOnly && show == nil {
		return Matching, nil
	}
	r, err := producer.ParseRecord("", 0, stored)
	m, v := c.bestMatch(&r)
	if c.whereOnly && v != Matching { // the beginning of the value must do
		m.After, v = r.Value, Matching
	}
	if v == Matching && show != nil {
		show(matchExcerpt(m))
	}
	return v, err
}

// bestMatch returns the ruling on a record. If that is Matching, it also returns the first match that counts, which
// is valid until the next call.
func (c *matchClassifier) bestMatch(r *producer.Stored) (search.Match, Ruling) {
	fields := [][]byte{r.Value, r.Key}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Value))
	}
	best := Unseen
	for _, field := range fields {
		for _, text := range c.searchTerms {
			for m := range text.Matches(field) {
				if best = c.classifyNextMatch(best, &m); best == Matching {
					return m, best
				}
			}
		}
	}
	return search.Match{}, best
}

// classifyNextMatch returns the ruling on a record after one more match. A record can have a match at each byte, so it asks
// only what can change the ruling.
func (c *matchClassifier) classifyNextMatch(earlier Ruling, m *search.Match) Ruling {
	switch {
	case c.whereOnly, c.partial && !m.Accented(), !c.partial && !m.Partial():
		return Matching
	case c.partial, earlier < Adjoining && m.Accented():
		return Accented
	}
	return Adjoining
}

// matchExcerpt returns the text around a match.
func matchExcerpt(m search.Match) string {
	const around = 30 // bytes on each side
	before, after := string(m.Before), string(m.After)
	if cut := len(before) - around; cut > 0 {
		before = "…" + before[runeStart(before, cut):]
	}
	if len(after) > around {
		after = after[:runeStart(after, around)] + "…"
	}
	return strings.TrimSpace(before + string(m.Found) + after)
}

// runeStart returns where the character begins that has the byte at i.
func runeStart(text string, i int) int {
	for start := i; start > max(i-utf8.UTFMax, -1); start-- {
		if utf8.RuneStart(text[start]) {
			return start
		}
	}
	return i // it is not UTF-8
}

// Tally is what the search has found in one topic.
type Tally struct {
	Topic    string
	Searched int64
	Rulings  [Matching + 1]int64 // the number of records with each
	Samples  []string
}

// AnyFound reports whether the server has found a record, whatever the ruling on it.
func (t *Tally) AnyFound() bool { return t.Rulings != [Matching + 1]int64{} }

const maxSamples = 3

// merge adds the tally of the topic's next partition.
func (t *Tally) merge(next *Tally) {
	t.Searched += next.Searched
	for v, n := range next.Rulings {
		t.Rulings[v] += n
	}
	t.Samples = append(t.Samples, next.Samples[:min(len(next.Samples), maxSamples-len(t.Samples))]...)
}

// addPage counts the records of a page, and returns those that are to be erased.
func (t *Tally) addPage(classifier *matchClassifier, partition int, page *openapi.RecordList) (toErase []openapi.StoredRecord, err error) {
	t.Searched += page.Searched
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
		if t.Rulings[v]++; v == Matching {
			toErase = append(toErase, *r)
		}
	}
	return toErase, nil
}
