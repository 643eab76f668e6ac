package status

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

func TestGapAdviceNamesOnlyACommandThatWorks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		topic              string
		expectedSeq        int64
		isNamed, isGateway bool
		want               string
	}{
		"topic with a hyphen":       {topic: "-t", want: "producers expire 0 --topic=-t --partition 0"},
		"named producer with state": {topic: "t", expectedSeq: 3, isNamed: true},
		"gateway":                   {topic: "t", isGateway: true},
	} {
		gap := new(store.Trouble)
		gap.Partition.Topic, gap.ExpectedSeq = c.topic, c.expectedSeq
		_, advice := describeGap(gap, "", c.isNamed, traits.Traits{LimitedMetadata: c.isGateway})

		if !strings.Contains(advice, c.want) || c.want == "" && strings.Contains(advice, "producers expire") {
			t.Errorf("%s: the advice is %q, want the command %q", name, advice, c.want)
		}
	}
}

// Topics can be closed too, so the sentence must name what is closed.
func TestSentenceSaysThatItIsTheGapThatIsClosed(t *testing.T) {
	t.Parallel()
	gap := new(store.Trouble)
	gap.Over, gap.ExpectedSeq, gap.Producer.BaseSeq = true, 3, 5

	got, _ := describeGap(gap, `Producer 0 left a gap in topic "t"`, false, traits.Traits{})
	if want := `Producer 0 left a gap in topic "t": sequences 3 to 4. The gap is now closed.`; got != want {
		t.Errorf("the sentence is %q, want %q", got, want)
	}
}
