package produce

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
)

func TestIdempotencyKeyFlagRepeatedWithOneValueCountsOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ given, want []string }{
		{nil, nil},
		{[]string{"each:/a", "each:/a"}, []string{"each:/a"}},
		{[]string{"each:/b", "each:/a"}, []string{"each:/b", "each:/a"}},
	} {
		if got := (&Cmd{IdempotencyKeyFrom: c.given}).idempotencyKeySelectors(); !slices.Equal(got, c.want) {
			t.Errorf("the flags %q select %q, want %q", c.given, got, c.want)
		}
	}
}

func TestEveryPartOfTheIdempotencyKeyIsChecked(t *testing.T) {
	t.Parallel()
	for _, second := range []string{"day", "body:/day"} {
		c := Cmd{IdempotencyKeyFrom: []string{"each:/account", second}}
		if err := c.validateIdempotencyKeyFlags(); err == nil || !strings.Contains(err.Error(), "each:/POINTER") {
			t.Errorf("the second part %q gives %v, want an error with the right form", second, err)
		}
	}
}

func TestLinesWithOneKeyOfSeveralPartsAreNotSentInParallel(t *testing.T) {
	t.Parallel()
	splitter := newParallelBatchSplitter([]string{"/account", "/day"}, maxParallelBatches)
	tryAdd := func(recordKey string, account, day int) bool {
		var line input.Record
		line.Key, line.Value = []byte(recordKey), fmt.Appendf(nil, `{"account":%d,"day":%d}`, account, day)
		return splitter.tryAdd(&line, 1000)
	}

	got := []bool{tryAdd("anna", 1, 11), tryAdd("ben", 1, 12), tryAdd("ben", 11, 1), tryAdd("ben", 1, 11)}

	if want := []bool{true, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("the lines are accepted as %v, want %v", got, want)
	}
}
