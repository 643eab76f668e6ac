package problem

import (
	"fmt"
	"strings"

	"github.com/oncelog/oncelog/store"
)

// explainReusedKey says how a request differs from the first one with its idempotency key, as far as that is known.
func explainReusedKey(d store.Difference) string {
	const rule = "a retry must repeat the same record"
	switch {
	case d.IsZero():
		return rule
	case d.IsAtMostTimestamp():
		return "the records differ only in their timestamp, and a retry must repeat that of its first attempt"
	case d.RecordCount:
		return "the number of records differs, and " + rule + "s"
	}

	var parts []string
	if d.RecordKey {
		parts = append(parts, "their record key")
	}
	if d.Value {
		parts = append(parts, "their value")
	}
	if d.HeaderName != "" {
		parts = append(parts, fmt.Sprintf("their header %.100q", d.HeaderName))
	} else if d.Headers {
		parts = append(parts, "a header that this request lacks or has in another place")
	}
	if d.Timestamp {
		parts = append(parts, "their timestamp")
	}
	return "the records differ in " + strings.Join(parts, " and ") + "; " + rule
}
