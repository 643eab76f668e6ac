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

// Lead is a related search that may find more records about the same person, for example under another
// spelling. The user did not ask to erase those records, so oncelog erase only counts them and prints the
// command that would erase them.
type Lead struct {
	Search
	Spelling bool  // true if this search tries another spelling, false if it looks for the --where value in all fields
	Others   int64 // number of records that this related search finds and the user's own search does not
}

// Leads returns the related searches to suggest for s. For --contains, they cover language-specific spellings
// of the term. For a single --where condition, one search looks for its value anywhere in a record.
func (s Search) Leads() (all []*Lead) {
	add := func(further Search, spelling bool) {
		all = append(all, &Lead{Search: further, Spelling: spelling})
	}
	if s.Contains != "" {
		for _, spelling := range localeCaseVariants(s.Contains) {
			add(Search{Where: s.Where, Contains: spelling, Partial: s.Partial}, true)
		}
	} else if len(s.Where) == 1 {
		// The same ID often appears in a different field in some records, so search for the --where value
		// anywhere. For example, Stripe's customer.created event has the customer ID at /data/object/id.
		_, text, _ := strings.Cut(s.Where[0], "=")
		text, prefix := strings.CutSuffix(text, "*")
		add(Search{Contains: text, Partial: s.Partial || prefix}, false)
	}
	return all
}

// localeCaseVariants returns the strings that equal text only under language-specific case rules, such as GROSS
// for Groß and İPEK for ipek. It omits a variant that a search for text, or for an earlier variant, would
// already find.
func localeCaseVariants(text string) (spellings []string) {
	searches := []*search.Text{search.New(text)}
	// Derive variants from the lower-case form too. Searches are case-insensitive, so Ipek must yield the
	// Turkish variant İpek, just as ipek does.
	for _, from := range []string{text, strings.ToLower(text)} {
		for _, tag := range []language.Tag{language.Und, language.Turkish, language.Greek, language.Lithuanian} {
			for _, caser := range []cases.Caser{cases.Upper(tag), cases.Lower(tag), cases.Title(tag)} {
				spelling := norm.NFC.String(caser.String(norm.NFC.String(from)))
				findsSpelling := func(t *search.Text) bool { return matchesWholeString(t, spelling) }
				if !slices.ContainsFunc(searches, findsSpelling) {
					spellings = append(spellings, spelling)
					searches = append(searches, search.New(spelling))
				}
			}
		}
	}
	return spellings
}

// matchesWholeString reports whether the search term matches all of text, and not just a part of it.
func matchesWholeString(term *search.Text, text string) bool {
	for m := range term.Matches([]byte(text)) {
		if len(m.Before)+len(m.After) == 0 {
			return true
		}
	}
	return false
}

// countMatches returns how many of the given records match this search and lie below endOffset.
func (l *Lead) countMatches(records []openapi.StoredRecord, endOffset int64) (n int64, err error) {
	classifier := newMatchClassifier(l.Search)
	for i := range records {
		matches, err := classifier.shouldErase(&records[i])
		if err != nil {
			return 0, err
		}
		if matches && records[i].Offset < endOffset {
			n++
		}
	}
	return n, nil
}

// countSuggestedSearchMatches counts the records in a partition, below p.NextOffset, that match a search to be
// suggested to the user, such as another spelling of a name.
func (r *Run) countSuggestedSearchMatches(
	ctx context.Context, suggestion *Lead, p *openapi.Partition,
) (found int64, err error) {
	find := r.newSearchPageFetcher(suggestion.Search)
	err = r.searchPartition(ctx, find, p, &searchPosition{}, func(page *openapi.RecordList) error {
		n, err := suggestion.countMatches(page.Records, p.NextOffset)
		found += n
		return err
	})
	return found, err
}
