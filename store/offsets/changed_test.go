package offsets_test

import (
	"testing"

	"github.com/oncelog/oncelog/store/offsets"
)

func TestChangedSince(t *testing.T) {
	for _, c := range []struct{ now, earlier, want string }{
		{"", "1", ""},
		{"1,3-5", "", "1,3-5"},
		{"3-5,8,10-12,20", "1,3-5,8,10-11,30", "10-12,20"},
		{"2-9", "2,4,6", "2-9"},
		{"4-5", "3-5", ""},
		{"2-5", "3-5", "2-5"},
	} {
		now, _ := offsets.Parse(c.now)
		earlier, _ := offsets.Parse(c.earlier)
		if got := now.ChangedSince(earlier).String(); got != c.want {
			t.Errorf("%q since %q: got %q, want %q", c.now, c.earlier, got, c.want)
		}
	}
}
