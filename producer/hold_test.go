package producer_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/internal/bulk"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestHeldBatchWaitsUntilItIsFullOrReleased(t *testing.T) {
	const linger, limit = 20 * time.Millisecond, time.Second
	sendToPartition2 := func(p *producer.Producer, records int) {
		for range records {
			p.Send(context.Background(), recTo(2, strings.Repeat("x", 100<<10)))
		}
	}

	for _, c := range []struct {
		name  string
		after time.Duration
		then  func(p *producer.Producer, release func())
		want  sentBatch
	}{
		{"the limit", 0, func(*producer.Producer, func()) {}, sentBatch{limit, 1}},
		{"an early release", 0, func(_ *producer.Producer, release func()) { release() }, sentBatch{linger, 1}},
		{"a late release", limit / 2, func(_ *producer.Producer, release func()) { release() }, sentBatch{limit / 2, 1}},
		{"a full batch", limit / 2, func(p *producer.Producer, _ func()) {
			p.Send(context.Background(), rec(strings.Repeat("x", 256<<10-30)))
		}, sentBatch{limit / 2, 1}},
		{"a full buffer", limit / 2, func(p *producer.Producer, _ func()) { sendToPartition2(p, 11) }, sentBatch{limit / 2, 1}},
		{"full batches elsewhere", limit / 2, func(p *producer.Producer, _ func()) { sendToPartition2(p, 5) }, sentBatch{limit, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p, sentBatches := w.defaultProducer(0, producer.WithLinger(linger), producer.WithBufferBytes(1<<20+1<<10))
				defer closeProducer(t, p)
				release := bulk.HoldPartialBatches(p, limit)

				held := sendAll(p, 0, 1)
				time.Sleep(c.after)
				c.then(p, release)

				wantOffsets(t, held, 0)
				wantSentBatches(t, sentBatches()[:1], c.want)
			})
		})
	}
}

func TestServerRefusesJSONThatIsWronglyMarkedAsChecked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		send := func(value string) producer.Future {
			r := rec(value)
			r.ValueFormat = bulk.CheckedJSON
			return p.Send(t.Context(), r)
		}

		for _, value := range []string{`{"a":`, `{"a":1,"a":2}`, `"\ud83d"`, "\"\xff\""} {
			if e := wantFailure(t, send(value), producer.CodeMalformedRequest, openapi.NotApplied); !e.FromServer {
				t.Errorf("%q: got the client's error %v, want the server's", value, e)
			}
		}
		wantOffset(t, send(`{"a":1}`), 0, false)
	})
}
