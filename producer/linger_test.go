package producer_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// A sentBatch says how long after the start of a test a batch was sent, and with how many records.
type sentBatch struct {
	after   time.Duration
	records int
}

// defaultProducer returns a producer that has no other options than those given, and already has its ID. Each
// response takes at least a millisecond, plus extraLatency. sentBatches lists the batches of partition 0.
func (w *world) defaultProducer(
	extraLatency time.Duration, opts ...producer.Option,
) (p *producer.Producer, sentBatches func() []sentBatch) {
	w.t.Helper()
	p, err := producer.New("http://oncelog.test", append(opts, producer.WithTransport(w.network))...)
	if err != nil {
		w.t.Fatal(err)
	}
	if _, err := p.Send(w.t.Context(), recTo(1, "first")).Wait(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}

	w.setFaults(func(request) fault { return fault{responseDelay: extraLatency} })
	start := time.Now()
	return p, func() (list []sentBatch) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, r := range w.requests {
			if sent, err := batch.Parse(r.Body); err == nil && r.Partition == 0 && !r.At.Before(start) {
				list = append(list, sentBatch{r.At.Sub(start), int(sent.Count)})
			}
		}
		return list
	}
}

func wantSentBatches(t *testing.T, got []sentBatch, want ...sentBatch) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("sent the batches %v, want %v", got, want)
	}
}

func TestLoneRecordIsSentAtOnce(t *testing.T) {
	for _, mode := range []producer.Delivery{producer.ExactlyOnce, producer.AtLeastOnce, producer.AtMostOnce} {
		inWorld(t, func(t *testing.T, w *world) {
			p, sentBatches := w.defaultProducer(0, producer.WithDelivery(mode))
			defer closeProducer(t, p)

			wantOffsets(t, sendAll(p, 0, 1), 0)
			wantOffsets(t, sendAll(p, 1, 1), 1)
			wantSentBatches(t, sentBatches(), sentBatch{0, 1}, sentBatch{time.Millisecond, 1})
		})
	}
}

func TestBurstSharesTheNextBatch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p, sentBatches := w.defaultProducer(2 * time.Millisecond)
		defer closeProducer(t, p)

		sendAll(p, 0, 1)
		synctest.Wait()
		wantOffsets(t, sendAll(p, 1, 500), 1)
		wantSentBatches(t, sentBatches(), sentBatch{0, 1}, sentBatch{3 * time.Millisecond, 500})
	})
}

func TestAnotherPartitionDoesNotDelayARecord(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p, sentBatches := w.defaultProducer(time.Second)
		defer closeProducer(t, p)
		p.Send(t.Context(), recTo(1, "under way"))
		synctest.Wait()
		wantOffsets(t, sendAll(p, 0, 1), 0)
		wantSentBatches(t, sentBatches(), sentBatch{0, 1})
	})
}

// Over a slow link, a batch waits for 5 ms and not for the response, until five are in flight.
func TestSlowLinkGetsSeveralBatches(t *testing.T) {
	const ms = time.Millisecond
	inWorld(t, func(t *testing.T, w *world) {
		p, sentBatches := w.defaultProducer(200 * ms)
		defer closeProducer(t, p)
		var sent []producer.Future
		for i := range 8 {
			sent = append(sent, sendAll(p, i, 1)...)
			time.Sleep(10 * ms)
		}
		wantOffsets(t, sent, 0)
		wantSentBatches(t, sentBatches(), []sentBatch{
			{0, 1}, {15 * ms, 1}, {25 * ms, 1}, {35 * ms, 1}, {45 * ms, 1}, {201 * ms, 3},
		}...)
	})
}

func TestWithLingerWaitsEvenIfNothingIsInFlight(t *testing.T) {
	const linger = 5 * time.Millisecond
	inWorld(t, func(t *testing.T, w *world) {
		p, sentBatches := w.defaultProducer(0, producer.WithLinger(linger))
		defer closeProducer(t, p)

		sendAll(p, 0, 1)
		time.Sleep(linger + time.Millisecond/2) // the response comes while the second record lingers
		wantOffsets(t, sendAll(p, 1, 1), 1)
		wantSentBatches(t, sentBatches(), sentBatch{linger, 1}, sentBatch{2*linger + time.Millisecond/2, 1})
	})
}

func TestRepeatedBatchWaitsUntilItIsComplete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p, _ := w.defaultProducer(0, producer.WithName("n"), producer.WithLinger(time.Second))
		sendAll(p, 0, 3)
		closeProducer(t, p)
		p, sentBatches := w.defaultProducer(0, producer.WithName("n"))
		defer closeProducer(t, p)
		var sent []producer.Future
		for i := p.Next("t", 0); i < 4; i++ {
			sent = append(sent, p.Send(t.Context(), rec(fmt.Sprint("r", i))))
			time.Sleep(time.Second)
		}
		wantOffsets(t, sent, 0)
		wantSentBatches(t, sentBatches(), sentBatch{2 * time.Second, 3}, sentBatch{3 * time.Second, 1})
	})
}
