package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

func TestLargeResultsAreSplitBeforehand(t *testing.T) {
	const records, proxyLimit = 100, 1 << 20
	for name, c := range map[string]struct {
		inputs, outputs, maxAttempts int
		maxBatchBytes                int64
		mayRepeat                    bool
	}{
		"for the proxy":      {inputs: records, outputs: 16, maxBatchBytes: 1 << 20},
		"between partitions": {inputs: records, outputs: 1, maxBatchBytes: 100_000},
		"between calls":      {inputs: 1, outputs: 1, maxAttempts: 2, maxBatchBytes: 100_000},
		"within a call":      {inputs: 1, outputs: 1, maxBatchBytes: 100_000, mayRepeat: true},
	} {
		t.Run(name, func(t *testing.T) {
			withVirtual(t, c.inputs, func(t *testing.T, v *virtualServer) {
				topic := openapi.CreateTopicRequest{Name: "large", Partitions: &c.outputs}
				topic.MaxBatchBytes = &c.maxBatchBytes
				_, err := v.CreateTopic(t.Context(), topic)
				v.must(err)
				for i, key := range keys(records, records) {
					v.send(i%c.inputs, key)
				}

				v.intercept(`"appends"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
					if r.ContentLength > proxyLimit {
						return proxyResponse(http.StatusRequestEntityTooLarge), nil
					}
					return forward(r)
				})
				requests := v.countRequests()

				handled, err := v.transformAll(consumer.Consumer{MaxAttempts: c.maxAttempts}, func(r producer.Stored) producer.Record {
					return producer.Record{Topic: "large", Key: r.Key, Value: fmt.Appendf(nil, "%20000s", r.Key)}
				})
				v.must(err)

				v.wantDistinctRecords("large", records)
				if refused := requests.refused.Load(); refused > 0 || handled != records && !c.mayRepeat {
					t.Errorf("got %d refusals and %d handled records, want 0 and %d", refused, handled, records)
				}
			})
		})
	}
}

// A transform must also stop in time if the server is unavailable.
func TestStopStoresTheResultsOfFinishedCalls(t *testing.T) {
	for name, serverIsDown := range map[string]bool{"healthy server": false, "server is down": true} {
		t.Run(name, func(t *testing.T) {
			withVirtual(t, manyPartitions, func(t *testing.T, v *virtualServer) {
				var calls atomic.Int64
				v.intercept("", func(r *http.Request, forward sendFunc) (*http.Response, error) {
					if serverIsDown && calls.Load() == 50 {
						<-r.Context().Done()
					}
					if err := r.Context().Err(); err != nil {
						return nil, err
					}
					return forward(r)
				})
				v.burst(manyPartitions)
				w := v.startTransact(consumer.Consumer{}, func(ctx context.Context, _ producer.Stored) error {
					if calls.Add(1) == 50 {
						<-ctx.Done()
					}
					return nil
				})
				time.Sleep(100 * time.Millisecond)

				began := time.Now()
				if err := w.stop(); !errors.Is(err, context.Canceled) || time.Since(began) > 15*time.Second {
					t.Errorf("Transact = %v after %v, want context.Canceled within 15 s", err, time.Since(began))
				}
				if !serverIsDown {
					v.wantDistinctRecords("out", 49) // the 50th call was interrupted
					v.wantAfter(0, manyPartitions-49, 0)
				}
			})
		})
	}
}

func TestStopLosesNoRecordIfTheHandlerReturnsEarly(t *testing.T) {
	const records = 10
	for name, maxAttempts := range map[string]int{"one call for all records": 0, "one call for each": 1} {
		t.Run(name, func(t *testing.T) {
			withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
				v.send(0, keys(records, records)...)
				p, err := producer.New(served.BubbleURL, producer.WithTransport(v))
				v.must(err)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()

				c := consumer.Consumer{Topic: "in", Name: "c", MaxAttempts: maxAttempts}
				err = c.Transact(ctx, p, func(_ context.Context, tx *producer.Tx, page []producer.Stored) error {
					for _, r := range page {
						if r.Offset == records/2 {
							stop()
							return nil
						}
						v.must(tx.Send(producer.Record{Topic: "out", Value: fmt.Appendf(nil, "0/%d", r.Offset)}))
					}
					return nil
				})
				if !errors.Is(err, context.Canceled) {
					t.Errorf("Transact = %v, want context.Canceled", err)
				}
				v.must(p.Close(t.Context()))

				successor := v.startTransact(c, func(context.Context, producer.Stored) error { return nil })
				time.Sleep(time.Second)
				if err := successor.stop(); !errors.Is(err, context.Canceled) {
					t.Errorf("the second Transact = %v, want context.Canceled", err)
				}
				v.wantDistinctRecords("out", records)
			})
		})
	}
}

func TestRefusedResultsRepeatFewCalls(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.createTopic("failed", 1)
		v.send(0, slices.Repeat(append(slices.Repeat([]string{"out"}, 19), "deleted"), 50)...)

		// The results name their partition, so only the server notices that a topic is missing.
		worker := consumer.Consumer{DeadLetterTopic: "failed", MaxAttempts: 1}
		handled, err := v.route(worker, func(key string) (string, int) { return key, 0 })
		v.must(err)

		v.wantDistinctRecords("out", 950)
		if handled > 4000 {
			t.Errorf("the handler got %d records, want at most 4000", handled)
		}
	})
}

func TestFieldThatTheServerLacksMakesNoDeadLetter(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.createTopic("failed", 1)
		v.send(0, "a", "b", "c")
		v.rewriteBodies(`"partitionCount"`, `"newField"`)

		worker := consumer.Consumer{DeadLetterTopic: "failed", MaxAttempts: 1}
		_, err := v.transformAll(worker, func(r producer.Stored) producer.Record {
			return producer.Record{Topic: "out", Key: r.Key}
		})

		if !errors.Is(err, producer.CodeMalformedRequest) {
			t.Errorf("the worker ended with %v, want the server's refusal", err)
		}
		v.wantDistinctRecords("failed", 0)
	})
}
