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
func (w *world) appendKeyed(partition int, texts ...string) {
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

// customers returns the texts of records whose keys take turns: k0-0, k1-1 and so on.
func customers(records, keys int) (texts []string) {
	for n := range records {
		texts = append(texts, fmt.Sprintf("k%d-%d", n%keys, n))
	}
	return texts
}

// refusesKeys makes the target take some time for each answer, which is a status for some keys and 200 for the others.
func (w *world) refusesKeys(takes time.Duration, status int, keys ...string) {
	w.answers(func(out http.ResponseWriter, r *received) {
		if time.Sleep(takes); slices.Contains(keys, keyIn(r.body)) {
			http.Error(out, "no customer "+r.body, status)
		}
	})
}

// times returns how many requests have had a body with a prefix.
func (w *world) times(prefix string) int {
	return len(slices.DeleteFunc(w.requests(), func(r received) bool { return !strings.HasPrefix(r.body, prefix) }))
}

// inKeyOrder expects that the first requests for the records of each key have come in the order of their offsets.
func (w *world) inKeyOrder() {
	w.t.Helper()
	seen, last := map[string]bool{}, map[string]int{}
	for _, r := range w.requests() {
		offset, _ := strconv.Atoi(r.Header.Get("Oncelog-Offset"))
		if key := r.Header.Get("Oncelog-Key"); !seen[r.body] && key != "" {
			if offset < last[key] {
				w.t.Fatalf("%s came after offset %d", r.body, last[key])
			}
			seen[r.body], last[key] = true, offset
		}
	}
}

// committed expects the position in partition 0, and its ranges.
func (w *world) committed(next int64, done string) {
	w.t.Helper()
	if p := w.position(0); p.NextOffset != next || p.Done.String() != done {
		w.t.Fatalf("the position is %d with %q done, want %d with %q", p.NextOffset, p.Done, next, done)
	}
}

var (
	sixteen            = openapi.PushRequest{Concurrency: new(16)}
	sixteenWithLetters = openapi.PushRequest{Concurrency: new(16), DeadLetterTopic: "dead", MaxAttempts: new(3)}
)

// outcomes expects the outcomes of the first records for c, separated by spaces. It restarts first, so that no attempt is
// remembered.
func (w *world) outcomes(want string) {
	w.t.Helper()
	w.after(10 * time.Second)
	w.restart()
	var got []string
	for offset := range strings.Fields(want) {
		got = append(got, w.state(int64(offset), openapi.StoryPassed).Outcome)
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("the outcomes are %q, want %s", got, want)
	}
}

// appendOfKeys appends a record for each text, with its first letter as the key.
func (w *world) appendOfKeys(texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		w.appendRecords(0, batch.Record{Key: []byte(text[:1]), Value: []byte(text), Timestamp: batch.NoTimestamp})
	}
}

func onlyKeys(keys ...string) map[string][]string { return map[string][]string{"key": keys} }
