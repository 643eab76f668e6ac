package erase

import (
	"testing"

	"github.com/oncelog/oncelog/producer"
)

func TestMatchInsideALongerNameIsSkipped(t *testing.T) {
	t.Parallel()
	for term, c := range map[string]struct{ hers, others []string }{
		"anna@example.org": {
			hers: []string{
				"anna@example.org", "write to anna@example.org.", `"Write to anna@example.org.\nThanks"`,
				"to=anna@example.org&cc=", "<mailto:anna@example.org>", "-anna@example.org", "well...anna@example.org--yes",
				"anna@example.org's", "N'anna@example.org'", "text=write+to+anna%40example.org+today",
				"mary.anna@example.org, anna@example.org",
			},
			others: []string{
				"mary.anna@example.org", "jo-anna@example.org", "jo_anna@example.org", "_anna@example.org",
				"news+anna@example.org", "d'anna@example.org", "zoë.anna@example.org", "anna@example.org.uk",
				"anna@example.org-mail.com", "mary%2Eanna%40example.org", "news%2Banna%40example.org",
				`"mary\u002eanna@example.org"`, "anna@example.org&#46;uk",
			},
		},
		"cus_17": {
			hers:   []string{"/customers/cus_17/", "customer:cus_17", "ask+cus_17"},
			others: []string{"cus_17_2", "cus_17-b", "test_cus_17"},
		},
		"Anna": {
			hers: []string{
				"Anna's", "Ben - Anna.", "Anna.pdf", "anna@example.org", "Anna.pdf from ben@example.org",
				"file=Anna.pdf&to=ben%40example.org", "Anna.@ben", "file=Anna.pdf+from+ben%40example.org",
				"Anna.pdf%2520x", `"Anna.pdf&amp;x"`,
			},
			others: []string{
				"mary.anna", "Anna-Lena", "Anna\u2011Lena", "anna.berg@example.org", "anna.m.groß-berg+news@example.org",
				"anna.o'neil@example.org", "anna.berg%40example.org", "anna.berg%2540example.org", `"anna.berg\u0040example.org"`,
			},
		},
	} {
		want := func(ruling Ruling, s Search, values []string) {
			t.Helper()
			for _, value := range values {
				var r producer.Stored
				r.Value = []byte(value)
				if _, got := newMatchClassifier(s).bestMatch(&r); got != ruling {
					t.Errorf("%+v in %s: got the ruling %d, want %d", s, value, got, ruling)
				}
			}
		}

		want(Matching, Search{Contains: term}, c.hers)
		want(Adjoining, Search{Contains: term}, c.others)
		want(Matching, Search{Contains: term, Partial: true}, c.others)
	}
}
