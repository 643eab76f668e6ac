package webhook_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func TestSixteenPlacesDeliverSeventyASecond(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusInternalServerError, http.StatusNotFound} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.refusesKeys(200*time.Millisecond, status, "k7")
				w.appendKeyed(0, customers(2000, 300)...)
				w.push(sixteenWithLetters)
				w.after(20 * time.Second)
				if healthy := w.times("k") - w.times("k7-"); healthy < 70*20 || healthy > 81*20 {
					w.t.Errorf("%d records in 20 seconds", healthy)
				}
				if letters := w.records("dead"); (len(letters) > 0) != (status != http.StatusOK) {
					w.t.Errorf("%d dead letters", len(letters))
				}
				w.inKeyOrder()
			})
		})
	}
}

func TestBurstPassesAFailingCustomer(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.refusesKeys(200*time.Millisecond, http.StatusInternalServerError, "k7")
		w.appendKeyed(0, customers(5000, 300)...)
		w.push(openapi.PushRequest{Concurrency: new(32), DeadLetterTopic: "dead"})
		w.after(time.Minute)
		if healthy, lag := w.times("k")-w.times("k7-"), w.position(0).Lag; healthy != 5000-17 || lag != 17 ||
			w.times("k7-") != w.times("k7-7") {
			w.t.Errorf("after a minute, %d records are delivered and %d wait", healthy, lag)
		}

		w.after(17 * 11 * time.Minute)
		if letters := w.records("dead"); len(letters) != 17 || w.times("k7-") != 170 {
			w.t.Errorf("%d letters after %d attempts", len(letters), w.times("k7-"))
		}

		w.committed(5000, "")
		w.inKeyOrder()
	})
}

func TestConcurrencyLimitsTheWholePush(t *testing.T) {
	inWorld(t, 12, func(w *world) {
		var underWay, most atomic.Int32
		w.answers(func(http.ResponseWriter, *received) {
			now := underWay.Add(1)
			w.mu.Lock()
			most.Store(max(most.Load(), now))
			w.mu.Unlock()
			time.Sleep(time.Second)
			underWay.Add(-1)
		})

		for partition := range 12 {
			w.append(partition, slices.Repeat([]string{"without a key"}, 100)...)
		}

		for _, concurrency := range []int{3, 3, 20, 64, 2} {
			w.push(openapi.PushRequest{Concurrency: &concurrency})
			if w.after(1500 * time.Millisecond); concurrency == 2 { // the requests from before have ended
				most.Store(0)
			}
			w.after(time.Second)
			shown := 0
			for _, p := range w.shown().Partitions {
				shown += p.UnderWay
			}
			if int(most.Load()) != concurrency || shown != concurrency || w.shown().Concurrency != concurrency {
				w.t.Fatalf("at concurrency %d, %d requests were under way, and the push shows %d",
					concurrency, most.Load(), shown)
			}
		}

		w.must(w.PausePush(w.t.Context(), "t", "c", true))
		w.after(2 * time.Second)
		w.restart()
		if p := w.shown(); p.Concurrency != 2 {
			w.t.Errorf("after a pause and a restart: %+v", p)
		}
	})
}

func TestOtherRefusalsCountOnceAnotherRecordIsAccepted(t *testing.T) {
	t.Parallel()
	for status, counts := range map[int]bool{
		401: true, 404: true, 409: true, 410: true, 302: false, 502: false, 408: false, 429: false, 503: false,
	} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.answers(func(out http.ResponseWriter, r *received) {
					if time.Sleep(time.Millisecond); r.body == "bad-0" {
						out.WriteHeader(status)
					} else {
						time.Sleep(time.Second)
					}
				})

				w.appendKeyed(0, "bad-0", "early-1") // it is accepted after the failure, but has begun before
				w.push(sixteenWithLetters)
				w.after(time.Hour)
				if f := w.finds("push-blocked")[0]; len(w.records("dead")) > 0 || strings.Contains(f.Advice, "dead") {
					w.t.Fatalf("%d letters, and %+v", len(w.records("dead")), f)
				}

				// An attempt while late-2 is in flight would not count yet. The backoff has jitter, so wait for the
				// next attempt, after which none is due for minutes.
				before := w.times("bad") + 1
				for deadline := time.Now().Add(time.Hour); w.times("bad") < before; {
					if time.Now().After(deadline) {
						w.t.Fatal("the failing record is no longer retried")
					}
					w.after(time.Minute)
				}

				w.appendKeyed(0, "late-2")
				w.after(time.Hour)
				if more := w.times("bad") - before; (len(w.records("dead")) == 1) != counts || (more == 3) != counts {
					w.t.Errorf("%d letters after %d more attempts", len(w.records("dead")), more)
				}
			})
		})
	}
}

