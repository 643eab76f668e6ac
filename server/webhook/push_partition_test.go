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
	inWorld(t, 1, func(w *world) {
		w.refuses("k0-0", http.StatusRequestTimeout)
		w.appendKeyed(0, customers(5, 1)...)
		w.push(sixteen)
		w.after(100 * time.Millisecond)
		w.trim("t", 3)
		w.after(5 * time.Second)
		w.sent("k0-0 k0-3 k0-4")
	})
}

func TestNewFilterAppliesToRecordsThatWereOnlyRead(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refusesKeys(time.Second, 0)
		w.appendKeyed(0, "anna-0", "bert-1", "anna-2")
		w.push(openapi.PushRequest{Filter: onlyKeys("anna")})
		w.after(100 * time.Millisecond)
		w.push(openapi.PushRequest{})
		w.after(5 * time.Second)
		w.sent("anna-0 bert-1 anna-2")
	})
}

// The last attempt fails while the committer is busy, so only the end of the lane can store the letter.
func TestStopStoresTheLettersThatAreDue(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.atADistance()
		w.answers(func(out http.ResponseWriter, r *received) {
			if r.body == "bad-1" {
				time.Sleep(250 * time.Millisecond)
				out.WriteHeader(http.StatusBadRequest)
			}
		})

		w.append(0, "good-0", "bad-1")
		w.push(oneAttempt)
		w.after(100 * time.Millisecond)
		w.Close()
		w.committed(2, "")
		if n := w.stored("dead", 1); n != 1 {
			t.Errorf("%d letters", n)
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
	inWorld(t, 1, func(w *world) {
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
		w.refusesKeys(5*time.Millisecond, 0)
		w.push(sixteen)
		w.after(2 * time.Second)
		w.inKeyOrder()

		for _, r := range w.requests() {
			if !strings.Contains(r.body, "-"+r.Header.Get("Oncelog-Offset")+" ") {
				t.Fatalf("offset %s has the body %.10s", r.Header.Get("Oncelog-Offset"), r.body)
			}
		}

		if sent, reads := w.times("k"), int(e.reads.Load()); sent != imports*each || reads > sent/10 {
			t.Errorf("%d reads for %d requests", reads, sent)
		}
	})
}

func TestAdvisedRateIsNearThatOfALimiter(t *testing.T) {
	t.Parallel()
	for status, least := range map[int]int{http.StatusTooManyRequests: 14, http.StatusServiceUnavailable: 7} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				var next time.Time
				accepted := 0
				w.answers(func(out http.ResponseWriter, r *received) {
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

				w.appendKeyed(0, customers(3000, 300)...)
				w.push(sixteen)
				w.after(30 * time.Second)
				f := w.finds("push-blocked")[0]
				w.Close()
				_, flag, _ := strings.Cut(f.Advice, "t c --rate ")
				var advised int
				_, _ = fmt.Sscanf(flag, "%d,", &advised)
				t.Logf("%d records accepted in 30 s, and %d a second advised", accepted, advised)
				if accepted < 30*least || advised < least || advised > 20 {
					t.Errorf("both should be from %d to 20 a second: %+v", least, f)
				}
			})
		})
	}
}
