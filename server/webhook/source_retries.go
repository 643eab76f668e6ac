package webhook

import (
	"time"
)

// senderRetryPeriods says for how long the sender of a preset retries an event, according to its documentation. The other
// presets serve senders without a common schedule, or one that does not wait between its attempts.
var senderRetryPeriods = map[string]time.Duration{
	"standard": 76 * time.Hour, // the schedule in the specification of Standard Webhooks
	"stripe":   3 * 24 * time.Hour,
	"shopify":  4 * time.Hour,
	"slack":    24 * time.Hour, // with an app's option Delayed Events, which a source cannot see; otherwise six minutes
}

// checkRetriesRecognised rejects a preset whose sender retries for longer than a Kafka cluster remembers an event. A source
// that already has the preset can still be changed, so that its secret can be replaced.
func (s *Service) checkRetriesRecognised(preset, storedPreset string) error {
	if preset == storedPreset {
		return nil
	}
	return s.engine.CheckKeysOutlast("the sender of the preset "+preset, senderRetryPeriods[preset])
}
