package producer_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// transactWithKey stores records with a producer of their own, as another process would.
func (w *world) transactWithKey(key string, records []producer.Record, opts ...producer.Option) error {
	p := w.producer(opts...)
	defer closeProducer(w.t, p)

	return p.TransactWithKey(w.t.Context(), key, func(tx *producer.Tx) (err error) {
		for _, r := range records {
			err = errors.Join(err, tx.Send(r))
		}
		return err
	})
}

func (w *world) mustTransactWithKey(key string, records []producer.Record, opts ...producer.Option) {
	w.t.Helper()
	if err := w.transactWithKey(key, records, opts...); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantTotal(want int) {
	w.t.Helper()
	if got := len(slices.Concat(w.log(0), w.log(1), w.log(2))); got != want {
		w.t.Errorf("the topic has %d records, want %d", got, want)
	}
}

func TestRepeatedTransactionIsStoredOnce(t *testing.T) {
	turn := 0
	roundRobin := func(_ producer.Record, partitions int) int { turn++; return turn % partitions }

	for name, opts := range map[string][]producer.Option{
		"default":     nil,
		"round robin": {producer.WithPartitioner(roundRobin)},
		"name":        {producer.WithName("shop")},
		"resume":      {producer.WithName("shop"), producer.WithResume()},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				order := append(keyedInput(5), keylessInput(5)...)
				for range 10 {
					w.mustTransactWithKey("order-17", order, opts...)
				}
				must[openapi.Topic](t)(mustClient(t, w).CloseTopic(t.Context(), "t"))
				w.mustTransactWithKey("order-17", order, opts...)

				w.wantTotal(len(order))
			})
		})
	}
}

func TestTransactionKeyBelongsToItsRecords(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.mustTransactWithKey("order-17", keylessInput(2))

		if err := w.transactWithKey("order-17", keylessInput(3)); !errors.Is(err, producer.CodeKeyReused) {
			t.Errorf("got %v, want %s", err, producer.CodeKeyReused)
		}
		w.wantTotal(2)
	})
}

func TestTransactionTakesAnyTextAsItsKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		keys := []string{strings.Repeat("x", 999), "order 17", " order 17 ", `"order 17"`, "müller", "two\nlines", "\xff"}
		for _, key := range slices.Repeat(keys, 2) {
			w.mustTransactWithKey(key, keylessInput(1))
		}
		w.wantTotal(len(keys))
	})
}

// The other clients choose the same partition, so one of them may make the repeat.
func TestTransactionKeyRoutesRecordsWithoutARecordKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)

		for _, partitions := range []int{3, 24} {
			w.updateTopic(openapi.PutTopicRequest{Partitions: &partitions})
			key := strings.Repeat("x", partitions)
			if err := p.TransactWithKey(t.Context(), key, func(tx *producer.Tx) error {
				return tx.Send(producer.Record{Topic: "t", Value: []byte(key)})
			}); err != nil {
				t.Fatal(err)
			}

			if want := batch.KeyPartition([]byte(key), partitions); !slices.Contains(w.log(want), key) {
				t.Errorf("the record is not in partition %d of %d", want, partitions)
			}
		}
	})
}
