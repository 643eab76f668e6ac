package producer_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A storm is one run of TestStorm: several producers write to several partitions, while the network fails and the
// server restarts and expires them.
type storm struct {
	seed         uint64
	producers    int
	partitions   int
	records      int // of each producer
	inFlight     int
	batchBytes   int
	faultRate    float64 // share of the requests that get a fault
	refuse       float64 // share of the appends that are refused permanently
	outages      int     // number of 4 s periods in which all requests are lost
	expiries     int     // how often a partition forgets a producer
	restarts     int
	shortTimeout bool // a delivery timeout that outages and delays exceed
}

func drawStorm(t *rapid.T) storm {
	return storm{
		seed:         rapid.Uint64().Draw(t, "seed"),
		producers:    rapid.IntRange(1, 3).Draw(t, "producers"),
		partitions:   rapid.IntRange(1, 3).Draw(t, "partitions"),
		records:      rapid.IntRange(1, 60).Draw(t, "records"),
		inFlight:     rapid.IntRange(1, 5).Draw(t, "inFlight"),
		batchBytes:   rapid.SampledFrom([]int{1, 100, 1000}).Draw(t, "batchBytes"),
		faultRate:    rapid.SampledFrom([]float64{0, 0.1, 0.3, 0.6}).Draw(t, "harm"),
		refuse:       rapid.SampledFrom([]float64{0, 0, 0.05}).Draw(t, "refuse"),
		outages:      rapid.IntRange(0, 3).Draw(t, "outages"),
		expiries:     rapid.IntRange(0, 3).Draw(t, "expiries"),
		restarts:     rapid.IntRange(0, 3).Draw(t, "restarts"),
		shortTimeout: rapid.Bool().Draw(t, "hurried"),
	}
}

// rule returns the function that chooses each request's fault. That function is called under the network's lock.
func (s storm) rule(down []time.Time) func(request) fault {
	r := rand.New(rand.NewPCG(s.seed, 1))
	return func(x request) fault {
		for _, at := range down {
			if d := time.Since(at); d >= 0 && d < 4*time.Second {
				return fault{loseRequest: true}
			}
		}

		ms := func(n int) time.Duration { return time.Duration(r.IntN(n)) * time.Millisecond }
		if (x.Op == "append" || x.Op == "combined") && r.Float64() < s.refuse {
			return fault{code: []producer.Code{
				producer.CodeForbidden, producer.CodeInvalidArgument, producer.CodeTooLarge,
			}[r.IntN(3)]}
		}
		if r.Float64() >= s.faultRate {
			return fault{}
		}

		switch r.IntN(9) {
		case 0:
			return fault{loseRequest: true, delay: ms(50)}
		case 1:
			return fault{loseResponse: true, delay: ms(50)}
		case 2:
			return fault{double: true, delay: ms(100)}
		case 3:
			return fault{delay: ms(300)}
		case 4:
			return fault{delay: ms(5000)} // beyond the request timeout, and still arriving
		case 5:
			return fault{status: 503}
		case 6:
			return fault{statusAfterCommit: []int{408, 429, 500, 502, 504}[r.IntN(5)]}
		case 7:
			return fault{
				code:       []producer.Code{producer.CodeOverloaded, producer.CodeRateLimited, producer.CodeNotReady}[r.IntN(3)],
				retryAfter: "1",
			}
		}

		return fault{responseDelay: ms(3000)}
	}
}

// outcome is what the producer reported for one record.
type outcome struct {
	value     string
	partition int
	ack       producer.Ack
	err       error
}

// run runs the storm, and returns the first violation, or "" if there is none.
func (s storm) run(w *world) string {
	r := rand.New(rand.NewPCG(s.seed, 2))
	start := time.Now()
	soon := func() time.Time { return start.Add(time.Duration(r.IntN(10_000)) * time.Millisecond) }
	var down []time.Time
	for range s.outages {
		down = append(down, soon())
	}

	w.setFaults(s.rule(down))
	for range s.restarts {
		time.AfterFunc(time.Until(soon()), w.restart)
	}

	for range s.expiries {
		partition, pid := r.IntN(s.partitions), int64(r.IntN(s.producers))
		time.AfterFunc(time.Until(soon()), func() {
			_ = w.store.ExpireProducer(context.Background(), w.partition(partition), pid)
		})
	}

	var mu sync.Mutex
	var reported []outcome
	var wg sync.WaitGroup
	for i := range s.producers {
		seed := r.Uint64()
		wg.Go(func() {
			got := s.produce(w, i, rand.New(rand.NewPCG(seed, 3)))
			mu.Lock()
			reported = append(reported, got...)
			mu.Unlock()
		})
	}

	wg.Wait()
	time.Sleep(time.Hour) // Delayed requests arrive.
	return s.check(w, reported)
}

