package match

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/store/batch"
)

func TestLongListsOfValues(t *testing.T) {
	for _, count := range []int{2, maxNeedles / 2, maxNeedles/2 + 1, 5000} {
		var filter Filter
		for n := range count {
			for _, pattern := range []string{fmt.Sprintf("cus_%04d", n), fmt.Sprintf("org_%04d/*", n)} {
				if err := filter.Where("body:/customer", pattern); err != nil {
					t.Fatal(err)
				}
			}
		}

		last := fmt.Sprintf("%04d", count-1)
		for customer, want := range map[string]bool{
			"cus_0000": true, "cus_" + last: true, "org_0000/": true, "org_" + last + "/anna": true,
			"": false, "cus_000": false, "cus_0000/anna": false, "org_0000": false, "cus_9999": false,
		} {
			record := batch.Record{Value: fmt.Appendf(nil, `{"customer":%q}`, customer), ValueForm: batch.FormJSON}
			if got := filter.Matches(&record); got != want {
				t.Errorf("with %d customers, Matches(%q) = %t, want %t", count, customer, got, want)
			}
		}

		// These are the only lists that a record is compared with.
		patterns := filter.inBody[0].patterns
		if steps := len(patterns.needles) + len(patterns.prefixLengths); steps > maxNeedles+1 {
			t.Errorf("with %d customers, a record takes %d steps, want at most %d", count, steps, maxNeedles+1)
		}
	}
}
