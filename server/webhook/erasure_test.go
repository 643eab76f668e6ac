package webhook_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// quotesAfter makes the target refuse each record after a delay, and quote it in its answer.
func (w *world) quotesAfter(delay time.Duration) {
	w.answers(func(out http.ResponseWriter, r *received) {
		time.Sleep(delay)
		http.Error(out, "no customer "+r.body, http.StatusUnprocessableEntity)
	})
}

func TestAnswersGoWithTheirRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.quotesAfter(0)
		w.append(0, "anna", "bert", "carl", "dora")
		w.push(oneAttempt)
		w.after(time.Second)
		w.shows("carl", 2, "dead-letter", "push list story")

		w.erase("t", 2)
		w.shows("carl", 2, "dead-letter", "")
		w.shows("bert", 1, "dead-letter", "push list story")
		w.shows("dora", 3, "dead-letter", "push list story")
		w.erase("dead", 2)
		w.shows("carl", 2, "unknown", "")

		// After a trim, only the letter is left to erase.
		w.trim("t", 1)
		w.shows("anna", 0, "dead-letter", "list story")
		w.erase("dead", 0)
		w.shows("anna", 0, "passed", "")
	})
}

func TestTrimBringsNoErasedRecordBackFromItsLetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.quotesAfter(0)
		w.append(0, "anna", "bert", "carl", "dora")
		w.push(oneAttempt)
		w.after(time.Second)
		w.erase("t", 0)
		w.trim("t", 4)
		w.erase("t", 2) // an offset that is trimmed already
		_, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Partition: new(0), Offset: new(int64(3))})
		w.must(err)
		w.restart()
		w.after(time.Second)

		w.open("0 1 2")
		w.shows("anna", 0, "dead-letter", "")
		w.shows("bert", 1, "dead-letter", "list story")
		w.shows("carl", 2, "dead-letter", "")
		w.resend(0, "gone")
		w.resend(1, "failed")
	})
}

func TestAnswerThatArrivesAfterTheErasureIsNotShown(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.quotesAfter(time.Second)
		w.append(0, "anna")
		w.push(openapi.PushRequest{})
		w.sent("anna")
		w.erase("t", 0)
		w.after(time.Second)
		if len(w.shown().Attempts) != 1 {
			w.t.Fatalf("%+v", w.shown())
		}
		w.shows("anna", 0, "unknown", "")
		w.after(time.Minute) // the push has passed the hole by now
		w.shows("anna", 0, "unknown", "")
	})
}

func TestRecordErasedInItsLastAttemptGetsNoLetter(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.quotesAfter(time.Second)
		w.append(0, "anna", "bert")
		w.push(oneAttempt)
		w.sent("anna")
		w.erase("t", 0)
		w.after(3 * time.Second) // much less than a lease lasts
		w.sent("anna bert")
		if letters := w.records("dead"); len(letters) != 1 || string(letters[0].Value) != "bert" {
			w.t.Fatalf("the dead letters are %+v", letters)
		}

		if p := w.shown().Partitions[0]; p.NextOffset != 2 || p.Failures != 0 {
			w.t.Errorf("%+v", p)
		}
		w.shows("anna", 0, "unknown", "")
		w.finds("")
	})
}

func TestLastRecordErasedInItsLastAttemptLeavesNoLag(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.topic("dead", 1)
		w.quotesAfter(time.Second)
		w.append(0, "anna")
		w.push(oneAttempt)
		w.sent("anna")
		w.erase("t", 0)
		w.after(3 * time.Second)
		w.sent("anna")
		if p := w.shown().Partitions[0]; p.Lag != 0 || p.Failures != 0 || len(w.records("dead")) != 0 {
			w.t.Errorf("%+v, with the letters %+v", p, w.records("dead"))
		}
	})
}

func TestWorkersErrorGoesWithItsRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.giveUp("copy") // the value that storeLetters gives its letters
		w.storeLetters(headers("oncelog-origin", "t/0/0", "oncelog-error", "KeyError: anna"))
		w.shows("anna", 0, "dead-letter", "list story")
		w.erase("t", 0)
		w.shows("anna", 0, "dead-letter", "")
	})
}

func TestDeliveryOfAnErasedRecordIsStillTold(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.append(0, "anna")
		w.push(openapi.PushRequest{})
		w.after(time.Second)
		w.erase("t", 0)
		w.state(0, "passed") // the receiver has it, and must erase it too
	})
}

func TestFloodOfLettersHidesNoOtherTopics(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"anna", "worker"} { // anna also owns the push c
		t.Run(owner, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.options.Memory = 64 << 10
				w.restart()
				var b batch.Builder
				for offset := range 500 {
					b.Add(&batch.Record{
						Headers: headers("oncelog-origin", fmt.Sprint("in/0/", offset)), Timestamp: batch.NoTimestamp,
					})
				}

				letters := b.Build()
				w.topic("in", 1)
				for n := range map[string]int{"anna": 2, "worker": 20}[owner] {
					name := fmt.Sprint("flooded", n)
					w.topic(name, 1)
					_, err := w.engine.Commit(w.t.Context(), store.Unit{Appends: []store.Append{{
						Partition: store.Partition{Topic: name}, Batch: letters,
					}}})
					w.must(err)
					_, err = w.PutPush(w.t.Context(), "in", name,
						&openapi.PushRequest{URL: "http://target.test", DeadLetterTopic: name}, webhook.NewConsumer{Owner: owner})
					w.must(err)
					if list, err := w.DeadLetters(w.t.Context(), "in", name, 0, 0, 1); err != nil || list.Complete {
						w.t.Fatalf("the flood fits into the memory: %+v, %v", list, err)
					}
				}

				w.giveUp("a", "b")
				w.open("0 1")
			})
		})
	}
}
