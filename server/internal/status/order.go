package status

import (
	"cmp"
	"slices"

	"github.com/oncelog/oncelog/openapi"
)

// harm orders the findings with the level attention, from the least to the worst.
type harm int

const (
	harmUpkeep   harm = iota // records come and go as they should
	harmSetAside             // some records wait for a person, but hold nothing up
	harmDelay                // records are late, or some keys wait
	harmLoss                 // some records were refused, dropped or missed, or are at risk of that
	harmHalt                 // a consumer or one of its partitions stands still
	harmOutage               // a target or a source takes nothing at all
	harmServer               // the server itself cannot work
)

// WorstFirst compares findings for sorting: by level, and then by the harm that they do. The first one becomes the
// headline, where a single dead letter must not hide an outage.
func WorstFirst(a, b openapi.Finding) int {
	if a.Level == LevelAttention && b.Level == LevelAttention {
		return cmp.Compare(harmOf(&b), harmOf(&a))
	}
	levels := []string{LevelTrouble, LevelAttention, LevelOver}
	return cmp.Compare(slices.Index(levels, a.Level), slices.Index(levels, b.Level))
}

func harmOf(f *openapi.Finding) harm {
	use, known := codes[f.Code]
	switch {
	case f.Cause == openapi.CauseTargetFails:
		return harmOutage
	case f.Cause == openapi.CauseTargetOverloaded, f.Cause == openapi.CauseKeysFail:
		return harmDelay
	case known:
		return use.harm
	case f.Times > 0: // it counts the requests that were refused with a problem code
		return harmLoss
	}
	return harmServer // it has the problem code of /readyz
}
