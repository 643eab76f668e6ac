package producer_test

import (
	"bytes"
	"errors"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// numberedRecord returns a record with one of 20 keys, whose value is its number.
func numberedRecord(n int) producer.Record {
	return producer.Record{Topic: "t", Key: []byte(strconv.Itoa(n % 20)), Value: []byte(strconv.Itoa(n))}
}

// wantAckedWhereStored checks that a record is where its acknowledgement says, in the partition of its key.
func (w *world) wantAckedWhereStored(r producer.Record, f producer.Future, partitions int) {
	w.t.Helper()
	ack := must[producer.Ack](w.t)(f.Wait(w.t.Context()))
	if want := batch.KeyPartition(r.Key, partitions); ack.Partition != want {
		w.t.Fatalf("record %s is in partition %d, want %d", r.Value, ack.Partition, want)
	}
	if got := w.log(ack.Partition)[ack.Offset]; got != string(r.Value) {
		w.t.Fatalf("record %s was acknowledged with the offset of record %s", r.Value, got)
	}
}

// wantEachOnceInOrder checks that the partitions hold the given number of numbered records, each in rising order.
func (w *world) wantEachOnceInOrder(partitions, records int) {
	w.t.Helper()
	var all []int
	for partition := range partitions {
		var numbers []int
		for _, value := range w.log(partition) {
			if n, err := strconv.Atoi(value); err == nil {
				numbers = append(numbers, n)
			}
		}
		if !slices.IsSorted(numbers) {
			w.t.Errorf("partition %d holds %v, want the order of the sends", partition, numbers)
		}
		all = append(all, numbers...)
	}

	slices.Sort(all)
	if stored, distinct := len(all), len(slices.Compact(all)); stored != records || distinct != records {
		w.t.Errorf("%d records are stored, of which %d differ, want %d", stored, distinct, records)
	}
}

func TestBufferedRecordsAreRoutedAgainInOrder(t *testing.T) {
	t.Parallel()
	for name, partitions := range map[string]int{"more partitions": 7, "fewer partitions": 2} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.producer(producer.WithBatchBytes(200))
				wantKeysSpreadOver(t, p, 3)
				w.recreateTopic(partitions)

				var futures []producer.Future
				for n := range 300 {
					futures = append(futures, p.Send(t.Context(), numberedRecord(n)))
				}
				closeProducer(t, p)

				for n, f := range futures {
					w.wantAckedWhereStored(numberedRecord(n), f, partitions)
				}
				w.wantEachOnceInOrder(partitions, 300)
			})
		})
	}
}

func TestSendsGoOnWhileTheirTopicGrowsRepeatedly(t *testing.T) {
	t.Parallel()
	const senders, records = 4, 2000
	w := newWorld(t)
	p := w.producer(producer.WithBatchBytes(300), producer.WithMetadataAge(time.Millisecond))

	var acks atomic.Int64
	var all sync.WaitGroup
	for sender := range senders {
		all.Go(func() {
			for n := sender; n < records; n += senders { // each key belongs to one sender
				p.SendFunc(t.Context(), numberedRecord(n), func(_ producer.Ack, err error) {
					noError(t, err)
					acks.Add(1)
				})
				if sender == 0 && n%200 == 0 {
					w.updateTopic(openapi.PutTopicRequest{Partitions: new(4 + n/200)})
				}
			}
		})
	}
	all.Wait()
	closeProducer(t, p)

	stored := 0
	for partition := range 3 + records/200 {
		latestOfKey := map[int]int{}
		for _, value := range w.log(partition) {
			n := must[int](t)(strconv.Atoi(value))
			if latest, ok := latestOfKey[n%20]; ok && latest >= n {
				t.Errorf("partition %d has record %d behind record %d", partition, n, latest)
			}
			latestOfKey[n%20] = n
			stored++
		}
	}
	if stored != records || acks.Load() != records {
		t.Errorf("%d records are stored, and %d acknowledged, want %d", stored, acks.Load(), records)
	}
}

func TestRecordThatNamesItsPartitionStaysThere(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithBatchBytes(1000), producer.WithLinger(time.Second))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})

		// All of them share the batches of the old partitions.
		var pinned []producer.Future
		for n := range 20 {
			p.Send(t.Context(), numberedRecord(n))
			r := numberedRecord(n)
			r.Partition = new(1)
			pinned = append(pinned, p.Send(t.Context(), r))
		}

		for _, f := range pinned {
			if ack := must[producer.Ack](t)(f.Wait(t.Context())); ack.Partition != 1 {
				t.Errorf("a record for partition 1 is in partition %d", ack.Partition)
			}
		}
	})
}

func TestEveryWayOfRoutingFollowsANewCount(t *testing.T) {
	t.Parallel()
	lastPartition := producer.WithPartitioner(func(r producer.Record, partitions int) int {
		if string(r.Value) != "v" || len(r.Headers) != 1 || r.Timestamp.Unix() != 1e9 {
			return -2
		}
		return partitions - 1
	})
	record := keyedRecord(6, 7)
	record.Headers, record.Timestamp = []producer.Header{{Name: "h", Value: "1"}}, time.Unix(1e9, 0)

	for name, options := range map[string][]producer.Option{
		"hash":          nil,
		"partitioner":   {lastPartition},
		"at least once": {producer.WithDelivery(producer.AtLeastOnce)},
		"at most once":  {producer.WithDelivery(producer.AtMostOnce)},
	} {
		for _, way := range []string{"Send", "Transact"} {
			t.Run(name+" "+way, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					p := w.producer(options...)
					defer closeProducer(t, p)
					noError(t, waysToWrite[way](t, p, record))

					w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})
					noError(t, waysToWrite[way](t, p, record))

					w.wantLog(6, "v")
				})
			})
		}
	}
}

