package webhook_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// setAgain gives a topic's source its secret anew, and returns the time.
func (w *world) setAgain(topic string) time.Time {
	w.t.Helper()
	_, err := w.PutSource(w.t.Context(), topic, &openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
	w.must(err)
	return time.Now()
}

func TestOutageAfterALostKeyLastsUntilTheSourceWorks(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.sourceOf("early", "stripe")
		w.sourceOf("late", "stripe")
		w.after(90 * time.Second)
		w.options.Key = newKey(w.t, "b")
		lost, _ := w.downFor(time.Second)
		w.after(10 * time.Minute)
		w.downFor(time.Second) // a restart does not end it
		w.after(10 * time.Minute)
		w.covers("early", lost, time.Now(), time.Minute)
		w.finds("secret-key")

		earlyWorks := w.setAgain("early")
		w.after(25 * time.Hour) // by then the restarts are no findings any more
		w.must(w.DeleteSource(w.t.Context(), "late"))
		w.after(time.Minute)
		lateWorks := w.setAgain("late")
		w.after(time.Minute)
		w.covers("early", lost, earlyWorks, time.Minute)
		w.covers("late", lost, lateWorks, time.Minute)
		whole := w.outages("late")
		if f := w.finds("hook-outage")[0]; len(whole) != 1 || f.Topic != "late" || !strings.Contains(f.Sentence, "from "+whole[0].From+" to "+whole[0].To) {
			w.t.Errorf("the outages are %+v, and the finding is %+v", whole, f)
		}

		began, ended := w.downFor(time.Second)
		if w.covers("late", began, ended, time.Minute); w.outages("late")[1] != whole[0] {
			w.t.Errorf("after another restart, the outages are %+v", w.outages("late"))
		}
	})
}

func TestOutageAfterAWrongKeyEndsWithTheRightOne(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.sourceOf("payments", "stripe")
		right := w.options.Key
		w.options.Key = newKey(w.t, "b")
		began, _ := w.downFor(time.Second)
		w.after(10 * time.Minute)
		w.options.Key = right
		_, ended := w.downFor(time.Second)
		w.after(time.Minute)
		w.covers("payments", began, ended, time.Minute)
		w.finds("hook-outage") // although Stripe rides out each of the two restarts
	})
}
