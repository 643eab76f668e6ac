package consumer_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

var (
	validResult     = producer.Record{Topic: "out", Value: []byte("v")}
	oversizedResult = producer.Record{Topic: "out", Value: make([]byte, 2<<20)}
)

// delayResults delays each append to the topic "out".
func (v *virtualServer) delayResults(d time.Duration) {
	serve := v.serve
	v.serve = func(r *http.Request) (*http.Response, error) {
		if strings.HasPrefix(r.URL.Path, "/topics/out/partitions/") {
			time.Sleep(d)
		}
		return serve(r)
	}
}

// wantCommitted checks the position in partition 0.
func (v *virtualServer) wantCommitted(nextOffset int64) {
	v.t.Helper()
	if got := v.position(0).NextOffset; got != nextOffset {
		v.t.Errorf("got the position %d, want %d", got, nextOffset)
	}
}

func TestWorkerWaitsForItsHandlersSends(t *testing.T) {
	for name, send := range map[string]func(context.Context, *producer.Producer){
		"Send": func(ctx context.Context, p *producer.Producer) { p.Send(ctx, validResult) },
		"SendFunc": func(ctx context.Context, p *producer.Producer) {
			p.SendFunc(ctx, validResult, func(producer.Ack, error) {})
		},
		"a derived context": func(ctx context.Context, p *producer.Producer) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			p.Send(ctx, validResult)
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachWorkerKind(t, 1, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
				v.delayResults(5 * time.Second)
				v.send(0, "a")
				p := v.newProducer()

				w := start(func(ctx context.Context, _ producer.Stored) error {
					send(ctx, p)
					return nil
				})

				time.Sleep(4 * time.Second)
				v.wantCommitted(0)
				time.Sleep(4 * time.Second)
				v.wantCommitted(1)
				if err := w.stop(); !errors.Is(err, context.Canceled) {
					t.Errorf("the worker has ended with %v, want context.Canceled", err)
				}
			})
		})
	}
}

func TestUncheckedFailureOfASendIsTheHandlers(t *testing.T) {
	for code, result := range map[producer.Code]producer.Record{
		producer.CodeTooLarge: oversizedResult, producer.CodeUnknownTopic: {Topic: "misspelt"},
	} {
		t.Run(string(code), func(t *testing.T) {
			forEachWorkerKind(t, 1, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
				v.send(0, "a")
				p := v.newProducer()

				w := start(func(ctx context.Context, _ producer.Stored) error {
					_, _ = p.Send(ctx, result).Wait(ctx)
					p.Send(ctx, result)
					p.Send(ctx, result)
					return nil
				})

				if err := <-w.ended; !errors.Is(err, code) {
					t.Errorf("the worker has ended with %v, want %s", err, code)
				}
				v.wantCommitted(0)
				v.must(p.Close(t.Context())) // the worker has reported the failures
			})
		})
	}
}

func TestHandlerMayDoWithoutAResult(t *testing.T) {
	for name, send := range map[string]func(context.Context, *producer.Producer){
		"if it has waited": func(ctx context.Context, p *producer.Producer) { _, _ = p.Send(ctx, oversizedResult).Wait(ctx) },
		"with a callback": func(ctx context.Context, p *producer.Producer) {
			p.SendFunc(ctx, oversizedResult, func(producer.Ack, error) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			forEachWorkerKind(t, 1, func(_ *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
				v.send(0, "a")
				v.close()
				p := v.newProducer()

				w := start(func(ctx context.Context, _ producer.Stored) error {
					send(ctx, p)
					return nil
				})

				v.must(<-w.ended)
				v.wantCommitted(1)
			})
		})
	}
}

func TestWorkerDoesNotWaitForOtherSends(t *testing.T) {
	for name, send := range map[string]func(context.Context, *producer.Producer){
		"with another context": func(_ context.Context, p *producer.Producer) { p.Send(context.Background(), validResult) },
		"after the call": func(ctx context.Context, p *producer.Producer) {
			time.AfterFunc(time.Millisecond, func() { p.Send(context.WithoutCancel(ctx), validResult) })
		},
		"that the handler has given up on": func(ctx context.Context, p *producer.Producer) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, _ = p.Send(ctx, validResult).Wait(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withVirtual(t, 1, func(_ *testing.T, v *virtualServer) {
				v.delayResults(5 * time.Second)
				v.send(0, "a")
				p := v.newProducer()

				w := v.start(consumer.Consumer{}, func(ctx context.Context, _ producer.Stored) error {
					send(ctx, p)
					return nil
				})

				time.Sleep(2 * time.Second)
				v.wantCommitted(1)
				_ = w.stop()
			})
		})
	}
}

func TestStopWaitsBrieflyForTheHandlersSends(t *testing.T) {
	for delay, wantCommitted := range map[time.Duration]int64{7 * time.Second: 1, 10 * time.Second: 0} {
		t.Run(delay.String(), func(t *testing.T) {
			withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
				v.delayResults(delay)
				v.send(0, "a")
				p := v.newProducer()

				c := consumer.Consumer{DeadLetterTopic: "out", MaxAttempts: 1}
				w := v.start(c, func(ctx context.Context, _ producer.Stored) error {
					p.Send(ctx, validResult)
					return nil
				})
				time.Sleep(time.Second)

				if err := w.stop(); !errors.Is(err, context.Canceled) {
					t.Errorf("the worker has ended with %v, want context.Canceled", err)
				}
				v.wantCommitted(wantCommitted)
			})
		})
	}
}

func TestCloseDoesNotReportTheSendsOfAFailedCall(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, "a")
		p := v.newProducer()

		w := v.start(consumer.Consumer{}, func(ctx context.Context, _ producer.Stored) error {
			first := p.Send(ctx, producer.Record{Topic: "misspelt"})
			p.Send(ctx, producer.Record{Topic: "misspelt"})
			_, err := first.Wait(ctx)
			return err
		})

		if err := <-w.ended; !errors.Is(err, producer.CodeUnknownTopic) {
			t.Errorf("the worker has ended with %v, want unknown-topic", err)
		}
		v.must(p.Close(t.Context()))
	})
}

func TestWorkerDoesNotWaitOutTheLingerOfItsHandlersSends(t *testing.T) {
	forEachRetryingWorker(t, 3, func(_ *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.send(0, keys(200, 200)...)
		p := v.newProducer(producer.WithLinger(time.Minute))

		w := start(func(ctx context.Context, _ producer.Stored) error {
			p.Send(ctx, validResult)
			return nil
		})

		time.Sleep(10 * time.Second)
		v.wantCommitted(200)
		_ = w.stop()
	})
}

func TestRefusedSendRepeatsNoOtherCall(t *testing.T) {
	forEachRetryingWorker(t, 2, func(_ *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		_, _, err := v.PutTopic(v.t.Context(), "results", openapi.PutTopicRequest{})
		v.must(err)
		v.send(0, keys(100, 100)...)
		v.close()
		p := v.newProducer()

		w := start(func(ctx context.Context, r producer.Stored) error {
			result := resultFor("results")
			if r.Offset%20 == 3 {
				result.Value = oversizedResult.Value
			}
			p.Send(ctx, result)
			return nil
		})

		v.must(<-w.ended)
		v.wantRecords("results", 95)
		v.wantRecords("failed", 5)
	})
}