func TestBrakeSparesABrokenTarget(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusNotFound, http.StatusInternalServerError} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.answers(func(out http.ResponseWriter, _ *received) { out.WriteHeader(status) })
				w.appendKeyed(0, customers(600, 600)...)
				settings := openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead"}
				w.push(settings)
				w.after(5 * time.Second)
				if f := w.finds("push-blocked")[0]; *f.Offset != 0 || !strings.Contains(f.Advice, "one a second") {
					w.t.Errorf("%+v", f)
				}

				w.after(55 * time.Second)
				if n := w.times("k"); n < 60 || n >= 16+75 {
					w.t.Errorf("%d requests in the first minute", n)
				}

				w.after(20 * time.Minute)
				if n := w.times("k"); n > 21*60+16+10 || len(w.records("dead")) > 0 {
					w.t.Errorf("%d requests, and %d letters", n, len(w.records("dead")))
				}

				w.answers(nil)
				w.push(settings) // ends the brake and all delays
				w.after(300 * time.Millisecond)
				w.committed(600, "")
				w.finds("")
			})
		})
	}
}

func TestNewRecordPassesKeysThatHaveFailedForMinutes(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refusesKeys(0, http.StatusInternalServerError, "k0", "k1", "k2")
		w.appendKeyed(0, customers(30, 3)...)
		w.push(openapi.PushRequest{Concurrency: new(16), MaxDelayMs: new(int64(1000))})
		for n := range 5 {
			w.after(3*time.Minute + 170*time.Millisecond)
			w.appendKeyed(0, fmt.Sprint("healthy-", n))
			if w.after(time.Second); w.times("healthy") != n+1 {
				w.t.Fatalf("record %d has not arrived within a second", n)
			}
		}
	})
}

func TestRetryAfterDelaysOnlyItsRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			if keyIn(r.body) == "busy" {
				out.Header().Set("Retry-After", "600")
				out.WriteHeader(http.StatusTooManyRequests)
			}
		})

		w.appendKeyed(0, "busy-0", "busy-1")
		w.push(sixteen)
		w.after(time.Minute)
		w.appendKeyed(0, "other-2")
		w.sent("busy-0 other-2")
		w.after(10 * time.Minute)
		w.sent("busy-0 other-2 busy-0")
	})
}

func TestPushGivesBackAClosedPartition(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendKeyed(0, "a-0", "b-1")
		_, err := w.engine.CloseTopic(w.t.Context(), "t")
		w.must(err)
		w.push(sixteen)
		w.after(time.Minute)
		w.committed(2, "")
		if holder := w.position(0).Holder; holder != "" {
			w.t.Errorf("%s still holds the partition", holder)
		}
	})
}

func TestFailingKeyHoldsOthersUpOnlyWhenTheWindowIsFull(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refusesKeys(0, http.StatusInternalServerError, "k0")
		w.appendKeyed(0, append(customers(50_000, 1), "a-50000", "b-50001")...) // a single run
		w.push(sixteen)
		w.after(time.Minute)
		w.committed(0, "50000-50001")
		if f := w.finds("push-blocked")[0]; !strings.Contains(f.Advice, "only later records with the same key wait") {
			w.t.Errorf("%+v", f)
		}

		w.refusesKeys(0, http.StatusInternalServerError, "k0", "k1")
		w.appendKeyed(0, append(customers(9998, 2), "c-60000")...)
		w.after(time.Minute)
		if f := w.finds("push-blocked")[0]; !strings.Contains(f.Advice, "is full") || w.times("c") > 0 {
			w.t.Errorf("%+v", f)
		}

		w.seek(59_990)
		w.answers(nil)
		w.after(10 * time.Second)
		w.committed(60_001, "")
	})
}

