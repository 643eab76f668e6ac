package producer_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/stack"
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

// A gatewayImitator describes topics as a gateway does. If staleCount is set, they have that partition count.
type gatewayImitator struct {
	http.RoundTripper
	staleCount atomic.Int64
}

func (g *gatewayImitator) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := g.RoundTripper.RoundTrip(r)
	if err != nil || parseRequest(r).Op != "topic" && r.URL.Path != "/limits" {
		return res, err
	}

	body, err := io.ReadAll(res.Body)
	body = bytes.Replace(body, []byte(`"maxBodyBytes"`), []byte(`"isGateway":true,"maxBodyBytes"`), 1)
	body = regexp.MustCompile(`,"createdAt":"[^"]*"`).ReplaceAll(body, []byte(`,"isGateway":true`))
	if count := g.staleCount.Load(); count > 0 {
		body = regexp.MustCompile(`"partitions":\d+`).ReplaceAll(body, strconv.AppendInt([]byte(`"partitions":`), count, 10))
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, err
}

// waysToWrite has a function for each way in which a producer stores a record.
var waysToWrite = map[string]func(*testing.T, *producer.Producer, producer.Record) error{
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

// errorWithAStaleCount returns what one of waysToWrite gets if its key's partition is gone.
func errorWithAStaleCount(way string, isGateway bool) error {
	if way == "Append" || !isGateway {
		return nil // the server routes it, or has it routed again
	}
	return producer.CodeUnknownPartition
}

func TestWritesOutliveATopicWithMorePartitions(t *testing.T) {
	t.Parallel()
	for name, write := range waysToWrite {
		for _, isGateway := range []bool{false, true} {
			inWorld(t, func(t *testing.T, w *world) {
				if isGateway {
					w.options = append(w.options, producer.WithTransport(&gatewayImitator{RoundTripper: w.network}))
				}
				p, r := w.producer(), keyedRecord(2, 3)
				defer closeProducer(t, p)
				noError(t, write(t, p, r))

				w.recreateTopic(2)
				if err, want := write(t, p, r), errorWithAStaleCount(name, isGateway); !errors.Is(err, want) {
					t.Errorf("the first %s, gateway %t: got %v, want %v", name, isGateway, err, want)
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

// A backup or a disk snapshot has the same topic ID, but may be from before the topic grew.
func TestWritesOutliveARollbackToFewerPartitions(t *testing.T) {
	t.Parallel()
	for name, write := range waysToWrite {
		inWorld(t, func(t *testing.T, w *world) {
			w.updateTopic(openapi.PutTopicRequest{Partitions: new(6)})
			p, r := w.producer(), keyedRecord(5, 6)
			defer closeProducer(t, p)
			noError(t, write(t, p, r))

			grown := must[openapi.Topic](t)(p.Client().Topic(t.Context(), "t"))
			w.replaceStore()
			w.reportTopicID(grown.ID)
			if err := write(t, p, r); err != nil {
				t.Errorf("%s: got %v, want no error", name, err)
			}
			wantKeysSpreadOver(t, p, 3)
		})
	}
}

// reportTopicID replaces the ID in the descriptions of topics, until the server restarts.
func (w *world) reportTopicID(id string) {
	w.changeResponses(func(res *httptest.ResponseRecorder) {
		res.Body = bytes.NewBuffer(regexp.MustCompile(`"id":"[^"]*"`).ReplaceAll(res.Body.Bytes(), []byte(`"id":"`+id+`"`)))
	})
}

func (w *world) changeResponses(change func(*httptest.ResponseRecorder)) {
	inner := w.handler
	w.serve(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		res := httptest.NewRecorder()
		inner.ServeHTTP(res, r)
		change(res)

		maps.Copy(out.Header(), res.Header())
		out.WriteHeader(res.Code)
		_, _ = out.Write(res.Body.Bytes())
	}))
}

// deleteTopicUnderAProducer returns a producer that has used topic "t" for an hour, until another program has deleted
// it. An append would create a topic with one partition.
func (w *world) deleteTopicUnderAProducer(t *testing.T) *producer.Producer {
	t.Helper()
	w.restartWith(server.Options{AutoCreateTopics: 1})
	p := w.producer()
	t.Cleanup(func() { closeProducer(t, p) })
	wantKeysSpreadOver(t, p, 3)

	time.Sleep(time.Hour)
	noError(t, mustClient(t, w).DeleteTopic(t.Context(), "t"))
	return p
}

// An operator empties a topic by deleting it and creating it again, while programs write to it.
func TestKeysStayInATopicThatReturnsUnchanged(t *testing.T) {
	t.Parallel()
	for name, write := range waysToWrite {
		inWorld(t, func(t *testing.T, w *world) {
			p, newcomer := w.deleteTopicUnderAProducer(t), w.producer()
			defer closeProducer(t, newcomer)

			for _, writer := range []*producer.Producer{p, p, p, newcomer} {
				if err := write(t, writer, keyedRecord(2, 3)); err == nil {
					t.Errorf("%s to the deleted topic has succeeded, want an error", name)
				}
			}

			w.createTopic("t")
			wantKeysSpreadOver(t, p, 3)
			wantKeysSpreadOver(t, newcomer, 3)
		})
	}
}

// The record would wait in its batch until the topic has returned, and then be stored in partition 0.
func TestNoPartitionIsChosenWhileAutoCreationIsPaused(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		w.deleteTopicUnderAProducer(t)
		p := w.producer(producer.WithLinger(time.Second), producer.WithBatchBytes(1000))
		defer closeProducer(t, p)

		future := p.Send(t.Context(), keyedRecord(2, 3))
		w.createTopic("t")
		wantFailure(t, future, producer.CodeUnknownTopic, openapi.NotApplied)
	})
}

// A lateStore returns the results of deletions and lookups some time after it has made them, as Kafka does.
type lateStore struct {
	*memory.Store
	deletionDelay, lookupDelay time.Duration
}

func (s lateStore) DeleteTopic(ctx context.Context, name string) error {
	defer time.Sleep(s.deletionDelay)
	return s.Store.DeleteTopic(ctx, name)
}

func (s lateStore) Topic(ctx context.Context, name string) (store.Topic, error) {
	t, err := s.Store.Topic(ctx, name)
	if err != nil {
		time.Sleep(s.lookupDelay)
	}
	return t, err
}

// The record would wait in its batch until the topic has returned, and then be stored in partition 0.
func TestNoPartitionIsChosenByALookupThatOverlapsTheStartOrEndOfThePause(t *testing.T) {
	t.Parallel()
	for name, late := range map[string]lateStore{
		"deletion": {deletionDelay: 3 * time.Second},
		"creation": {lookupDelay: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				late.Store = w.store
				s := must[*server.Server](t)(server.New(server.Options{AutoCreateTopics: 1}))
				s.Serve(stack.New(late, stack.Options{}))
				w.serve(s)

				var operator sync.WaitGroup
				defer operator.Wait()
				operator.Go(func() {
					c := mustClient(t, w)
					noError(t, c.DeleteTopic(t.Context(), "t"))
					time.Sleep(2 * time.Second)
					must[openapi.Topic](t)(c.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "t", Partitions: new(3)}))
				})

				p := w.producer(producer.WithLinger(10*time.Second), producer.WithBatchBytes(1000))
				defer closeProducer(t, p)
				time.Sleep(time.Second)
				_, err := p.Send(t.Context(), keyedRecord(2, 3)).Wait(t.Context())
				if !errors.Is(err, producer.CodeUnknownTopic) || !strings.Contains(err.Error(), "deleted a moment ago") {
					t.Errorf("got %v, want unknown-topic with the deletion as its cause", err)
				}
			})
		})
	}
}

