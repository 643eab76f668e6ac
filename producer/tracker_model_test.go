package producer

import (
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// modelResponses holds the error of each response that the model can give. To a probe, "too large" means that the
// server does not have the batch.
var modelResponses = map[string]*Error{
	"stored":    nil,
	"lost":      {Code: CodeUnreachable, Retryable: true, Outcome: openapi.Unknown},
	"not sent":  {Code: CodeUnreachable, Retryable: true, Outcome: openapi.NotApplied},
	"later":     {Code: CodeTopicDeleting, Status: 409, Retryable: true, Outcome: openapi.NotApplied, FromServer: true},
	"too large": {Code: CodeTooLarge, Status: 413, Outcome: openapi.NotApplied, FromServer: true},
	"forbidden": {Code: CodeForbidden, Status: 403, Outcome: openapi.NotApplied, FromServer: true},
	"revoked":   {Code: CodeUnauthenticated, Status: 401, Outcome: openapi.NotApplied, FromServer: true},
}

// A trackerModel gives a tracker one batch of two records, and checks each outcome against what has happened.
type trackerModel struct {
	t       *testing.T
	name    string
	tracker batchTracker
	now     time.Time
	pending nextAction // the request in flight
	stopped bool
	records [2]modelRecord
}

type modelRecord struct {
	outcomes int
	answered bool           // a request with the record may have reached the server
	stored   bool           // the server has said so
	lostIn   map[int64]bool // the epochs in which a response was lost
}

func newTrackerModel(t *testing.T, name string, delivery Delivery, retries int) *trackerModel {
	m := &trackerModel{t: t, name: name, now: time.Unix(1000, 0)}
	batches := inflightBatches{
		config: &config{
			log: defaultConfig().log, hook: func(any) {},
			maxInFlight: 5, retries: retries, deliveryTimeout: time.Minute, backoff: defaultBackoff,
		},
		completeBatch: m.checkOutcome,
		stopProducer:  func(error) { m.stopped = true },
	}
	m.tracker = &plainTracker{batches}
	if delivery == ExactlyOnce {
		m.tracker = &idempotentTracker{inflightBatches: batches, identity: &producerIDState{hasID: true}}
	}

	var builder batch.Builder
	for i := range m.records {
		builder.Add(&batch.Record{Value: []byte("v"), Timestamp: batch.NoTimestamp})
		m.records[i].lostIn = map[int64]bool{}
	}
	m.pending.resend = &pendingBatch{created: m.now, Batch: builder.Build(), callbacks: make([]func(Ack, error), 2)}
	m.tracker.trackNewBatch(m.pending.resend)
	return m
}

func (m *trackerModel) recordsOf(b *pendingBatch) []modelRecord {
	return m.records[b.firstIndex : b.firstIndex+int(b.Count)]
}

func (m *trackerModel) checkOutcome(b *pendingBatch, result batchResult) {
	records := m.recordsOf(b)
	for i := range records {
		r := &records[i]
		r.outcomes++

		isInFlight := m.pending.resend == b
		switch {
		case result.err == nil && !r.stored:
			m.t.Errorf("%s: got a success, but the record is not stored", m.name)
		case result.err == nil:
		case result.err.Outcome == openapi.NotApplied && (r.lostIn[b.seq.Epoch] || r.stored || isInFlight):
			m.t.Errorf("%s: got %v, but the record may be stored", m.name, result.err)
		case result.err.Outcome != openapi.NotApplied && !r.answered && !isInFlight:
			m.t.Errorf("%s: got %v, but the record was never sent", m.name, result.err)
		}
	}
}

// apply lets the delivery timeout pass, or responds to the request in flight.
func (m *trackerModel) apply(event string) {
	if event != "timeout" {
		m.advance(2 * time.Second) // longer than any backoff
	}

	request, err := m.pending, modelResponses[event]
	switch {
	case event == "timeout":
		m.now = m.now.Add(time.Minute)
	case request.resend != nil:
		m.pending = nextAction{}
		m.noteResponse(request.resend, event)
		m.tracker.onResponse(request.resend, batchResult{err: err}, m.now)
	case request.probe != nil:
		m.pending = nextAction{}
		m.respondToProbe(request.probe, event)
	}
	m.advance(0)
}

// advance lets time pass, and starts the request that is then due.
func (m *trackerModel) advance(d time.Duration) {
	m.now = m.now.Add(d)
	if m.stopped {
		return
	}
	if next := m.tracker.planNextAction(m.now); next != (nextAction{}) {
		m.pending = next
	}
}

func (m *trackerModel) noteResponse(b *pendingBatch, event string) {
	records := m.recordsOf(b)
	for i := range records {
		r := &records[i]
		r.answered = r.answered || event != "not sent"
		r.stored = r.stored || event == "stored"
		r.lostIn[b.seq.Epoch] = r.lostIn[b.seq.Epoch] || event == "lost"
	}
}

func (m *trackerModel) respondToProbe(b *pendingBatch, event string) {
	state, err := openapi.PartitionProducer{Epoch: b.seq.Epoch, LastSeq: b.seq.BaseSeq - 1}, modelResponses[event]
	switch event {
	case "stored":
		m.noteResponse(b, event)
		state.LastSeq = b.lastSeq()
		state.Recent = []openapi.RememberedBatch{{BaseSeq: b.seq.BaseSeq, LastSeq: b.lastSeq()}}
	case "too large":
		err = nil
	}
	m.tracker.onProbeResponse(b, state, err, m.now)
}

// A second outcome would call a record's callback twice, and release its buffer space twice. A false "not-applied"
// would make the program store the record again.
func TestEachRecordGetsOneTrueOutcome(t *testing.T) {
	events := []string{"timeout", "stored", "lost", "not sent", "later", "too large", "forbidden", "revoked"}

	var explore func(history []string)
	explore = func(history []string) {
		for _, delivery := range []Delivery{ExactlyOnce, AtLeastOnce} {
			for _, retries := range []int{1, 100} {
				m := newTrackerModel(t, fmt.Sprintf("%v with %d retries, after %q", delivery, retries, history), delivery, retries)
				for i := 0; i < len(history) && !m.stopped; i++ {
					m.apply(history[i])
				}

				m.tracker.failAllBatches(newClosedError())
				for _, r := range m.records {
					if r.outcomes != 1 {
						t.Errorf("%s: a record got %d outcomes, want 1", m.name, r.outcomes)
					}
				}
			}
		}

		for i := 0; i < len(events) && len(history) < 4 && !t.Failed(); i++ {
			explore(append(history, events[i]))
		}
	}
	explore(nil)
}