// behindAnna leaves a push whose first record fails, with the offsets 1, 3 and 4 done.
func (w *world) behindAnna(settings openapi.PushRequest) {
	w.t.Helper()
	w.topic("dead", 1)
	w.refusesKeys(0, http.StatusUnprocessableEntity, "anna")
	w.appendKeyed(0, "anna-0", "bert-1", "anna-2", "bert-3", "carl-4")
	w.push(settings)
	w.after(200 * time.Millisecond)
	w.committed(0, "1,3-4")
}

func TestNothingIsRepeatedBehindAFailingRecord(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(w *world){
		"restart": func(w *world) { w.restart() },
		"set":     func(w *world) { w.push(openapi.PushRequest{Concurrency: new(2)}) },
		"serial":  func(w *world) { w.push(openapi.PushRequest{}) },
		"pause": func(w *world) {
			w.must(w.PausePush(w.t.Context(), "t", "c", true))
			w.after(time.Minute)
			w.must(w.PausePush(w.t.Context(), "t", "c", false))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.behindAnna(sixteen)
				w.refusesKeys(time.Second, http.StatusUnprocessableEntity, "anna")
				w.appendKeyed(0, "dora-5")
				w.after(500 * time.Millisecond) // its request is under way
				change(w)
				w.after(time.Minute)
				w.committed(0, "1,3-5")
				w.answers(nil)
				w.after(10 * time.Minute)
				w.committed(6, "")
				if others := w.times("") - w.times("anna"); others != 4 || w.times("anna-2") != 1 {
					w.t.Errorf("%d requests for the 4 other records", others)
				}
			})
		})
	}
}

func TestPushShowsItsFailingRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.behindAnna(sixteen)
		w.after(time.Minute)
		w.appendKeyed(0, customers(300, 300)...) // their attempts displace those at anna's record
		w.after(200 * time.Millisecond)
		p := w.shown().Partitions[0]
		if last := p.LastFailure; p.Done != "1,3-304" || p.Lag != 2 || p.Failing != 1 || p.Failures != w.times("anna") ||
			p.RetryAt == nil ||
			last.Offset != 0 || last.Key != "anna" || *last.Status != 422 || last.Answer != nil {
			w.t.Errorf("%+v, %+v", p, last)
		}
		f := w.finds("push-blocked")[0]
		for _, want := range []string{`"anna"`, "422", p.LastFailure.At, "seek t c --partition 0 --to 1.", "dead-letter topic"} {
			if !strings.Contains(f.Sentence+f.Advice, want) {
				w.t.Errorf("%+v lacks %s", f, want)
			}
		}
		if c := w.state(0, "failing"); c.Attempt == nil || c.Attempt.At != p.LastFailure.At {
			w.t.Errorf("%+v", c)
		}
		w.state(1, "passed")
		w.state(2, "waiting")
		w.resend(1, "accepted")
		w.resend(2, "waiting")

		w.erase("t", 0)
		w.shows("anna", 0, "unknown", "")
		if f := w.finds("push-blocked")[0]; strings.Contains(f.Sentence, "anna") {
			w.t.Errorf("after the erasure: %+v", f)
		}
		w.must(w.PausePush(w.t.Context(), "t", "c", true))
		w.finds("")
	})
}

