package main

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/search"
)

// matchJudge decides which of the records that the server has found are about the person, and shows why.
type matchJudge struct {
	texts []*search.Text // that of --contains, or else those of --where
	whole bool           // a match that adjoins a letter or a digit is about somebody else
}

func newMatchJudge(f *searchFlags, partial bool) *matchJudge {
	if text := f.contained(); text != "" {
		return &matchJudge{texts: []*search.Text{search.New(text)}, whole: !partial}
	}
	j := &matchJudge{}
	for _, condition := range f.Where {
		_, text, _ := strings.Cut(condition, "=")
		j.texts = append(j.texts, search.New(strings.TrimSuffix(text, "*")))
	}
	return j
}

// dooms reports whether a record that the server has found is to be erased.
func (j *matchJudge) dooms(stored *openapi.StoredRecord) (bool, error) {
	if !j.whole {
		return true, nil
	}
	r, err := producer.ParseRecord("", 0, stored)
	_, found := j.firstMatch(&r)
	return found, err
}

// firstMatch returns the first match in a record that counts. It is valid until the next call.
func (j *matchJudge) firstMatch(r *producer.Stored) (search.Match, bool) {
	fields := [][]byte{r.Value, r.Key}
	for _, h := range r.Headers {
		fields = append(fields, []byte(h.Value))
	}
	for _, field := range fields {
		for _, text := range j.texts {
			for m := range text.Matches(field) {
				if !j.whole || !m.Partial() {
					return m, true
				}
			}
		}
	}
	return search.Match{}, false
}

// sample returns the text around the first match in a record, or else the beginning of its value.
func (j *matchJudge) sample(stored *openapi.StoredRecord) (string, error) {
	const around = 30 // bytes on each side
	r, err := producer.ParseRecord("", 0, stored)
	m, found := j.firstMatch(&r)
	if !found {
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
	matches, skipped int64
	samples          []string
}

// add counts the records of a page, and returns how many of them are to be erased.
func (t *topicMatches) add(j *matchJudge, partition int, records []openapi.StoredRecord) (int64, error) {
	const maxSamples = 3
	before := t.matches
	for i := range records {
		doomed, err := j.dooms(&records[i])
		if doomed && len(t.samples) < maxSamples {
			var sample string
			sample, err = j.sample(&records[i])
			t.samples = append(t.samples, fmt.Sprintf("%d:%d  %s", partition, records[i].Offset, sample))
		}
		switch {
		case err != nil:
			return 0, err
		case doomed:
			t.matches++
		default:
			t.skipped++
		}
	}
	return t.matches - before, nil
}

func (t *topicMatches) print(out io.Writer, topic string) {
	fmt.Fprintf(out, "%s: %s\n", topic, recordsMatch(t.matches))
	for _, sample := range t.samples {
		fmt.Fprintf(out, "  %s\n", sample)
	}
	if t.skipped > 0 {
		fmt.Fprintf(out, "  %s skipped, because the match adjoins a letter or a digit; --partial includes such records\n", counted(t.skipped, "record", "records"))
	}
}

func recordsMatch(n int64) string { return counted(n, "record matches", "records match") }
