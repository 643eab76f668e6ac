package webhook_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// appendKeyed appends records such as anna-1, whose key is the text before the hyphen.
func (w *webhookEnv) appendKeyed(partition int, texts ...string) {
	w.t.Helper()
	var records []batch.Record
	for _, text := range texts {
		records = append(records, batch.Record{Key: []byte(keyIn(text)), Value: []byte(text), ValueForm: batch.FormText})
	}
	w.appendRecords(partition, records...)
}

func keyIn(body string) string {
	key, _, _ := strings.Cut(body, "-")
	return key
}

// keyedTexts returns the texts of records that cycle through the keys: k0-0, k1-1 and so on.
func keyedTexts(records, keys int) (texts []string) {
	for n := range records {
		texts = append(texts, fmt.Sprintf("k%d-%d", n%keys, n))
	}
	return texts
}

// refuseKeys makes the target respond after a delay: with status for the given keys, and with 200 for all others.
func (w *webhookEnv) refuseKeys(takes time.Duration, status int, keys ...string) {
	w.respondWith(func(out http.ResponseWriter, r *received) {
		time.Sleep(takes)
		if slices.Contains(keys, keyIn(r.body)) {
			http.Error(out, "no customer "+r.body, status)
		}
	})
}

// acceptAfter makes the target respond to every request with 200, after a delay.
func (w *webhookEnv) acceptAfter(delay time.Duration) {
	w.respondWith(func(http.ResponseWriter, *received) { time.Sleep(delay) })
}

// countRequests returns how many requests have had a body with a prefix.
func (w *webhookEnv) countRequests(prefix string) int {
	return len(slices.DeleteFunc(w.requests(), func(r received) bool { return !strings.HasPrefix(r.body, prefix) }))
}

// wantKeyOrder expects that the first requests for the records of each key have come in the order of their offsets.
func (w *webhookEnv) wantKeyOrder() {
	w.t.Helper()
	seen, last := map[string]bool{}, map[string]int{}
	for _, r := range w.requests() {
		offset, _ := strconv.Atoi(r.Header.Get("Oncelog-Offset"))
		if key := r.Header.Get("Oncelog-Key"); !seen[r.body] && key != "" {
			if offset < last[key] {
				w.t.Fatalf("%s came after offset %d, want the records of a key in order", r.body, last[key])
			}
			seen[r.body], last[key] = true, offset
		}
	}
}

// wantCommitted expects the position in partition 0, and the ranges beyond it that are done.
func (w *webhookEnv) wantCommitted(next int64, done string) {
	w.t.Helper()
	if p := w.position(0); p.NextOffset != next || p.Done.String() != done {
		w.t.Fatalf("the position is %d with %q done, want %d with %q", p.NextOffset, p.Done, next, done)
	}
}

var (
	concurrentPush                = openapi.PushRequest{Concurrency: new(16)}
	concurrentPushWithDeadLetters = openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(3)}
)

// wantOutcomes expects the outcomes of the first records for c, separated by spaces. It restarts first, so that no
// attempt is remembered.
func (w *webhookEnv) wantOutcomes(want string) {
	w.t.Helper()
	w.advance(10 * time.Second)
	w.restart()
	var got []string
	for offset := range strings.Fields(want) {
		got = append(got, w.wantState(int64(offset), openapi.StoryPassed).Outcome)
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("the outcomes are %q, want %s", got, want)
	}
}

// appendKeyedByInitial appends a record for each text, with its first letter as the key.
func (w *webhookEnv) appendKeyedByInitial(texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		w.appendRecords(0, batch.Record{Key: []byte(text[:1]), Value: []byte(text), Timestamp: batch.NoTimestamp})
	}
}

func onlyKeys(keys ...string) map[string][]string { return map[string][]string{"key": keys} }
