package webhook_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// to returns how many requests the push of a consumer has made.
func (w *world) to(consumer string) int {
	return len(slices.DeleteFunc(w.requests(), func(r received) bool { return r.URL.Path != "/"+consumer }))
}

// hangsUnless makes the target answer only the push of one consumer, after 200 ms.
func (w *world) hangsUnless(consumer string) {
	w.answers(func(_ http.ResponseWriter, r *received) {
		if r.URL.Path == "/"+consumer {
			time.Sleep(200 * time.Millisecond)
		} else {
			<-r.Context().Done()
		}
	})
}

func TestOthersPassAnImport(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refusesKeys(200*time.Millisecond, 0)
		for range 20 {
			w.appendKeyed(0, customers(1000, 1)...)
		}
		w.appendKeyed(0, "anna-0")
		w.push(sixteen)
		w.after(100 * time.Millisecond)
		if w.times("anna") != 1 || w.times("k0") != 1 {
			w.t.Errorf("%d requests for anna, and %d for the import", w.times("anna"), w.times("k0"))
		}
	})
}

func TestNewRecordsPassABurstOfFailingOnes(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			time.Sleep(100 * time.Millisecond)
			if strings.HasPrefix(r.body, "k") {
				out.WriteHeader(http.StatusInternalServerError)
			}
		})

		for first := 0; first < 3000; first += 100 {
			w.appendKeyed(0, customers(first+100, first+100)[first:]...)
		}

		for n := range 150 {
			w.appendKeyed(0, fmt.Sprintf("healthy%d-0", n))
		}
		w.push(sixteen)
		w.after(8 * time.Second)
		if n := w.times("healthy"); n != 150 {
			w.t.Errorf("%d of 150 healthy records have passed", n)
		}
	})
}

func TestLimitFollowsTheTarget(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		var underWay, capacity atomic.Int32
		capacity.Store(3)
		w.answers(func(out http.ResponseWriter, _ *received) {
			defer underWay.Add(-1)
			if underWay.Add(1) > capacity.Load() {
				out.WriteHeader(http.StatusTooManyRequests)
			} else {
				time.Sleep(200 * time.Millisecond)
			}
		})

		w.appendKeyed(0, customers(1000, 1000)...)
		w.appendKeyed(1, customers(1000, 1000)...)
		w.push(sixteen)
		w.after(20 * time.Second)
		slowed := w.times("k")
		if p := w.shown(); p.Limit != 16 || slowed > 400 {
			w.t.Errorf("the limit is %d, after %d requests", p.Limit, slowed)
		}

		capacity.Store(100)
		w.after(10 * time.Second)
		if n := w.times("k") - slowed; n < 500 {
			w.t.Errorf("only %d requests in the ten seconds after the target has recovered", n)
		}
	})
}

func TestPushRestsAsLongAsTheTargetAsks(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		w.answers(func(out http.ResponseWriter, _ *received) {
			time.Sleep(10 * time.Millisecond)
			out.Header().Set("Retry-After", "3600")
			out.WriteHeader(http.StatusServiceUnavailable)
		})

		for partition := range 4 {
			w.appendKeyed(partition, customers(50, 50)...)
		}
		w.push(sixteen)
		w.after(time.Second)
		before := w.times("k")
		w.after(8 * time.Second)
		resting := w.times("k")
		w.after(2 * time.Second)
		if before > 18 || resting != before || w.times("k") == before || w.times("k") > before+5 {
			w.t.Errorf("%d requests at first, %d after 9 seconds, and %d after 11", before, resting, w.times("k"))
		}
	})
}

func TestLongRetryAfterOfSomeCustomersMakesNobodyRest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			time.Sleep(10 * time.Millisecond)
			if offset, _ := strconv.Atoi(r.Header.Get("Oncelog-Offset")); offset%3 > 0 {
				out.Header().Set("Retry-After", "3600")
				out.WriteHeader(http.StatusTooManyRequests)
			}
		})

		w.appendKeyed(0, customers(300, 300)...)
		w.push(openapi.PushRequest{Concurrency: new(4)})
		w.after(5 * time.Second)
		if n := w.times("k"); n != 300 {
			w.t.Errorf("%d requests for 300 records", n)
		}
	})
}