func TestRecordFailsIfThePartitionerHasNoPartitionForItAnyMore(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithPartitioner(func(producer.Record, int) int { return 2 }))
		defer closeProducer(t, p)
		noError(t, waysToWrite["Send"](t, p, numberedRecord(0)))

		w.recreateTopic(2)

		wantFailure(t, p.Send(t.Context(), numberedRecord(1)), producer.CodeInvalidArgument, openapi.NotApplied)
	})
}

// A cache on the way may keep returning the count that the server refuses.
func TestRefusalOfAConfirmedCountIsFinal(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"Send", "Transact"} {
		inWorld(t, func(t *testing.T, w *world) {
			p := w.producer()
			defer closeProducer(t, p)
			wantKeysSpreadOver(t, p, 3)

			w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})
			w.changeResponses(func(res *httptest.ResponseRecorder) {
				res.Body = bytes.NewBufferString(strings.Replace(res.Body.String(), `"partitions":7`, `"partitions":3`, 1))
			})

			before := w.count("topic")
			err := waysToWrite[way](t, p, numberedRecord(0))
			if lookups := w.count("topic") - before; !errors.Is(err, producer.CodeOffsetMismatch) || lookups != 1 {
				t.Errorf("%s: got %v after %d lookups, want offset-mismatch after 1", way, err, lookups)
			}
		})
	}
}

func TestNamedProducerKeepsItsCount(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithName("importer"))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})

		wantKeysSpreadOver(t, p, 3)
	})
}

func TestSendsToAMissingTopicShareLookups(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]producer.Option{"unnamed": nil, "named": {producer.WithName("importer")}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.producer(append(options, producer.WithBatchBytes(1000))...)
				defer closeProducer(t, p)
				noError(t, w.store.DeleteTopic(t.Context(), "t"))

				var futures []producer.Future
				for n := range 1000 {
					futures = append(futures, p.Send(t.Context(), numberedRecord(n)))
					time.Sleep(time.Millisecond)
				}
				for _, f := range futures {
					wantFailure(t, f, producer.CodeUnknownTopic, openapi.NotApplied)
				}
				if got := w.count("topic"); got > 15 {
					t.Errorf("a second of sends has made %d lookups, want about 10", got)
				}

				w.createTopic("t")
				futures = nil
				for n := range 100 {
					futures = append(futures, p.Send(t.Context(), numberedRecord(n)))
				}
				for n, f := range futures {
					w.wantAckedWhereStored(numberedRecord(n), f, 3)
				}
				w.wantEachOnceInOrder(3, 100)
			})
		})
	}
}

func TestWaitingForARecordOfAMissingTopicEndsThePause(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		noError(t, w.store.DeleteTopic(t.Context(), "t"))

		began := time.Now()
		for n := range 5 {
			wantFailure(t, p.Send(t.Context(), numberedRecord(n)), producer.CodeUnknownTopic, openapi.NotApplied)
		}

		if took := time.Since(began); took >= 100*time.Millisecond {
			t.Errorf("five failures took %v of virtual time, want no pause", took)
		}
	})
}

func TestRecordThatNamesItsPartitionFailsWhileOthersKeepItsMissingTopicPaused(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		noError(t, w.store.DeleteTopic(t.Context(), "t"))

		var failure atomic.Pointer[error]
		for n := range 1000 {
			p.SendFunc(t.Context(), numberedRecord(n), func(producer.Ack, error) {})
			if n == 10 {
				p.SendFunc(t.Context(), rec("pinned"), func(_ producer.Ack, err error) { failure.Store(&err) })
			}
			time.Sleep(time.Millisecond)
		}

		if err := failure.Load(); err == nil || !errors.Is(*err, producer.CodeUnknownTopic) {
			t.Errorf("after a second, the record's result is %v, want unknown-topic", err)
		}
		if got := w.count("topic"); got > 15 {
			t.Errorf("a second of sends has made %d lookups, want about 10", got)
		}
		closeProducer(t, p)
	})
}

// The first part of the batch is refused for its size, and the parts are then refused for their count.
func TestPartsOfASplitBatchAreRoutedAgain(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithBatchBytes(100_000), producer.WithLinger(time.Second))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)
		w.limitBatches(100)
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})

		var futures []producer.Future
		for n := range 300 {
			futures = append(futures, p.Send(t.Context(), numberedRecord(n)))
		}

		for n, f := range futures {
			w.wantAckedWhereStored(numberedRecord(n), f, 7)
		}
	})
}

func TestCloseReportsTheFailureOfAMovedRecord(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		wantKeysSpreadOver(t, p, 3)
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(7)})
		w.setFaults(faultsInOrder(fault{}, fault{code: producer.CodeTopicClosed}))

		p.Send(t.Context(), numberedRecord(0))

		if err := p.Close(t.Context()); !errors.Is(err, producer.CodeTopicClosed) {
			t.Errorf("Close = %v, want the error of the record's second attempt", err)
		}
	})
}

func TestTransactionThatOutgrowsItsLimitIsNotSent(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(200)})

		err := p.Transact(t.Context(), func(tx *producer.Tx) error {
			for partition := range 101 {
				noError(t, tx.Send(keyedRecord(partition, 200)))
			}
			return nil
		})

		if e, ok := errors.AsType[*producer.Error](err); !ok || e.Code != producer.CodeInvalidArgument || e.FromServer {
			t.Errorf("got %v, want the client's own invalid-argument", err)
		}
	})
}
