package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

func TestTrimInAWaitingRunSparesTheNextRecord(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.refuseBody("k0-0", http.StatusRequestTimeout)
		w.appendKeyed(0, keyedTexts(5, 1)...)
		w.putPush(concurrentPush)
		w.advance(100 * time.Millisecond)
		w.trim("t", 3)
		w.advance(5 * time.Second)
		w.wantSent("k0-0 k0-3 k0-4")
	})
}

func TestNewFilterAppliesToRecordsThatWereOnlyRead(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.acceptAfter(time.Second)
		w.appendKeyed(0, "anna-0", "bert-1", "anna-2")
		w.putPush(openapi.PushRequest{Filter: onlyKeys("anna")})
		w.advance(100 * time.Millisecond)
		w.putPush(openapi.PushRequest{})
		w.advance(5 * time.Second)
		w.wantSent("anna-0 bert-1 anna-2")
	})
}

// The last attempt fails while the committer is busy, so the dead letter can only be stored when the partition's
// pusher stops.
func TestStopStoresTheDeadLettersThatAreDue(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.useSlowCommits()
		w.respondWith(func(out http.ResponseWriter, r *received) {
			if r.body == "bad-1" {
				time.Sleep(250 * time.Millisecond)
				out.WriteHeader(http.StatusBadRequest)
			}
		})

		w.append(0, "good-0", "bad-1")
		w.putPush(oneAttemptPush)
		w.advance(100 * time.Millisecond)
		w.Close()
		w.wantCommitted(2, "")
		if n := w.countRecords("dead", 1); n != 1 {
			t.Errorf("got %d dead letters, want 1", n)
		}
	})
}

// countingEngine counts its reads.
type countingEngine struct {
	*engine
	reads atomic.Int32
}

func (e *countingEngine) Read(ctx context.Context, r store.Read) (store.Records, error) {
	e.reads.Add(1)
	return e.engine.Read(ctx, r)
}

func TestImportsSideBySideNeedFewReads(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		const imports, each = 16, 250
		body := func(offset int) string { return fmt.Sprintf("k%d-%d%1000s", offset/each, offset, "") }
		for first := 0; first < imports*each; first += each {
			var texts []string
			for n := range each {
				texts = append(texts, body(first+n))
			}
			w.appendKeyed(0, texts...)
		}

		e := &countingEngine{engine: w.engine}
		w.Close()
		w.Service = webhook.Start(e, w.options)
		w.acceptAfter(5 * time.Millisecond)
		w.putPush(concurrentPush)
		w.advance(2 * time.Second)
		w.wantKeyOrder()

		for _, r := range w.requests() {
			if !strings.Contains(r.body, "-"+r.Header.Get("Oncelog-Offset")+" ") {
				t.Fatalf("offset %s has the body %.10s, want the body of that offset",
					r.Header.Get("Oncelog-Offset"), r.body)
			}
		}

		if sent, reads := w.countRequests("k"), int(e.reads.Load()); sent != imports*each || reads > sent/10 {
			t.Errorf("got %d requests after %d reads, want %d after at most a tenth as many", sent, reads, imports*each)
		}
	})
}

// The target accepts one request every 50 ms. The push must get near that rate, and advise it.
func TestAdvisedRateIsNearThatOfALimiter(t *testing.T) {
	t.Parallel()
	for status, least := range map[int]int{http.StatusTooManyRequests: 14, http.StatusServiceUnavailable: 7} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				var next time.Time
				accepted := 0
				w.respondWith(func(out http.ResponseWriter, r *received) {
					time.Sleep(time.Millisecond)
					w.mu.Lock()
					defer w.mu.Unlock()
					if r.at.Before(next) {
						out.WriteHeader(status)
					} else {
						next = r.at.Add(50 * time.Millisecond)
						accepted++
					}
				})

				w.appendKeyed(0, keyedTexts(3000, 300)...)
				w.putPush(concurrentPush)
				w.advance(30 * time.Second)
				f := w.wantFindings("push-blocked")[0]
				w.Close()
				_, flag, _ := strings.Cut(f.Advice, "t c --rate ")
				var advised int
				_, _ = fmt.Sscanf(flag, "%d,", &advised)
				t.Logf("%d records accepted in 30 s, and %d a second advised", accepted, advised)
				if accepted < 30*least {
					t.Errorf("the target accepted %d records in 30 s, want at least %d", accepted, 30*least)
				}
				if advised < least || advised > 20 {
					t.Errorf("the advised rate is %d, want from %d to 20: %+v", advised, least, f)
				}
			})
		})
	}
}
