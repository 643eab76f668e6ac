package webhook

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

// The outcomes of requests at /hooks/ that succeed. The others are counted under their problem code.
const (
	Stored    = "stored"
	Duplicate = "duplicate"
	Handshake = "handshake"
)

// The outcomes of a push's attempts.
const (
	outcomeDelivered  = "delivered"
	outcomeFailed     = "failed"
	outcomeDeadLetter = "dead-letter"
)

// Metrics count webhooks and pushes. They have no label for topics, so their number is small; findings name
// the topics.
type Metrics struct {
	requests, attempts *prometheus.CounterVec
	// These are the totals of the status page. refused leaves out the requests of scanners.
	delivered, failed, deadLetters, refused atomic.Int64
}

// NewMetrics returns metrics that start at 0.
func NewMetrics() *Metrics {
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oncelog_hook_requests_total",
			Help: "Requests at /hooks/, by outcome: stored, duplicate, handshake, or the code of the problem.",
		}, []string{"outcome"}),
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oncelog_push_attempts_total",
			Help: "Requests of pushes, by outcome: delivered, failed, or dead-letter for the last failure of a record that is given up.",
		}, []string{"outcome"}),
	}
	// An alert on an increase misses the first one of a series that did not exist before.
	for _, outcome := range []string{
		Stored, Duplicate, Handshake, string(store.CodeBadSignature), string(store.CodeUnknownSource),
		string(store.CodeTooLarge), string(store.CodeNotReady), problem.CodeMalformed,
	} {
		m.requests.WithLabelValues(outcome)
	}
	for _, outcome := range []string{outcomeDelivered, outcomeFailed, outcomeDeadLetter} {
		m.attempts.WithLabelValues(outcome)
	}
	return m
}

// Collect sends the current values.
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	m.requests.Collect(to)
	m.attempts.Collect(to)
}

// Totals fills in the members that count webhooks and pushes.
func (m *Metrics) Totals(t *openapi.EventTotals) {
	t.Delivered, t.Failed, t.DeadLetters, t.HooksRefused = m.delivered.Load(), m.failed.Load(), m.deadLetters.Load(), m.refused.Load()
}

// Requested counts a request at /hooks/.
func (m *Metrics) Requested(outcome string) { m.requests.WithLabelValues(outcome).Inc() }

func (m *Metrics) recordAttempt(a *push.Attempt) {
	outcome, total := outcomeFailed, &m.failed
	if a.Delivered() {
		outcome, total = outcomeDelivered, &m.delivered
	} else if a.GivenUp {
		outcome, total = outcomeDeadLetter, &m.deadLetters
	}
	m.attempts.WithLabelValues(outcome).Inc()
	total.Add(1)
}
