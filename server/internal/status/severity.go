package status

import (
	"cmp"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// severity ranks the status-page alerts that have the warning level, [LevelAttention]. Higher values are worse.
type severity int

const (
	severityMaintenance severity = iota // Maintenance is needed, but appends and delivery work normally.
	severityDeadLetters                 // Dead letters await an operator, but block no other records.
	severityDelay                       // Records are delivered late, or some record keys are blocked.
	severityRefusal                     // Some records were refused. Their senders were told, and may send them again.
	severityLoss                        // Some records are missing, were dropped or missed, or are at risk of that.
	severityStalled                     // A consumer makes no progress in at least one partition.
	severityOutage                      // An outbound or inbound webhook fails for every request.
	severityServerDown                  // The server itself cannot serve requests.
)

// WorstFirst is a comparison function that sorts alerts by level and then by severity, worst first. The first
// alert becomes the status page's headline, so a single dead letter must not outrank an outage.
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
	case f.Code == string(store.CodeOutOfOrderSequence):
		return severityLoss
	case f.Times > 0: // This alert has an API error code, and counts rejected requests.
		return severityRefusal
	}
	return severityServerDown // The remaining alerts say why the server is not ready.
}
