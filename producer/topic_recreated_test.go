package producer_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// recreateTopic replaces the topic "t", as another program would.
func (w *world) recreateTopic(partitions int) {
	w.t.Helper()
	noError(w.t, w.store.DeleteTopic(w.t.Context(), "t"))
	must[store.Topic](w.t)(w.store.CreateTopic(w.t.Context(), "t", partitions, store.DefaultConfig()))
}

// keyedRecord returns a record whose key belongs to the given partition of a topic with that many partitions.
func keyedRecord(partition, partitions int) producer.Record {
	for i := 0; ; i++ {
		if key := []byte(strconv.Itoa(i)); batch.KeyPartition(key, partitions) == partition {
			return producer.Record{Topic: "t", Key: key, Value: []byte("v")}
		}
	}
}

// wantKeysSpreadOver checks that the producer hashes record keys over the given number of partitions.
func wantKeysSpreadOver(t *testing.T, p *producer.Producer, partitions int) {
	t.Helper()
	for i := range 12 {
		r := producer.Record{Topic: "t", Key: []byte(strconv.Itoa(i))}
		want := batch.KeyPartition(r.Key, partitions)
		if ack, err := p.Send(t.Context(), r).Wait(t.Context()); err != nil || ack.Partition != want {
			t.Fatalf("key %d: got partition %d and %v, want %d of %d", i, ack.Partition, err, want, partitions)
		}
	}
}

// A gatewayImitator removes the creation time from topics' descriptions. If staleCount is set, they also have that
// partition count. If restored is set, they say that the topic comes from a backup.
type gatewayImitator struct {
	http.RoundTripper
	staleCount atomic.Int64
	restored   atomic.Bool
}

func (g *gatewayImitator) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := g.RoundTripper.RoundTrip(r)
	if err != nil || parseRequest(r).Op != "topic" {
		return res, err
	}

	body, err := io.ReadAll(res.Body)
	body = regexp.MustCompile(`,"createdAt":"[^"]*"`).ReplaceAll(body, nil)
	if count := g.staleCount.Load(); count > 0 {
		body = regexp.MustCompile(`"partitions":\d+`).ReplaceAll(body, strconv.AppendInt([]byte(`"partitions":`), count, 10))
	}
	if g.restored.Load() {
		body = bytes.Replace(body, []byte("{"), []byte(`{"restoredAt":"2026-01-02T03:04:05.678Z",`), 1)
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, err
}

func TestWritesOutliveATopicWithMorePartitions(t *testing.T) {
	t.Parallel()
	writes := map[string]func(*testing.T, *producer.Producer, producer.Record) error{
		"Send": func(t *testing.T, p *producer.Producer, r producer.Record) error {
			_, err := p.Send(t.Context(), r).Wait(t.Context())
			return err
		},
		"Append": func(t *testing.T, p *producer.Producer, r producer.Record) error {
			_, err := p.Append(t.Context(), r, "event")
			return err
		},
		"Transact": func(t *testing.T, p *producer.Producer, r producer.Record) error {
			return p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(r) })
		},
	}

	for name, write := range writes {
		for _, isGateway := range []bool{false, true} {
			inWorld(t, func(t *testing.T, w *world) {
				if isGateway {
					w.options = append(w.options, producer.WithTransport(&gatewayImitator{RoundTripper: w.network}))
				}
				p, r := w.producer(), keyedRecord(2, 3)
				defer closeProducer(t, p)
				noError(t, write(t, p, r))

				w.recreateTopic(2)
				if err := write(t, p, r); !errors.Is(err, producer.CodeUnknownPartition) {
					t.Errorf("the first %s, gateway %t: got %v, want unknown-partition", name, isGateway, err)
				}
				if err := write(t, p, r); err != nil {
					t.Errorf("the second %s, gateway %t: got %v, want no error", name, isGateway, err)
				}
				wantKeysSpreadOver(t, p, 2)
			})
		}
	}
}

func TestWriteToADeletedTopicDropsItsCount(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		noError(t, w.store.DeleteTopic(t.Context(), "t"))
		wantFailure(t, p.Send(t.Context(), keyedRecord(0, 3)), producer.CodeUnknownTopic, openapi.NotApplied)
		must[store.Topic](t)(w.store.CreateTopic(t.Context(), "t", 5, store.DefaultConfig()))
		wantKeysSpreadOver(t, p, 5)
	})
}

// refreshMetadata makes a producer whose metadata lasts a second fetch it again. Its record is for partition 0.
func refreshMetadata(t *testing.T, p *producer.Producer) {
	t.Helper()
	time.Sleep(2 * time.Second)
	must[producer.Ack](t)(p.Send(t.Context(), keyedRecord(0, 6)).Wait(t.Context()))
	time.Sleep(100 * time.Millisecond)
}

func TestRefreshBelievesTheLowerCountOfANewTopic(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithMetadataAge(time.Second))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		w.recreateTopic(2)
		refreshMetadata(t, p)
		wantKeysSpreadOver(t, p, 2)
	})
}

func TestStaleResponseDoesNotLowerTheCount(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		gateway := &gatewayImitator{RoundTripper: w.network}
		p := w.producer(producer.WithTransport(gateway), producer.WithMetadataAge(time.Second))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		time.Sleep(time.Hour)
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(6)})
		refreshMetadata(t, p)
		gateway.staleCount.Store(3)
		refreshMetadata(t, p)
		wantKeysSpreadOver(t, p, 6)

		time.Sleep(time.Hour)
		refreshMetadata(t, p)
		wantKeysSpreadOver(t, p, 6)

		// A backup may be from before the topic grew.
		gateway.restored.Store(true)
		refreshMetadata(t, p)
		wantKeysSpreadOver(t, p, 3)
	})
}

func TestStaleRefusalDoesNotMoveKeys(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		gateway := &gatewayImitator{RoundTripper: w.network}
		p := w.producer(producer.WithTransport(gateway))
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		gateway.staleCount.Store(2)
		for range 2 {
			w.setFaults(faultsInOrder(fault{code: producer.CodeUnknownPartition}))
			wantFailure(t, p.Send(t.Context(), keyedRecord(2, 3)), producer.CodeUnknownPartition, openapi.NotApplied)
			wantKeysSpreadOver(t, p, 3)
			time.Sleep(time.Hour)
		}
	})
}

func TestWrongPartitionNumberKeepsTheMetadata(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		wantKeysSpreadOver(t, p, 3)

		wantFailure(t, p.Send(t.Context(), recTo(3, "v")), producer.CodeUnknownPartition, openapi.NotApplied)
		wantKeysSpreadOver(t, p, 3)
		if got := w.count("topic"); got != 1 {
			t.Errorf("got %d requests for the metadata, want 1", got)
		}
	})
}
