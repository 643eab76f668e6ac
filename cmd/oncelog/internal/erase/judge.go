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

// judge decides which of the records that the server has found are about the person, and shows why. It is not safe
// for concurrent use, so each partition gets its own.
type judge struct {
	texts   []*search.Text // that of --contains, or else those of --where
	exact   bool           // there is only --where, on which the server has the last word
	partial bool
}

func newJudge(s Search) *judge {
	if s.Contains != "" {
		return &judge{texts: []*search.Text{search.New(s.Contains)}, partial: s.Partial}
	}
	j := &judge{exact: true}
	for _, condition := range s.Where {
		_, text, _ := strings.Cut(condition, "=")
		j.texts = append(j.texts, search.New(strings.TrimSuffix(text, "*")))
	}
	return j
}

// dooms reports whether a record that the server has found is to be erased.
func (j *judge) dooms(stored *openapi.StoredRecord) (bool, error) {
	v, err := j.rule(stored, nil)
	return v == Matching, err
}

// rule returns the ruling on a record. If that is Matching, it passes a sample to show, which may be nil.
func (j *judge) rule(stored *openapi.StoredRecord, show func(sample string)) (Ruling, error) {
	if j.exact && show == nil {
		return Matching, nil
	}
	r, err := producer.ParseRecord("", 0, stored)
	m, v := j.bestMatch(&r)
	if j.exact && v != Matching { // the beginning of the value must do
		m.After, v = r.Value, Matching
	}
	if v == Matching && show != nil {
		show(sample(m))
	}
	return v, err
}

// bestMatch returns the ruling on a record. If that is Matching, it also returns the first match that counts, which
// is valid until the next call.
func (j *judge) bestMatch(r *producer.Stored) (search.Match, Ruling) {
	fields := [][]byte{r.Value, r.Key}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Value))
	}
	best := Unseen
	for _, field := range fields {
		for _, text := range j.texts {
			for m := range text.Matches(field) {
				if best = j.rulingWith(best, &m); best == Matching {
					return m, best
				}
			}
		}
	}
	return search.Match{}, best
}

// rulingWith returns the ruling on a record after one more match. A record can have a match at each byte, so it asks
// only what can change the ruling.
func (j *judge) rulingWith(earlier Ruling, m *search.Match) Ruling {
	switch {
	case j.exact, j.partial && !m.Accented(), !j.partial && !m.Partial():
		return Matching
	case j.partial, earlier < Adjoining && m.Accented():
		return Accented
	}
	return Adjoining
}

// sample returns the text around a match.
func sample(m search.Match) string {
	const around = 30 // bytes on each side
	before, after := string(m.Before), string(m.After)
	if cut := len(before) - around; cut > 0 {
		before = "…" + before[letterStart(before, cut):]
	}
	if len(after) > around {
		after = after[:letterStart(after, around)] + "…"
	}
	return strings.TrimSpace(before + string(m.Found) + after)
}

// letterStart returns where the character begins that has the byte at i.
func letterStart(text string, i int) int {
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

// join adds the tally of the topic's next partition.
func (t *Tally) join(next *Tally) {
	t.Searched += next.Searched
	for v, n := range next.Rulings {
		t.Rulings[v] += n
	}
	t.Samples = append(t.Samples, next.Samples[:min(len(next.Samples), maxSamples-len(t.Samples))]...)
}

// add counts the records of a page, and returns those that are to be erased.
func (t *Tally) add(j *judge, partition int, page *openapi.RecordList) (doomed []openapi.StoredRecord, err error) {
	t.Searched += page.Searched
	for i := range page.Records {
		r := &page.Records[i]
		var show func(string)
		if len(t.Samples) < maxSamples {
			show = func(sample string) {
				t.Samples = append(t.Samples, fmt.Sprintf("%d:%d  %s", partition, r.Offset, sample))
			}
		}
		v, err := j.rule(r, show)
		if err != nil {
			return nil, err
		}
		if t.Rulings[v]++; v == Matching {
			doomed = append(doomed, *r)
		}
	}
	return doomed, nil
}