func TestRateSpacesAllRequests(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 16} {
		t.Run(strconv.Itoa(concurrency), func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.refusesKeys(0, http.StatusInternalServerError, "k7")
				w.appendKeyed(0, customers(8, 8)...)
				w.appendKeyed(1, customers(400, 7)...)
				w.push(openapi.PushRequest{Concurrency: &concurrency, Rate: 10})
				w.after(5 * time.Second)

				for range 10 {
					w.resend(0, "accepted")
				}
				w.after(10 * time.Second)

				all := w.requests()
				for i := 1; i < len(all); i++ {
					if gap := all[i].at.Sub(all[i-1].at); gap != 100*time.Millisecond {
						w.t.Fatalf("%s came %v after %s", all[i].body, gap, all[i-1].body)
					}
				}
				if len(all) < 150 || w.times("k7") < 3 {
					w.t.Errorf("%d requests, and %d for the failing record", len(all), w.times("k7"))
				}
			})
		})
	}
}

func TestResendWaitsForAPlaceAndThenReads(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendKeyed(0, "anna-0")
		w.push(openapi.PushRequest{Concurrency: new(2)})
		w.after(time.Second)
		w.refusesKeys(10*time.Second, 0)
		w.appendKeyed(0, "bert-1", "carl-2")
		w.after(time.Second)
		time.AfterFunc(time.Second, func() { w.erase("t", 0) })
		w.resend(0, "gone")
		if w.times("anna") != 1 {
			w.t.Errorf("%d requests for the erased record", w.times("anna"))
		}
	})
}

func TestOtherAnswersCountWhileTheTargetAcceptsOthers(t *testing.T) {
	t.Parallel()
	for status, counts := range map[int]bool{302: true, 502: true, 504: true, 408: false, 429: false, 503: false} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.topic("dead", 1)
				w.refusesKeys(time.Millisecond, status, "bad")
				w.appendKeyed(0, "bad-0")
				w.push(sixteenWithLetters)
				for n := range 40 {
					w.after(500 * time.Millisecond)
					w.appendKeyed(0, fmt.Sprint("good-", n))
				}
				if letters := len(w.records("dead")); (letters == 1) != counts || counts && w.times("bad") != 4 {
					w.t.Errorf("%d letters after %d attempts", letters, w.times("bad"))
				}
			})
		})
	}
}

func TestLettersGoTogetherAndHoldNobodyUp(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 3)
		e := w.atADistance()
		w.answers(func(out http.ResponseWriter, r *received) {
			time.Sleep(20 * time.Millisecond)
			if offset, _ := strconv.Atoi(r.Header.Get("Oncelog-Offset")); offset%4 == 0 {
				out.WriteHeader(http.StatusBadRequest)
			}
		})

		w.appendKeyed(0, customers(800, 800)...)
		w.push(openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.after(1100 * time.Millisecond)
		sent := w.times("k")
		w.after(time.Second)
		w.committed(800, "")
		if letters := w.stored("dead", 3); sent != 800 || letters != 200 || e.withLetters.Load() > 8 {
			w.t.Errorf("%d requests in a second, and %d letters in %d transactions", sent, letters, e.withLetters.Load())
		}
	})
}

func TestErasedRecordKeepsNoOtherLetterFromBeingStored(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.atADistance()
		w.answers(func(out http.ResponseWriter, r *received) {
			time.Sleep(time.Second)
			if r.body != "k0-0" { // the others become due while its letter is being stored
				time.Sleep(10 * time.Millisecond)
			}
			out.WriteHeader(http.StatusBadRequest)
		})

		w.appendKeyed(0, customers(5, 5)...)
		w.push(openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(1)})
		w.after(500 * time.Millisecond)
		w.erase("t", 2)
		w.after(2 * time.Second)
		w.committed(5, "")

		letters := w.records("dead")
		for _, letter := range letters {
			if string(letter.Key) == "k2" {
				w.t.Error("the erased record has a letter")
			}
		}
		if len(letters) != 4 || w.times("k") != 5 {
			w.t.Errorf("%d letters after %d requests", len(letters), w.times("k"))
		}
	})
}

func TestHangingPushesLeavePlacesForOthers(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.options.Requests = 128
		w.restart()
		w.hangsUnless("c")
		w.appendKeyed(0, customers(100, 100)...)

		for n := range 10 {
			w.must(w.tryPush(fmt.Sprint("hangs", n), openapi.PushRequest{Concurrency: new(64)}))
			w.after(time.Millisecond)
		}

		hanging := len(w.requests())
		w.push(sixteen)
		w.after(time.Second)
		if hanging < 112 || hanging > 120 || w.to("c") < 5 {
			w.t.Errorf("beside %d hanging requests, a healthy push has made %d", hanging, w.to("c"))
		}
	})
}

