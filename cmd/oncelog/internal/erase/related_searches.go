package erase

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/search"
)

// Lead is a further search that erase makes, for records that may be about the same person. Nobody has named those
// records, so erase only counts them, and prints the command for them.
type Lead struct {
	Search
	Spelling bool  // the text is another spelling of --contains, and not the text of --where
	Others   int64 // the records that it finds, without those that the command itself erases
}

// Leads returns the further searches that belong to a search.
func (s Search) Leads() (all []*Lead) {
	add := func(further Search, spelling bool) {
		all = append(all, &Lead{Search: further, Spelling: spelling})
	}
	if s.Contains != "" {
		for _, spelling := range localeCaseVariants(s.Contains) {
			add(Search{Where: s.Where, Contains: spelling, Partial: s.Partial}, true)
		}
	} else if len(s.Where) == 1 {
		// An id is often in another place in some records. Stripe has it at /data/object/id in customer.created.
		_, text, _ := strings.Cut(s.Where[0], "=")
		text, prefix := strings.CutSuffix(text, "*")
		add(Search{Contains: text, Partial: s.Partial || prefix}, false)
	}
	return all
}

// localeCaseVariants returns the texts that equal text only under the case rules of some language, such as GROSS for
// Groß and İPEK for ipek. It leaves out each that a search for text, or for an earlier result, finds anyway.
func localeCaseVariants(text string) (spellings []string) {
	searches := []*search.Text{search.New(text)}
	// The lower case is a second start because case does not matter to a search: Ipek must lead to İpek as ipek does.
	for _, from := range []string{text, strings.ToLower(text)} {
		for _, tag := range []language.Tag{language.Und, language.Turkish, language.Greek, language.Lithuanian} {
			for _, caser := range []cases.Caser{cases.Upper(tag), cases.Lower(tag), cases.Title(tag)} {
				spelling := norm.NFC.String(caser.String(norm.NFC.String(from)))
				if !slices.ContainsFunc(searches, func(t *search.Text) bool { return matchesWholeString(t, spelling) }) {
					spellings, searches = append(spellings, spelling), append(searches, search.New(spelling))
				}
			}
		}
	}
	return spellings
}

// matchesWholeString reports whether a search matches all of a spelling.
func matchesWholeString(t *search.Text, spelling string) bool {
	for m := range t.Matches([]byte(spelling)) {
		if len(m.Before)+len(m.After) == 0 {
			return true
		}
	}
	return false
}

// countMatches returns how many of the records before an offset the lead's command would erase.
func (l *Lead) countMatches(records []openapi.StoredRecord, before int64) (n int64, err error) {
	classifier := newMatchClassifier(l.Search)
	for i := range records {
		matches, err := classifier.shouldErase(&records[i])
		if err != nil {
			return 0, err
		}
		if matches && records[i].Offset < before {
			n++
		}
	}
	return n, nil
}

// countRelatedMatches counts the lead's records in a partition, up to its described end.
func (r *Run) countRelatedMatches(ctx context.Context, l *Lead, p *openapi.Partition) (found int64, err error) {
	err = r.searchPartition(ctx, r.newPageFetcher(l.Search), p, &searchPosition{}, func(page *openapi.RecordList) error {
		n, err := l.countMatches(page.Records, p.NextOffset)
		found += n
		return err
	})
	return found, err
}
