// Package rules keeps the history of each consumer's delivery rules, meaning its filter and its dead-letter topic.
//
// A push subscription commits an offset in the same way whether it delivered, filtered or dead-lettered the
// record. A delivery trace tells these cases apart from the push's rules. When either rule changes, the old ones
// are therefore kept. Otherwise, a record that an earlier filter excluded would be reported as delivered. The
// history also covers the time before the push existed, and a consumer client's former dead-letter topics.
//
// An [Archive] owns the topic settings former/NAME, which store one [History] for each consumer. Its methods are
// safe for concurrent use, and lock that setting themselves.
package rules

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/store/batch"
)

// These constants limit the stored history of a consumer. The oldest entries are dropped when a limit is
// exceeded.
const (
	maxHistoryEntries = 8
	maxHistoryBytes   = 32 << 10
)

// Rules holds the two settings that let a consumer commit a record without delivering it: the filter and the
// dead-letter topic.
type Rules struct {
	Until           int64               `json:"until"` // when these rules were replaced, in Unix milliseconds; 0 for the current rules
	Filter          map[string][]string `json:"filter,omitzero"`
	DeadLetterTopic string              `json:"deadLetterTopic,omitzero"`
	// DeadLetterTopicID is the ID that the dead-letter topic had when these rules began, or empty if that is unknown.
	DeadLetterTopicID string `json:"deadLetterTopicId,omitzero"`
}

// MatchesFilter reports whether the filter selects the record for delivery.
func (r *Rules) MatchesFilter(record *batch.Record) bool {
	var filter match.Filter
	for place, texts := range r.Filter {
		for _, text := range texts {
			_ = filter.Where(place, text) // the filter was validated before it was stored
		}
	}
	return filter.Matches(record)
}

// sameAs reports whether r and other have the same filter and dead-letter topic.
func (r *Rules) sameAs(other *Rules) bool {
	return maps.EqualFunc(r.Filter, other.Filter, slices.Equal) &&
		r.DeadLetterTopic == other.DeadLetterTopic && r.DeadLetterTopicID == other.DeadLetterTopicID
}

// hasFilterValuesNotIn reports whether r's filter contains a value that the other filter does not.
func (r *Rules) hasFilterValuesNotIn(other map[string][]string) bool {
	for place, texts := range r.Filter {
		if slices.ContainsFunc(texts, func(text string) bool { return !slices.Contains(other[place], text) }) {
			return true
		}
	}
	return false
}

// History is the stored list of a consumer's former rules.
type History struct {
	// ForgottenUntil is the end time of the newest entry that was dropped from the history, in Unix milliseconds,
	// or 0 if none was dropped.
	ForgottenUntil int64   `json:"forgottenUntil,omitzero"`
	Former         []Rules `json:"pushes"` // oldest first
}

// parseHistory decodes a stored history. An invalid value counts as a history that has forgotten everything up
// to the time of loading, so that delivery traces report an unknown outcome instead of a wrong one.
func parseHistory(value []byte) (h History) {
	if json.Unmarshal(value, &h) != nil {
		return History{ForgottenUntil: time.Now().UnixMilli()}
	}
	return h
}

// encode returns the history as JSON, after dropping the oldest entries that exceed the count and size limits.
func (h *History) encode() ([]byte, error) {
	for {
		value, err := json.Marshal(h)
		if err != nil || len(h.Former) <= maxHistoryEntries && len(value) <= maxHistoryBytes {
			return value, err
		}
		h.dropOldest(1)
	}
}

// dropOldest removes the n oldest entries from the history, and advances ForgottenUntil to the end of the
// period that they covered.
func (h *History) dropOldest(n int) {
	for _, r := range h.Former[:n] {
		h.ForgottenUntil = max(h.ForgottenUntil, r.Until)
	}
	h.Former = h.Former[n:]
}
