package producer_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/combinetest"
	"github.com/oncelog/oncelog/store/batch"
)

func TestAppendUsesAddedPartitionsAtOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		must[producer.Ack](t)(p.Append(t.Context(), producer.Record{Topic: "t"}, "before")) // caches the count
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(16)})

		var callers sync.WaitGroup
		for i, key := range numberedValues(60) {
			record, want := producer.Record{Topic: "t"}, batch.KeyPartition([]byte(key), 16)
			switch i % 3 {
			case 1:
				record.Key = []byte("customer " + key)
				want = batch.KeyPartition(record.Key, 16)
			case 2:
				record.Key, record.Partition, want = []byte(key), new(1), 1
			}

			callers.Go(func() {
				if ack, err := p.Append(t.Context(), record, key); err != nil || ack.Partition != want || ack.Duplicate {
					t.Errorf("append %d got %+v and %v, want a new record in partition %d", i, ack, err, want)
				}
			})
		}
		callers.Wait()

		if w.count("combined") < 2 {
			t.Error("want shared requests for both the routed appends and those that name their partition")
		}
	})
}

func TestServerRoutesOnlyAppendsWithTheStandardHash(t *testing.T) {
	for name, options := range map[string][]producer.Option{
		"a partitioner": {producer.WithPartitioner(func(producer.Record, int) int { return -1 })},
		"an import":     {producer.WithName("importer"), producer.WithResume()},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				check := roundTrip(func(r *http.Request) (*http.Response, error) {
					if strings.Contains(r.Header.Get("Prefer"), "by-key") {
						t.Errorf("%s asks the server to choose the partition", r.URL.Path)
					}
					return w.RoundTrip(r)
				})
				p := w.producer(append(options, producer.WithTransport(combinetest.Transport{RoundTripper: check}))...)
				defer closeProducer(t, p)

				must[producer.Ack](t)(p.Append(t.Context(), producer.Record{Topic: "t", Key: []byte("anna")}, "order-17"))
			})
		})
	}
}
