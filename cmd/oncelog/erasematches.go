package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/search"
)

// ruling says what erase does with a record that the server has found. Of the rulings on its matches, the highest
// counts.
type ruling int

const (
	unseen    ruling = iota // this program finds no match, as with a spelling that only a later server knows
	accented                // an accent makes the match another text
	adjoining               // the match is part of a longer text, and --partial is not given
	matching                // the record is erased; with any other ruling, it stays
)

// whySkipped has the reason for each ruling with which a record stays.
var whySkipped = [matching]string{
	unseen:    "this program cannot confirm the server's match; check it with oncelog consume --contains",
	accented:  "an accent or the rest of a syllable follows the match, and makes it another text",
	adjoining: "the match adjoins a letter or a digit; --partial includes such records",
}

// matchJudge decides which of the records that the server has found are about the person, and shows why.
type matchJudge struct {
	texts   []*search.Text // that of --contains, or else those of --where
	exact   bool           // there is only --where, on which the server has the last word
	partial bool
}

func newMatchJudge(f *searchFlags, partial bool) *matchJudge {
	if text := f.contained(); text != "" {
		return &matchJudge{texts: []*search.Text{search.New(text)}, partial: partial}
	}
	j := &matchJudge{exact: true}
	for _, condition := range f.Where {
		_, text, _ := strings.Cut(condition, "=")
		j.texts = append(j.texts, search.New(strings.TrimSuffix(text, "*")))
	}
	return j
}

// dooms reports whether a record that the server has found is to be erased.
func (j *matchJudge) dooms(stored *openapi.StoredRecord) (bool, error) {
	v, err := j.judge(stored)
	return v == matching, err
}

func (j *matchJudge) judge(stored *openapi.StoredRecord) (ruling, error) {
	if j.exact {
		return matching, nil
	}
	r, err := producer.ParseRecord("", 0, stored)
	_, v := j.bestMatch(&r)
	return v, err
}

// bestMatch returns the ruling on a record. If that is matching, it also returns the first match that counts, which
// is valid until the next call.
func (j *matchJudge) bestMatch(r *producer.Stored) (search.Match, ruling) {
	fields := [][]byte{r.Value, r.Key}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Value))
	}
	best := unseen
	for _, field := range fields {
		for _, text := range j.texts {
			for m := range text.Matches(field) {
				if best = max(best, j.rulingOn(m)); best == matching {
					return m, best
				}
			}
		}
	}
	return search.Match{}, best
}

func (j *matchJudge) rulingOn(m search.Match) ruling {
	switch {
	case j.exact || !m.Partial():
		return matching
	case m.Accented():
		return accented
	case j.partial:
		return matching
	}
	return adjoining
}

// sample returns the text around the first match in a record, or else the beginning of its value.
func (j *matchJudge) sample(stored *openapi.StoredRecord) (string, error) {
	const around = 30 // bytes on each side
	r, err := producer.ParseRecord("", 0, stored)
	m, v := j.bestMatch(&r)
	if v != matching {
		m.After = r.Value
	}
	before, after := string(m.Before), string(m.After)
	if cut := len(before) - around; cut > 0 {
		before = "…" + before[letterStart(before, cut):]
	}
	if len(after) > around {
		after = after[:letterStart(after, around)] + "…"
	}
	return strings.TrimSpace(before + string(m.Found) + after), err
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

// topicMatches is what the search has found in one topic.
type topicMatches struct {
	searched int64
	rulings  [matching + 1]int64 // the number of records with each
	samples  []string
}

func (t *topicMatches) anyFound() bool { return t.rulings != [matching + 1]int64{} }

// add counts the records of a page, and returns those that are to be erased.
func (t *topicMatches) add(j *matchJudge, partition int, page *openapi.RecordList) (doomed []openapi.StoredRecord, err error) {
	const maxSamples = 3
	t.searched += page.Searched
	for i := range page.Records {
		r := &page.Records[i]
		v, err := j.judge(r)
		if v == matching && len(t.samples) < maxSamples {
			var sample string
			sample, err = j.sample(r)
			t.samples = append(t.samples, fmt.Sprintf("%d:%d  %s", partition, r.Offset, sample))
		}
		if err != nil {
			return nil, err
		}
		if t.rulings[v]++; v == matching {
			doomed = append(doomed, *r)
		}
	}
	return doomed, nil
}

func (t *topicMatches) print(out io.Writer, topic string) {
	fmt.Fprintf(out, "%s: %s\n", topic, recordsMatch(t.rulings[matching]))
	for _, sample := range t.samples {
		fmt.Fprintf(out, "  %s\n", sample)
	}
	for v, why := range slices.Backward(whySkipped[:]) {
		if n := t.rulings[v]; n > 0 {
			fmt.Fprintf(out, "  %s skipped, because %s\n", counted(n, "record", "records"), why)
		}
	}
}

func recordsMatch(n int64) string { return counted(n, "record matches", "records match") }
