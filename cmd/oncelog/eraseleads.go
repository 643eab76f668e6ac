package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/search"
)

// lead is a further search that erase makes, for records that may be about the same person. Nobody has named those
// records, so erase only counts them, and prints the command for them.
type lead struct {
	flags    searchFlags
	partial  bool
	spelling bool // the text is another spelling of --contains, and not the text of --where
	judge    *matchJudge
	others   int64 // the records that it finds, without those that the command itself erases
}

// leads returns the further searches for the command's conditions.
func (c *eraseCmd) leads() (all []*lead) {
	add := func(l lead) {
		if l.flags.checkSearch() == nil && longEnough(l.flags.contained()) { // or erase would refuse the printed command
			l.judge = newMatchJudge(&l.flags, l.partial)
			all = append(all, &l)
		}
	}
	if text := c.contained(); text != "" {
		for _, spelling := range languageSpellings(text) {
			add(lead{flags: searchFlags{Where: c.Where, Contains: []string{spelling}}, partial: c.Partial, spelling: true})
		}
	} else if len(c.Where) == 1 {
		// An id is often in another place in some records. Stripe has it at /data/object/id in customer.created.
		_, text, _ := strings.Cut(c.Where[0], "=")
		text, prefix := strings.CutSuffix(text, "*")
		add(lead{flags: searchFlags{Contains: []string{text}}, partial: c.Partial || prefix})
	}
	return all
}

// languageSpellings returns the texts that equal text only under the case rules of some language, such as GROSS for
// Groß and İPEK for ipek. It leaves out each that a search for text, or for an earlier result, finds anyway.
func languageSpellings(text string) (spellings []string) {
	searches := []*search.Text{search.New(text)}
	// The lower case is a second start because case does not matter to a search: Ipek must lead to İpek as ipek does.
	for _, from := range []string{text, strings.ToLower(text)} {
		for _, tag := range []language.Tag{language.Und, language.Turkish, language.Greek, language.Lithuanian} {
			for _, caser := range []cases.Caser{cases.Upper(tag), cases.Lower(tag), cases.Title(tag)} {
				spelling := norm.NFC.String(caser.String(norm.NFC.String(from)))
				if !slices.ContainsFunc(searches, func(t *search.Text) bool { return findsWhole(t, spelling) }) {
					spellings, searches = append(spellings, spelling), append(searches, search.New(spelling))
				}
			}
		}
	}
	return spellings
}

// findsWhole reports whether a search matches all of a spelling.
func findsWhole(t *search.Text, spelling string) bool {
	for m := range t.Matches([]byte(spelling)) {
		if len(m.Before)+len(m.After) == 0 {
			return true
		}
	}
	return false
}

// count returns how many of the records before an offset the lead's command would erase.
func (l *lead) count(records []openapi.StoredRecord, before int64) (n int64, err error) {
	for i := range records {
		doomed, err := l.judge.dooms(&records[i])
		if err != nil {
			return 0, err
		}
		if doomed && records[i].Offset < before {
			n++
		}
	}
	return n, nil
}

// follow counts the lead's records in a partition, up to its described end. shared is the number of those that the
// command itself erases. They must be subtracted, because a read cannot exclude the matches of a condition.
func (e *eraseRun) follow(ctx context.Context, l *lead, p *openapi.Partition, shared int64) error {
	var found int64
	err := e.search(ctx, e.finderOf(&l.flags), p, &bookmark{}, func(page *openapi.RecordList) error {
		n, err := l.count(page.Records, p.NextOffset)
		found += n
		return err
	})
	l.others += max(found-shared, 0) // records may have been trimmed between the two searches
	return err
}

// printLeads says what the leads have found, and reports whether that is anything.
func (c *eraseCmd) printLeads(out io.Writer, leads []*lead) (printed bool) {
	for _, l := range leads {
		if l.others == 0 {
			continue
		}
		printed = true
		found := counted(l.others, "other record contains", "other records contain") + " " + l.flags.contained()
		if l.spelling {
			fmt.Fprintf(out, "%s, which is the same text in some languages. If that is the same person, run:\n", found)
			fmt.Fprintf(out, "  %s\n", c.commandFor(l))
		} else {
			fmt.Fprintf(out, "%s. To see the records with that text, run:\n", found)
			fmt.Fprintf(out, "  %s --dry-run\n", c.commandFor(l))
		}
	}
	return printed
}

// commandFor returns the command line that erases the records of a lead, in the same topics of the same server. It
// has no --yes, so that the user sees those records first.
func (c *eraseCmd) commandFor(l *lead) string {
	words := []string{"oncelog", "erase"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			words = append(words, "--"+flag+"="+shellWord(value))
		}
	}
	add("contains", l.flags.Contains...)
	add("where", l.flags.Where...)
	add("topic", c.Topic...)
	if l.partial {
		words = append(words, "--partial")
	}
	// The settings that the environment does not give. Without --url, the command could erase on another server.
	for _, s := range []struct{ flag, value, otherwise string }{
		{"url", c.URL, cmp.Or(os.Getenv("ONCELOG_URL"), "http://127.0.0.1:8080")},
		{"token-file", c.TokenFile, os.Getenv("ONCELOG_TOKEN_FILE")},
		{"ca-file", c.CAFile, os.Getenv("ONCELOG_CA_FILE")},
		{"client-cert", c.ClientCert, os.Getenv("ONCELOG_CLIENT_CERT")},
		{"client-key", c.ClientKey, os.Getenv("ONCELOG_CLIENT_KEY")},
	} {
		if s.value != s.otherwise {
			add(s.flag, s.value)
		}
	}
	return strings.Join(words, " ")
}
