package consumer_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

var errRefused = errors.New("connection refused")

// addImpatientProxy responds with 504 if the server is silent for two seconds. While down is set, all requests fail.
func (v *virtualServer) addImpatientProxy() (down *atomic.Bool) {
	down, serve := new(atomic.Bool), v.serve
	v.serve = func(r *http.Request) (*http.Response, error) {
		if down.Load() {
			return nil, errRefused
		}
		ctx, cancel := context.WithCancel(r.Context())
		timeout := time.AfterFunc(2*time.Second, cancel)
		response, err := serve(r.WithContext(ctx))
		if !timeout.Stop() {
			return proxyResponse(http.StatusGatewayTimeout), nil
		}
		return response, err
	}

	return down
}

func TestWorkersLogEachOutageOnce(t *testing.T) {
	// With a slow handler, the outage begins during a call, and its commit or transaction fails.
	for name, handlerTakes := range map[string]time.Duration{"idle": 0, "busy": time.Second} {
		t.Run(name, func(t *testing.T) {
			forEachWorkerKind(t, 1, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
				log, down := logtest.Capture(t), v.addImpatientProxy()
				w := start(sleepingHandler(handlerTakes))
				for range 2 {
					v.send(0, "a")
					time.Sleep(500 * time.Millisecond)
					down.Store(true)
					time.Sleep(time.Minute)
					log.Want(errRefused.Error())
					down.Store(false)
					time.Sleep(1500 * time.Millisecond)
					log.Want("succeed again")
					time.Sleep(time.Minute)
				}

				_ = w.stop()
				log.Want()
			})
		})
	}
}

// A worker with a backlog sends no lease request, so only its transaction can notice the outage.
func TestStalledTransactionIsLogged(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		log, down := logtest.Capture(t), v.addImpatientProxy()
		v.send(0, keys(10, 1)...)
		v.close()

		w := v.startTransact(consumer.Consumer{MaxRecords: 1}, func(_ context.Context, r producer.Stored) error {
			down.Store(r.Offset == 0)
			return nil
		})
		time.Sleep(10 * time.Second)
		log.Want("/transactions")
		down.Store(false)
		v.must(<-w.ended)
		log.Want("succeed again")
	})
}

func TestWorkersLogNeitherRestartsNorIdleLongPolls(t *testing.T) {
	forEachWorkerKind(t, 2, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		log, down := logtest.Capture(t), v.addImpatientProxy()
		w := start(sleepingHandler(0))
		for range 5 {
			v.send(0, "a")
			down.Store(true)
			time.Sleep(2 * time.Second)
			down.Store(false)
			time.Sleep(20 * time.Second)
		}

		_ = w.stop()
		if got := v.position(0).NextOffset; got != 5 {
			t.Errorf("the position is %d, want 5", got)
		}
		log.Want()
	})
}

func TestWaitingForATopicIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		options := server.Options{StreamPrefixes: []openapi.StreamPrefix{{Prefix: "chat."}}}
		v := &virtualServer{t: t, serve: served.InBubble(t, memory.Open(memory.Options{}), options).RoundTrip}
		v.addImpatientProxy()
		log := logtest.Capture(t)
		client, err := producer.NewClient(served.BubbleURL, producer.WithTransport(v))
		v.must(err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		c := consumer.Consumer{Topic: "chat.1", Name: "c"}
		if err := c.Run(ctx, client, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want %v", err, context.DeadlineExceeded)
		}
		log.Want()
	})
}

func TestRunEndsWithTheLastFailure(t *testing.T) {
	for name, c := range map[string]consumer.Consumer{
		"several workers":     {Workers: 3},
		"a member name":       {Member: "m"},
		"a dead-letter topic": {DeadLetterTopic: "out"},
		"its own policy":      {Retry: producer.Retry},
	} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			log := logtest.Capture(t)
			v.addImpatientProxy().Store(true)
			w := v.start(c, sleepingHandler(0))
			time.Sleep(time.Minute)
			if err := w.stop(); !errors.Is(err, context.Canceled) || !errors.Is(err, errRefused) {
				t.Errorf("%s: Run = %v, want an error that wraps both the cancellation and the refused connection",
					name, err)
			}
			if c.Retry != nil {
				log.Want()
			} else {
				log.Want("topic=in consumer=c error=")
			}
		})
	}
}

// Callers treat context.Canceled as a clean shutdown, so a lost commit must not match it.
func TestCommitLostInAnOutageNamesTheCause(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		down := v.addImpatientProxy()
		v.send(0, "a")

		w := v.start(consumer.Consumer{}, func(context.Context, producer.Stored) error {
			down.Store(true)
			return nil
		})
		time.Sleep(time.Second)

		err := w.stop()
		if !errors.Is(err, errRefused) || errors.Is(err, context.Canceled) {
			t.Fatalf("Run = %v, want an error that wraps the refused connection and not the cancellation", err)
		}
		if !strings.Contains(err.Error(), "may come again") {
			t.Errorf("Run = %v, want an error that says that records may come again", err)
		}
	})
}

func TestTrimmedRecordsAreLoggedByDefault(t *testing.T) {
	forEachWorkerKind(t, 1, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		log := logtest.Capture(t)
		v.send(0, keys(5, 5)...)
		v.must(v.seek(t.Context(), 0, 1))
		_, err := v.Trim(t.Context(), "in", 0, 4)
		v.must(err)
		v.close()

		v.must(<-start(sleepingHandler(0)).ended)
		log.Want(`level=WARN msg="oncelog: retention has deleted records before they were handled" ` +
			`topic=in consumer=c partition=0 records=3`)
	})
}
