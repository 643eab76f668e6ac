package status

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

func TestGapReplacesOnlyAHealthyHeadline(t *testing.T) {
	t.Parallel()
	const sentence, advice = "The earlier headline.", "The earlier advice."
	gap := producerTrouble{Trouble: new(store.Trouble)}
	gap.Code = store.CodeOutOfOrderSequence

	for level, wantKept := range map[string]bool{LevelOK: false, LevelAttention: true, LevelTrouble: true} {
		got := openapi.ServerStatus{Level: level, Sentence: sentence, Advice: advice}
		showGapsInStatus(&got, []producerTrouble{gap})

		if isKept := got.Sentence == sentence && got.Advice == advice; isKept != wantKept {
			t.Errorf("level %s has the headline %q and the advice %q; kept=%t, want %t",
				level, got.Sentence, got.Advice, isKept, wantKept)
		}
	}
}
