package producer_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestHeldBatchWaitsUntilItIsFullOrReleased(t *testing.T) {
	const linger, limit = 20 * time.Millisecond, time.Second
	large := recTo(2, strings.Repeat("x", 100<<10))

	// Each case begins with one small record in partition 0, and acts after a pause.
	for _, c := range []struct {
		name     string
		pause    time.Duration
		sends    []producer.Record
		releases bool
		want     time.Duration
	}{
		{name: "the limit", want: limit},
		{name: "an early release", releases: true, want: linger},
		{name: "a late release", pause: limit / 2, releases: true, want: limit / 2},
		{name: "a full batch", pause: limit / 2, sends: []producer.Record{rec(strings.Repeat("x", 256<<10))}, want: limit / 2},
		{name: "a full buffer", pause: limit / 2, sends: slices.Repeat([]producer.Record{large}, 11), want: limit / 2},
		{name: "full batches elsewhere", pause: limit / 2, sends: slices.Repeat([]producer.Record{large}, 5), want: limit},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p, sentBatches := w.defaultProducer(0,
					producer.WithLinger(linger), producer.WithBatchHold(limit), producer.WithBufferBytes(1<<20+1<<10))
				defer closeProducer(t, p)

				held := sendAll(p, 0, 1)
				time.Sleep(c.pause)
				for _, r := range c.sends {
					p.Send(t.Context(), r)
				}
				if c.releases {
					p.ReleaseHeldBatches()
				}

				wantOffsets(t, held, 0)
				wantSentBatches(t, sentBatches()[:1], sentBatch{c.want, 1})
			})
		})
	}
}

func TestBatchHoldMustFitTheDeliveryTimeout(t *testing.T) {
	for _, limit := range []time.Duration{-time.Second, time.Hour} {
		_, err := producer.New("http://oncelog.test", producer.WithBatchHold(limit))
		if err == nil || !strings.Contains(err.Error(), "WithBatchHold") {
			t.Errorf("with a limit of %v, got %v, want an error that names the option", limit, err)
		}
	}
}

func TestServerRefusesJSONThatIsWronglyMarkedAsChecked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		send := func(value string) producer.Future {
			r := rec(value)
			r.ValueFormat = producer.FormatCheckedJSON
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