func TestNoSeekIsAdvisedPastAnOpenRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			if r.body == "slow-0" {
				time.Sleep(14 * time.Second)
			} else {
				out.WriteHeader(http.StatusBadRequest)
			}
		})

		w.appendKeyed(0, "slow-0", "bad-1")
		w.push(sixteen)
		for _, advised := range []bool{false, true} {
			w.after(10 * time.Second)
			if f := w.finds("push-blocked")[0]; *f.Offset != 1 || strings.Contains(f.Advice, "seek") != advised {
				w.t.Errorf("%+v", f)
			}
		}
	})
}

func TestRecordErasedWhileItWaitsGetsNoRequestAndNoLetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.behindAnna(sixteenWithLetters)
		w.erase("t", 0, 2)
		w.after(time.Minute)
		if w.committed(5, ""); w.times("anna") != 1 || len(w.records("dead")) > 0 || w.shown().Partitions[0].Failing != 0 {
			w.t.Errorf("%d requests, and the letters %v", w.times("anna"), w.records("dead"))
		}
	})
}

func TestErasureInTheLastAttemptCostsNoLease(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.answers(func(out http.ResponseWriter, r *received) {
			if time.Sleep(time.Second); r.body == "anna-1" {
				out.WriteHeader(http.StatusBadRequest)
			} else {
				time.Sleep(5 * time.Second)
			}
		})

		w.appendKeyed(0, "bert-0", "anna-1")
		w.push(openapi.PushRequest{Concurrency: new(2), DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.after(500 * time.Millisecond)
		w.erase("t", 1)
		w.after(time.Second)
		w.committed(0, "1")
		w.after(time.Minute)
		if w.committed(2, ""); w.times("") != 2 || len(w.records("dead")) > 0 {
			w.t.Errorf("%d requests, and the letters %v", w.times(""), w.records("dead"))
		}
	})
}

func TestDoneRecordsAreNotReportedAsTrimmed(t *testing.T) {
	t.Parallel()
	for _, paused := range []bool{false, true} {
		t.Run(fmt.Sprint("paused=", paused), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.behindAnna(sixteen)
				w.must(w.PausePush(w.t.Context(), "t", "c", paused))
				w.after(100 * time.Millisecond)
				w.trim("t", 4)
				w.after(time.Minute)
				w.must(w.PausePush(w.t.Context(), "t", "c", false))
				w.appendKeyed(0, "dora-5")
				w.after(time.Minute)
				if w.committed(6, ""); w.finds("push-trimmed")[0].Times != 2 {
					w.t.Errorf("%+v", w.finds("push-trimmed"))
				}
			})
		})
	}
}

func TestSeekForwardsKeepsWhatIsDone(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.behindAnna(sixteen)
		w.answers(nil)
		w.seek(1)
		w.after(10 * time.Second)
		if w.committed(5, ""); w.times("") != 5 || w.times("anna-0") != 1 {
			w.t.Errorf("%d requests", w.times(""))
		}
		w.seek(0)
		w.after(10 * time.Second)
		if w.committed(5, ""); w.times("") != 10 {
			w.t.Errorf("%d requests after a replay", w.times(""))
		}
	})
}

func TestNewFilterAppliesToWaitingRecords(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.behindAnna(sixteen)
		w.push(openapi.PushRequest{Concurrency: new(16), Filter: map[string][]string{"key": {"bert"}}})
		w.appendKeyed(0, "carl-5", "bert-6")
		w.after(time.Second)
		if w.committed(7, ""); w.times("anna") != 1 || w.times("carl-5") != 0 || w.times("bert-6") != 1 {
			w.t.Errorf("%d requests", w.times(""))
		}
	})
}

func TestPageCountsUntilItsLastRequestEnds(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		const size = 300 << 10
		w.options.Memory = 6 * size // one URL has room for two large records
		w.restart()
		w.refusesKeys(10*time.Second, 0)

		for _, text := range customers(6, 6) {
			w.appendKeyed(0, text+strings.Repeat(" ", size))
		}
		w.push(sixteen)
		w.after(5 * time.Second)

		for _, want := range []int{2, 4, 6} {
			if w.times("k") != want {
				w.t.Fatalf("%d requests, want %d", w.times("k"), want)
			}
			w.after(10 * time.Second)
		}
	})
}
