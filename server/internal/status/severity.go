package status

import (
	"cmp"
	"slices"

	"github.com/oncelog/oncelog/openapi"
)

// severity orders the findings with the level attention, from the least to the worst.
type severity int

const (
	severityMaintenance severity = iota // records come and go as they should
	severityDeadLetters                 // some records wait for a person, but hold nothing up
	severityDelay                       // records are late, or some keys wait
	severityLoss                        // some records were refused, dropped or missed, or are at risk of that
	severityStalled                     // a consumer or one of its partitions stands still
	severityOutage                      // a target or a source takes nothing at all
	severityServerDown                  // the server itself cannot work
)

// WorstFirst compares findings for sorting: by level, and then by the harm that they do. The first one becomes the
// headline, where a single dead letter must not hide an outage.
func WorstFirst(a, b openapi.Finding) int {
	if a.Level == LevelAttention && b.Level == LevelAttention {
		return cmp.Compare(findingSeverity(&b), findingSeverity(&a))
	}
	levels := []string{LevelTrouble, LevelAttention, LevelOver}
	return cmp.Compare(slices.Index(levels, a.Level), slices.Index(levels, b.Level))
}

func findingSeverity(f *openapi.Finding) severity {
	use, known := findingCodes[f.Code]
	switch {
	case f.Cause == openapi.CauseTargetFails:
		return severityOutage
	case f.Cause == openapi.CauseTargetOverloaded, f.Cause == openapi.CauseKeysFail:
		return severityDelay
	case known:
		return use.severity
	case f.Times > 0: // it counts the requests that were refused with a problem code
		return severityLoss
	}
	return severityServerDown // it has the problem code of /readyz
}
