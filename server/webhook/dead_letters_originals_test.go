package webhook_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func keyed(key, value string) batch.Record {
	r := batch.Record{Value: []byte(value), ValueForm: batch.FormText}
	if key != "" {
		r.Key = []byte(key)
	}
	return r
}

// copyLetter stores a letter of c as oncelog copy does: with a timestamp, and with the offset of the old server.
func (w *world) copyLetter(offset int64, r batch.Record, more ...string) {
	w.t.Helper()
	r.Timestamp = time.Now().UnixMilli()
	r.Headers = headers(append(more, "oncelog-origin", fmt.Sprint("t/0/", offset), "oncelog-consumer", "c")...)
	var b batch.Builder
	b.Add(&r)
	_, err := w.engine.Commit(w.t.Context(), store.Unit{Appends: []store.Append{{
		Partition: store.Partition{Topic: "dead"}, Batch: b.Build(),
	}}})
	w.must(err)
}

// movedIn gives the topic records that the push c has passed, as after a move.
func (w *world) movedIn(records ...batch.Record) {
	w.t.Helper()
	w.topic("dead", 1)
	w.appendRecords(0, records...)
	w.seek(int64(len(records)))
	w.push(oneAttempt)
}

// differ expects the offsets of the open letters, and of those among them that differ.
func (w *world) differ(open, want string) {
	w.t.Helper()
	for range 2 { // the second list has remembered the comparisons
		var offsets []string
		for _, l := range w.open(open).Items {
			if l.Differs {
				offsets = append(offsets, fmt.Sprint(l.Offset))
			}
		}
		if got := strings.Join(offsets, " "); got != want {
			w.t.Fatalf("the letters %q differ, want %q", got, want)
		}
	}
}

func (w *world) gone(offset int64, reason string) {
	w.t.Helper()
	got, err := w.Resend(w.t.Context(), "t", "c", openapi.ResendRequest{Offset: offset})
	if w.must(err); got.Result != "gone" || got.Attempt != nil || !strings.Contains(got.Reason, reason) {
		w.t.Fatalf("offset %d: %+v, want gone with %q", offset, got, reason)
	}
}

func TestCopiedLetterSendsNoOtherRecord(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.movedIn(keyed("k", "same"), keyed("k", "shipped"), keyed("other", "same"), keyed("k", "erased here"))
		w.erase("t", 3)
		w.copyLetter(0, keyed("k", "same"), "oncelog-id", "msg_0", "oncelog-answer", "about same")
		w.copyLetter(1, keyed("k", "poison"), "oncelog-id", "msg_1", "oncelog-answer", "about poison")
		w.copyLetter(2, keyed("k", "same"), "oncelog-error", "a worker's, about poison")
		w.copyLetter(3, keyed("k", "poison"), "oncelog-id", "msg_3")
		w.copyLetter(4, keyed("k", "late"), "oncelog-id", "msg_4")
		w.differ("0 1 2 3 4", "1 2 3 4")
		w.shows("about same", 0, "dead-letter", "list story")
		w.shows("poison", 1, "passed", "")
		for offset, state := range map[int64]string{1: "passed", 2: "passed", 3: "unknown"} {
			if c := w.state(offset, state); c.Letter != nil {
				w.t.Errorf("offset %d has the letter %+v", offset, c.Letter)
			}
		}
		w.gone(1, "is not the dead letter's")
		w.gone(2, "is not the dead letter's")
		w.gone(3, "erased")
		w.gone(4, "beyond the end")
		_, err := w.Resend(w.t.Context(), "t", "c", openapi.ResendRequest{Offset: 5})
		w.coded(err, store.CodeOffsetOutOfRange)
		w.sent("")
		if id := w.resend(0, "accepted").ID; id != "msg_0" {
			w.t.Errorf("resent as %s", id)
		}

		w.dismiss(1) // now the position can only mean the stored record
		if id := w.resend(1, "accepted").ID; id == "msg_1" {
			w.t.Error("another record was sent under the letter's id")
		}
		w.append(0, "new")
		w.after(time.Minute)
		w.trim("t", 5)
		w.restart()
		w.differ("2 3 4", "2 3 4")
		w.gone(4, "another server")
		w.sent("same shipped new")
	})
}

func TestLetterWithoutAValueIsComparedByWhatItHas(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		marker, anEvent := event.NewMarker("t"), keyed("k", "event")
		anEvent.Headers = []batch.Header{marker.Header("evt_1")}
		digest, _ := marker.Find(anEvent.Headers)
		w.movedIn(append(slices.Repeat([]batch.Record{keyed("k", "large")}, 4), anEvent, anEvent)...)
		omitted := []string{"oncelog-omitted", "true", "oncelog-id"}
		w.copyLetter(0, keyed("k", ""), append(omitted, "msg_0")...)
		w.copyLetter(1, keyed("other", ""), append(omitted, "msg_1")...)
		w.copyLetter(2, keyed("", ""), append(omitted, "msg_2")...) // a copied dead letter of a push must have the record key
		w.copyLetter(3, keyed("", ""), "oncelog-omitted", "true")   // a worker may omit the record key
		w.copyLetter(4, keyed("k", ""), append(omitted, event.PushID("t", "c", digest))...)
		w.copyLetter(5, keyed("k", ""), append(omitted, event.PushID("t", "c", "another event"))...)
		w.differ("0 1 2 3 4 5", "1 2 5")

		for offset, want := range []string{"accepted", "gone", "gone", "accepted", "accepted", "gone"} {
			w.resend(int64(offset), want)
		}
		w.sent("large large event")
	})
}

func TestNewLetterClosesNoCopiedOneWithItsOffset(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.movedIn(keyed("", "old"))
		for offset := range int64(3) {
			w.copyLetter(1+offset, keyed("", "poison"), "oncelog-id", "msg_old")
		}

		w.refuses("new", http.StatusBadRequest)
		w.append(0, "new", "new", "new")
		w.after(time.Minute)
		w.differ("1 2 3", "")
		w.answers(nil)
		w.resend(1, "accepted")
		w.dismiss(2)
		w.differ("1 2 3", "1 2")
		w.state(1, "resent")
		w.state(2, "dismissed")
		n, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{All: true})
		if w.must(err); n != 3 {
			w.t.Errorf("%d letters were dismissed", n)
		}

		w.open("")
		w.state(1, "resent")
	})
}

// Kafka can reject a dead letter because of its record key alone. The push then stores it without the key.
func TestDeadLetterWithoutItsRecordKeyCanBeResent(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		const key = "an oversized key"
		w.steerCommits(func(ctx context.Context, u store.Unit) ([]store.Ack, error) {
			if len(u.Appends) > 0 && bytes.Contains(u.Appends[0].Batch.Bytes, []byte(key)) {
				return nil, store.Errorf(store.CodeTooLarge, "the record is too large")
			}
			return w.engine.Commit(ctx, u)
		})

		w.appendRecords(0, keyed(key, "large"))
		w.giveUp("small")
		if got := w.records("dead")[0].Key; got != nil {
			w.t.Fatalf("the dead letter has the key %q", got)
		}

		w.state(0, "dead-letter")
		w.differ("0 1", "")
		w.resend(0, "accepted")
		w.sent("large small large")
		w.open("1")
	})
}