func TestProducerCreatesADeletedTopicOnceTheServerAllowsIt(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		p := w.deleteTopicUnderAProducer(t)
		for range 2 {
			wantFailure(t, p.Send(t.Context(), keyedRecord(2, 3)), producer.CodeUnknownTopic, openapi.NotApplied)
		}

		time.Sleep(10 * time.Minute)
		wantKeysSpreadOver(t, p, 1)
	})
}

func TestRecordsWithoutKeysLeaveAPartitionThatIsGone(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		w.updateTopic(openapi.PutTopicRequest{Partitions: new(64)})
		p := w.producer(producer.WithMetadataAge(time.Second), producer.WithBatchBytes(1000))
		defer closeProducer(t, p)
		send := func(valueBytes int) (producer.Ack, error) {
			return p.Send(t.Context(), producer.Record{Topic: "t", Value: make([]byte, valueBytes)}).Wait(t.Context())
		}

		// The partition is random, and a full batch makes the producer choose again.
		for must[producer.Ack](t)(send(1)).Partition == 0 {
			must[producer.Ack](t)(send(1000))
		}

		w.recreateTopic(1)
		time.Sleep(2 * time.Second)
		must[producer.Ack](t)(p.Send(t.Context(), keyedRecord(0, 64)).Wait(t.Context())) // refreshes the metadata
		time.Sleep(100 * time.Millisecond)

		if ack, err := send(1); err != nil || ack.Partition != 0 {
			t.Errorf("got partition %d and %v, want the only partition", ack.Partition, err)
		}
	})
}
