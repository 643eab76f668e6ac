package producer_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// writesThatTheClientRoutes are those whose partitions a gateway does not choose again.
var writesThatTheClientRoutes = map[string]writeFunc{"Send": writeBySend, "Transact": writeByTransact}

// gatewayProducer returns a producer that takes the server for a gateway, and has written one record with a key.
func (w *world) gatewayProducer(write writeFunc, opts ...producer.Option) *producer.Producer {
	w.t.Helper()
	p := w.producer(append(opts, producer.WithTransport(&gatewayImitator{RoundTripper: w.network}))...)
	w.t.Cleanup(func() {
		closeProducer(w.t, p)
		time.Sleep(time.Minute) // for the requests that the network has delayed
	})
	noError(w.t, write(w.t.Context(), p, keyedRecord(0, 3)))
	return p
}

// growAsGateway gives the topic "t" six partitions, and then waits for the clients.
func (w *world) growAsGateway() {
	w.t.Helper()
	must[store.Topic](w.t)(w.store.UpdateTopic(w.t.Context(), "t", func(t store.Topic) (store.Topic, error) {
		t.Partitions = 6
		return t, nil
	}))
	time.Sleep(time.Second + time.Millisecond)
}

func (w *world) disturbLookups(f fault) {
	w.setFaults(func(r request) fault {
		if r.Op == "topic" {
			return f
		}
		return fault{}
	})
}

// timeWrites writes a record for partition 5 of 6 every 100 ms. It returns how much longer than the network's greatest
// latency the writes have taken in all.
func timeWrites(t *testing.T, p *producer.Producer, write writeFunc, n int) (total time.Duration) {
	t.Helper()
	const maxLatency = 64 * time.Millisecond
	for range n {
		began := time.Now()
		noError(t, write(t.Context(), p, keyedRecord(5, 6)))
		total += max(0, time.Since(began)-maxLatency)
		time.Sleep(100 * time.Millisecond)
	}
	return total
}

func TestFirstRecordAfterAGatewaysGrowthUsesTheNewCount(t *testing.T) {
	t.Parallel()
	for _, opts := range [][]producer.Option{nil, {producer.WithName("shop")}} {
		forEachWrite(t, writesThatTheClientRoutes, func(t *testing.T, w *world, write writeFunc) {
			p := w.gatewayProducer(write, opts...)

			w.growAsGateway()
			noError(t, write(t.Context(), p, keyedRecord(5, 6)))

			w.wantLog(5, "v")
		})
	}
}

func TestAppendWithAPartitionerFollowsAGatewaysGrowth(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		last := producer.WithPartitioner(func(_ producer.Record, partitions int) int { return partitions - 1 })
		p := w.gatewayProducer(writeBySend, last)

		w.growAsGateway()
		noError(t, writeByAppend(t.Context(), p, keyedRecord(0, 6)))

		w.wantLog(5, "v")
	})
}

func TestCountOfAnAutoCreatedTopicExpiresOnAGateway(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		noError(t, w.store.DeleteTopic(t.Context(), "t"))
		w.restartWith(server.Options{AutoCreateTopics: 3})
		p := w.gatewayProducer(writeBySend)

		w.growAsGateway()
		noError(t, writeBySend(t.Context(), p, keyedRecord(5, 6)))

		w.wantLog(5, "v")
		if got := w.count("append"); got != 2 {
			t.Errorf("got %d appends, want 2, because a gateway would not refuse one with the old count", got)
		}
	})
}

func TestResumedInputKeepsItsCountOnAGateway(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.gatewayProducer(writeBySend, producer.WithName("import"), producer.WithResume())

		w.growAsGateway()
		noError(t, writeBySend(t.Context(), p, keyedRecord(5, 6)))

		w.wantLog(2, "v")
	})
}

func TestBusyTopicNeverWaitsForItsCount(t *testing.T) {
	t.Parallel()
	forEachWrite(t, writesThatTheClientRoutes, func(t *testing.T, w *world, write writeFunc) {
		p := w.gatewayProducer(write)
		w.disturbLookups(fault{delay: 200 * time.Millisecond})
		began := time.Now()

		if waited := timeWrites(t, p, write, 100); waited > 0 {
			t.Errorf("the writes have waited for %v", waited)
		}
		if got, seconds := w.count("topic"), int(time.Since(began).Seconds()); got < seconds || got > 2*seconds+2 {
			t.Errorf("got %d lookups in %d seconds, want one or two a second", got, seconds)
		}
	})
}