func TestHangingPushesLeaveMemoryForOthers(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"large records": 300 << 10, "small records in large batches": 10 << 10} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.options.Memory = 5 << 20
				w.restart()
				w.hangsUnless("c")

				for range 12 {
					w.append(0, slices.Repeat([]string{strings.Repeat("x", size)}, (300<<10)/size)...)
				}

				hanging := map[bool]int{true: 2, false: 14}[size > 100<<10]
				for n := range hanging {
					w.must(w.tryPush(fmt.Sprint("hangs", n), openapi.PushRequest{Concurrency: new(40)}))
					w.after(300 * time.Millisecond)
				}

				w.push(sixteen)
				w.after(2 * time.Second)
				if w.to("c") < 4 {
					w.t.Errorf("a healthy push has made %d requests", w.to("c"))
				}
			})
		})
	}
}

func TestWindowsStopGrowingWhenMemoryIsShort(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.options.Memory = 400 << 10 // half of it holds about 1,200 runs
		w.restart()
		w.refusesKeys(0, http.StatusInternalServerError, "k0")
		for range 100 {
			w.appendKeyed(0, customers(100, 2)...)
		}
		w.push(sixteen)
		w.after(time.Minute)
		if n := w.times("k1"); n < 500 || n > 1500 {
			w.t.Errorf("%d records have passed as many that wait", n)
		}
	})
}

func TestStopWaitsForRequestsAndCommitsNoneThatItCutsOff(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 16} {
		t.Run(strconv.Itoa(concurrency), func(t *testing.T) {
			inWorld(t, 2, func(w *world) {
				w.topic("dead", 1)
				w.answers(func(_ http.ResponseWriter, r *received) {
					if r.body == "hangs-0" {
						<-r.Context().Done()
					} else {
						time.Sleep(8 * time.Second)
					}
				})

				w.appendKeyed(0, "hangs-0")
				w.appendKeyed(1, "slow-0")
				w.push(openapi.PushRequest{Concurrency: &concurrency, DeadLetterTopic: "dead", MaxAttempts: new(1)})
				w.after(time.Second)
				w.CloseWithin(10 * time.Second)
				w.committed(0, "")
				if w.position(1).NextOffset != 1 || len(w.records("dead")) > 0 {
					w.t.Errorf("the slow record's partition is at %d, and there are %d letters",
						w.position(1).NextOffset, len(w.records("dead")))
				}

				w.answers(nil)
				w.restart()
				if w.times("hangs") != 2 || w.times("slow") != 1 {
					w.t.Errorf("%d requests for the one that was cut off, and %d for the slow one",
						w.times("hangs"), w.times("slow"))
				}
			})
		})
	}
}

func TestErasedRecordIsNotSentFromABusyPage(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 20 << 10} { // a request copies a small record, and keeps the page for a larger one
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.answers(func(_ http.ResponseWriter, r *received) {
					time.Sleep(100 * time.Millisecond)
					if r.Header.Get("Oncelog-Offset") == "0" { // so that the two places never end together
						time.Sleep(50 * time.Millisecond)
					}
				})

				var texts []string
				for _, text := range customers(30, 30) {
					texts = append(texts, text+strings.Repeat(" ", size))
				}

				w.appendKeyed(0, texts...)
				w.push(openapi.PushRequest{Concurrency: new(2)})
				w.after(10 * time.Millisecond)
				w.erase("t", 9)
				w.after(3 * time.Second)
				if w.committed(30, ""); w.times("k9-") > 0 || w.times("k") != 29 {
					w.t.Errorf("%d requests, and %d for the erased record", w.times("k"), w.times("k9-"))
				}
			})
		})
	}
}

func TestConnectionsAreRenewed(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var dials atomic.Int32
		dial := w.options.Guard.Dial
		w.options.Guard.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return dial(ctx, network, address)
		}

		w.restart()
		w.refusesKeys(time.Second, 0)
		w.appendKeyed(0, customers(200, 1)...)

		for _, step := range []struct {
			set   bool
			after time.Duration
			dials int32
		}{{true, 50 * time.Second, 1}, {false, 20 * time.Second, 2}, {true, 2 * time.Second, 3}} {
			if step.set {
				w.push(sixteen)
			}
			w.after(step.after)
			if dials.Load() != step.dials {
				w.t.Fatalf("%d connections, want %d", dials.Load(), step.dials)
			}
		}
	})
}
