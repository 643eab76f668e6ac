package webhook

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

// These are the values of the outcome label for successful requests to /hooks/. Failed requests are labelled
// with their problem code.
const (
	Stored    = "stored"
	Duplicate = "duplicate"
	Handshake = "handshake"
)

// These are the values of the outcome label for the delivery attempts of push subscriptions.
const (
	outcomeDelivered  = "delivered"
	outcomeFailed     = "failed"
	outcomeDeadLetter = "dead-letter"
)

// Metrics holds the Prometheus counters for inbound webhooks and push subscriptions. They have no topic label,
// which keeps their cardinality low. The status page names the affected topics instead.
type Metrics struct {
	requests, attempts *prometheus.CounterVec
	// These totals are shown on the status page. refused excludes requests without a webhook authentication
	// header, which usually come from internet scanners.
	delivered, failed, deadLetters, refused atomic.Int64
}

// NewMetrics returns a Metrics with all counters at 0.
func NewMetrics() *Metrics {
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oncelog_hook_requests_total",
			Help: "Requests at /hooks/, by outcome: stored, duplicate, handshake, or a problem code.",
		}, []string{"outcome"}),
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oncelog_push_attempts_total",
			Help: "Delivery attempts of pushes, by outcome: delivered, failed, or dead-letter for the failure that makes a record a dead letter.",
		}, []string{"outcome"}),
	}

	// Create the common series at 0 up front. A Prometheus alert on increase() misses the first increment of a
	// series that did not exist before.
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

// Collect sends the current counter values to a Prometheus collection channel.
func (m *Metrics) Collect(to chan<- prometheus.Metric) {
	m.requests.Collect(to)
	m.attempts.Collect(to)
}

// Totals sets the fields of t that count rejected webhooks and the delivery attempts of push subscriptions.
func (m *Metrics) Totals(t *openapi.EventTotals) {
	t.Delivered = m.delivered.Load()
	t.Failed = m.failed.Load()
	t.DeadLetters = m.deadLetters.Load()
	t.HooksRefused = m.refused.Load()
}

// Requested counts one inbound webhook request under the given outcome label.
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