func TestOnlyRecordsThatDependOnAGatewaysCountRenewIt(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		viaGateway, direct := w.gatewayProducer(writeBySend), w.producer()
		defer closeProducer(t, direct)
		timeWrites(t, direct, writeBySend, 100)

		noError(t, writeBySend(t.Context(), viaGateway, rec("pinned")))
		noError(t, writeBySend(t.Context(), viaGateway, producer.Record{Topic: "t", Value: []byte("no key")}))
		noError(t, writeByAppend(t.Context(), viaGateway, keyedRecord(0, 3)))

		if got := w.count("topic"); got != 2 {
			t.Errorf("got %d lookups, want only the first of each producer", got)
		}
	})
}

func TestOldCountIsUsedUntilALookupSucceeds(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]fault{
		"unavailable": {status: http.StatusServiceUnavailable, delay: 900 * time.Millisecond},
		"forbidden":   {status: http.StatusForbidden},
		"slow":        {status: http.StatusGatewayTimeout, delay: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			forEachWrite(t, writesThatTheClientRoutes, func(t *testing.T, w *world, write writeFunc) {
				p := w.gatewayProducer(write)
				w.disturbLookups(trouble)
				w.growAsGateway()

				if waited := timeWrites(t, p, write, 200); waited > time.Second {
					t.Errorf("the writes have waited for %v, want at most a second", waited)
				}
				w.wantLog(5)

				w.disturbLookups(fault{})
				timeWrites(t, p, write, 60)
				if len(w.log(5)) == 0 {
					t.Error("the old count is still in use")
				}
			})
		})
	}
}

func TestSlowLinkDelaysOnlyTheFirstRecord(t *testing.T) {
	t.Parallel()
	forEachWrite(t, writesThatTheClientRoutes, func(t *testing.T, w *world, write writeFunc) {
		p := w.gatewayProducer(write)
		w.disturbLookups(fault{delay: 1500 * time.Millisecond})
		w.growAsGateway()

		timeWrites(t, p, write, 10)

		if waited := timeWrites(t, p, write, 100); waited > 0 {
			t.Errorf("the later writes have waited for %v", waited)
		}
	})
}

func TestRenewalFindsAGatewaysTopicDeleted(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.gatewayProducer(writeBySend)
		noError(t, w.store.DeleteTopic(t.Context(), "t"))
		time.Sleep(2 * time.Second)

		wantFailure(t, p.Send(t.Context(), keyedRecord(0, 3)), producer.CodeUnknownTopic, openapi.NotApplied)
	})
}

// Partition 0 is stalled with a backlog, while the other records wait for a lookup, or overtake it in the buffer.
func TestRecordsThatWaitForACountKeepTheirOrder(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.gatewayProducer(writeBySend, producer.WithBatchBytes(100))
		recoversAt := time.Now().Add(20 * time.Second)
		w.setFaults(func(r request) fault {
			if r.Op == "topic" {
				return fault{delay: 1200 * time.Millisecond}
			}
			if r.Op == "combined" || r.Partition == 0 && r.At.Before(recoversAt) {
				return fault{status: http.StatusNotImplemented}
			}
			return fault{}
		})

		want := [][]string{{"v"}, nil, nil}
		for i := range 120 {
			if i%30 == 0 {
				time.Sleep(3 * time.Second)
			}
			r := producer.Record{Topic: "t", Key: []byte(strconv.Itoa(i % 7)), Value: fmt.Append(nil, "r", i)}
			partition := batch.KeyPartition(r.Key, 3)
			if i%4 == 3 {
				r.Partition = &partition
			}
			want[partition] = append(want[partition], string(r.Value))
			p.Send(t.Context(), r)
			time.Sleep(50 * time.Millisecond)
		}

		time.Sleep(time.Second)
		if !slices.Equal(w.log(1), want[1]) {
			t.Errorf("partition 1 has %q while partition 0 is stalled, want %q", w.log(1), want[1])
		}
		noError(t, p.Flush(t.Context()))
		for partition, values := range want {
			w.wantLog(partition, values...)
		}
	})
}