func (s storm) produce(w *world, i int, r *rand.Rand) []outcome {
	opts := []producer.Option{
		producer.WithMaxInFlight(s.inFlight), producer.WithBatchBytes(s.batchBytes),
		producer.WithLinger(2 * time.Millisecond), producer.WithRequestTimeout(2 * time.Second),
		producer.WithDeliveryTimeout(10 * time.Minute),
	}
	if s.shortTimeout {
		opts = append(opts, producer.WithDeliveryTimeout(3*time.Second))
	}

	p := w.producer(opts...)
	reported := make([]outcome, s.records)
	var futures []producer.Future
	for n := range reported {
		o := &reported[n]
		o.partition = r.IntN(s.partitions)
		o.value = fmt.Sprintf("%d-%d-%04d", i, o.partition, n)
		futures = append(futures, p.Send(context.Background(), recTo(o.partition, o.value)))
		if r.IntN(4) == 0 {
			time.Sleep(time.Duration(r.IntN(600)) * time.Millisecond)
		}
	}

	if err := p.Close(context.Background()); err != nil {
		reported = append(reported, outcome{err: err, value: "close"})
	}

	for n, f := range futures {
		reported[n].ack, reported[n].err = f.Wait(context.Background())
	}
	return reported
}

// check compares the partitions' records with the reported outcomes.
func (s storm) check(w *world, reported []outcome) string {
	// A producer that is forbidden to use its ID continues with another one. A request under the old ID may still
	// arrive late, and so out of order.
	late := map[string]bool{}
	for _, o := range reported {
		late[o.value] = o.err != nil && s.refuse > 0
	}

	at := map[string][]int64{}
	for partition := range s.partitions {
		last := map[string]string{} // by producer
		for offset, v := range w.log(partition) {
			at[v] = append(at[v], int64(offset))
			if late[v] {
				continue
			}
			if v < last[v[:3]] {
				return fmt.Sprintf("partition %d: %s is stored after %s, but was sent before it", partition, v, last[v[:3]])
			}
			last[v[:3]] = v
		}
	}

	for _, o := range reported {
		stored := at[o.value]
		e, _ := errors.AsType[*producer.Error](o.err)
		switch {
		case len(stored) > 1:
			return fmt.Sprintf("%s is stored %d times, and was reported as %+v, %v", o.value, len(stored), o.ack, o.err)
		case o.err == nil && len(stored) == 0:
			return fmt.Sprintf("%s was acknowledged with %+v and is not stored", o.value, o.ack)
		case o.err == nil && o.ack.Offset >= 0 && o.ack.Offset != stored[0]:
			return fmt.Sprintf("%s was acknowledged at %d and is at %d", o.value, o.ack.Offset, stored[0])
		case o.err != nil && e == nil:
			return fmt.Sprintf("%s failed with %v, want a *producer.Error", o.value, o.err)
		case e != nil && e.Outcome == openapi.NotApplied && len(stored) > 0:
			return fmt.Sprintf("%s is stored, but was reported as not applied: %v", o.value, o.err)
		case e != nil && e.Outcome != openapi.NotApplied && e.Outcome != openapi.Unknown:
			return fmt.Sprintf("%s has the outcome %q, want not-applied or unknown", o.value, e.Outcome)
		case e != nil && s.refuse == 0 && !s.shortTimeout:
			return fmt.Sprintf("%s failed without a reason: %v", o.value, o.err)
		}
	}

	return ""
}

// Every record is stored once and in the order of the sends, or reported with the
// right outcome.
func TestStorm(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := drawStorm(rt)
		var wrong string
		var trace []request
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			wrong = s.run(w)
			trace = w.requests
		})
		if wrong != "" {
			for _, x := range trace {
				if x.Op == "append" || x.Op == "probe" {
					rt.Logf("%s %s partition %d pid %d %d:%d try %d -> %d", x.At.Format("05.000"), x.Op, x.Partition,
						x.PID, x.Epoch, x.BaseSeq, x.Try, x.Status)
				}
			}
			rt.Fatal(wrong)
		}
	})
}
