package status

import (
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestWorstFindingGetsTheHeadline(t *testing.T) {
	t.Parallel()
	want := []openapi.Finding{
		{Level: LevelTrouble, Code: "storage-full"},
		{Level: LevelAttention, Code: "draining"},
		{Level: LevelAttention, Code: CodePushBlocked, Cause: openapi.CauseTargetFails},
		{Level: LevelAttention, Code: CodePushLeftPaused},
		{Level: LevelAttention, Code: "out-of-order-sequence", Times: 1},
		{Level: LevelAttention, Code: "unknown-topic", Times: 1},
		{Level: LevelAttention, Code: CodePushBlocked, Cause: openapi.CauseKeysFail},
		{Level: LevelAttention, Code: CodeDeadLetters, Times: 1},
		{Level: LevelAttention, Code: CodeStoreSparse},
		{Level: LevelOver, Code: CodeHookOutage},
	}

	want[0].Sentence = "The worst."
	reversed := slices.Clone(want)
	slices.Reverse(reversed)
	var f engineStats
	f.DiskFree = -1

	got := computeServerStatus(nil, nil, &f, 0, reversed)
	if got.Sentence != "The worst." {
		t.Errorf("got the headline %q, want that of the worst finding", got.Sentence)
	}
	if !slices.Equal(got.Findings, want) {
		t.Errorf("got the findings %+v, want %+v", got.Findings, want)
	}
}
