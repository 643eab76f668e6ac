package webhook_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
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

func TestStoryTellsDeliveredFromSkipped(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.refuses("a1", http.StatusInternalServerError)
		w.appendOfKeys("b0", "a1", "b2", "a3", "x4", "a5", "b6")
		w.push(openapi.PushRequest{Concurrency: new(4), Filter: onlyKeys("a", "b")})
		w.after(10 * time.Second)
		for _, offset := range []int64{3, 5} {
			if c := w.state(offset, openapi.StoryWaiting); c.Behind == nil || *c.Behind != 1 || c.Outcome != "" {
				t.Errorf("offset %d: %+v, want it behind offset 1", offset, c)
			}
		}
		w.seek(4)
		w.outcomes("delivered skipped delivered skipped filtered delivered delivered")
		w.resend(1, openapi.ResendFailed)
		w.resend(3, openapi.ResendAccepted)
		w.outcomes("delivered skipped delivered delivered")
	})
}

func TestRecordWaitsOnlyBehindAnUnfinishedOneOfItsKey(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.answers(func(out http.ResponseWriter, r *received) {
			if r.body == "b0" || r.body == "a2502" {
				out.WriteHeader(http.StatusInternalServerError)
			}
		})
		w.appendOfKeys("b0", "a1")
		w.append(0, make([]string, 2500)...)
		w.appendOfKeys("a2502", "a2503")
		w.push(openapi.PushRequest{Concurrency: new(4), Filter: onlyKeys("a", "b")})
		w.after(10 * time.Second)
		w.must(w.PausePush(w.t.Context(), "t", "c", true))
		if c := w.state(2502, openapi.StoryWaiting); c.Behind != nil {
			t.Errorf("the first unfinished record of its key waits behind offset %d", *c.Behind)
		}
		if c := w.state(2503, openapi.StoryWaiting); c.Behind == nil || *c.Behind != 2502 {
			t.Errorf("%+v", c)
		}
	})
}

// A record that an earlier filter has excluded was never sent, whatever the present filter says.
func TestStoryRemembersFormerFilters(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.appendOfKeys("a0", "b1", "c2")
		w.push(openapi.PushRequest{Filter: onlyKeys("a")})
		w.outcomes("delivered filtered filtered")
		w.push(openapi.PushRequest{Filter: onlyKeys("a", "b")})
		w.after(time.Second)
		w.appendOfKeys("b3")
		w.outcomes("delivered unknown filtered delivered")

		w.must(w.DeletePush(w.t.Context(), "t", "c"))
		w.outcomes("handled unknown unknown handled")
		for i := range 10 {
			w.push(openapi.PushRequest{Filter: onlyKeys("a", strings.Repeat("z", i+1))})
		}
		w.after(time.Second)
		w.appendOfKeys("a4")
		w.outcomes("unknown unknown unknown unknown delivered")
	})
}

// A record that was given up does not read as delivered once its letter is out of sight.
func TestStoryCannotTellWithoutTheLetter(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*world){
		"trimmed":       func(w *world) { w.giveUpNext("second"); w.trim("dead", 1) },
		"another topic": func(w *world) { w.giveUpNext("second"); w.push(openapi.PushRequest{}) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.giveUp("first")
				lose(w)
				w.after(time.Second)
				w.append(0, "later")
				w.outcomes("unknown")
				if c := w.state(2, openapi.StoryPassed); c.Outcome != openapi.StoryOutcomeDelivered {
					t.Errorf("a record that came after the loss: %+v", c)
				}
			})
		})
	}
}

// giveUpNext lets the push of giveUp turn one more record into a letter.
func (w *world) giveUpNext(text string) {
	w.t.Helper()
	w.refuses(text, http.StatusInternalServerError)
	w.append(0, text)
	w.after(5 * time.Second)
}
