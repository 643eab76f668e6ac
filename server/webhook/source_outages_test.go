package webhook_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

func TestOutagesAreListedForRedelivery(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.source(openapi.SourceSettings{Preset: "github"}) // as by a release that wrote no time
		w.downFor(time.Hour)
		if got := w.outages("t"); len(got) != 0 {
			w.t.Fatalf("the first start knows of %+v", got)
		}

		for i := range 11 {
			w.after(time.Duration(17*i) * time.Second)
			began, ended := w.downFor(time.Minute)
			w.covers("t", began, ended, time.Minute)
		}

		w.after(30 * time.Second)
		w.BeginOutage()
		began := time.Now()
		w.after(2 * time.Minute) // it drains
		_, ended := w.downFor(time.Second)
		w.covers("t", began, ended, 0)
		if got, f := w.outages("t"), w.finds("hook-outage")[0]; len(got) != 10 || f.Since != got[9].From {
			w.t.Errorf("%+v, %+v", got, f)
		}

		w.BeginOutage() // only so that the clock may run without a write each minute
		w.after(time.Hour)
		w.over("hook-outage")
		w.after(24 * time.Hour)
		w.over("")
	})
}

func TestShortOutageIsOverIfAllSendersRetry(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.source(openapi.SourceSettings{Preset: "stripe"})
		w.downFor(4 * time.Minute)
		w.over("hook-outage")
		w.downFor(5 * time.Minute)
		w.finds("hook-outage")

		w.topic("a", 1)
		_, err := w.PutSource(w.t.Context(), "a",
			&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "github"}, Secrets: []string{secret}})
		w.must(err)
		w.downFor(time.Second)
		w.finds("hook-outage hook-outage") // a has missed this one, and t the five minutes

		w.after(10 * time.Minute)
		w.must(w.engine.DeleteTopic(w.t.Context(), "a")) // which has the time
		w.after(time.Second)
		began, ended := w.downFor(time.Second)
		if w.covers("t", began, ended, time.Minute); len(w.outages("t")) != 4 {
			w.t.Errorf("%+v", w.outages("t"))
		}
		w.finds("hook-outage") // the five minutes still count
	})
}

func TestQuickRestartsHideNoOutage(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.sourceOf("payments", "stripe")
		w.downFor(6 * time.Minute)
		long := w.outages("payments")[0]
		for range 3 * 10 { // three times what the list holds
			w.after(20 * time.Second)
			w.downFor(time.Second)
		}
		f := w.finds("hook-outage")[0]
		if f.Topic != "payments" || !strings.Contains(f.Sentence, "from "+long.From+" to "+long.To) {
			w.t.Errorf("after the outage %+v: %+v", long, f)
		}
		if got := w.outages("payments"); len(got) != 10 || got[9] != long {
			w.t.Errorf("the list has %+v, and lacks %+v", got, long)
		}

		w.after(time.Hour)
		w.downFor(time.Second)
		w.over("hook-outage")
		if f := w.AllFindings(w.t.Context())[0]; f.Since != long.From || strings.Contains(f.Advice, "nothing to redeliver") {
			w.t.Errorf("an hour later: %+v", f)
		}
	})
}

func TestMergedShortOutagesStayShort(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.sourceOf("payments", "stripe")
		for range 20 {
			w.after(2 * time.Minute)
			w.downFor(2 * time.Minute)
		}
		w.over("hook-outage")
	})
}

func TestOutageNamesTheTopicsThatMissedIt(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.TrackOutages()
		w.sourceOf("payments", "stripe")
		w.sourceOf("commits", "github")
		w.downFor(10 * time.Minute)
		if f := w.finds("hook-outage")[0]; !strings.Contains(f.Sentence, `for topics "commits", "payments" may`) {
			w.t.Errorf("%+v", f)
		}

		w.after(time.Minute)
		w.downFor(time.Second)
		w.after(time.Second)
		w.sourceOf("newer", "github")

		list, found := w.outages("commits"), w.finds("hook-outage hook-outage")
		for i, want := range []string{
			`for topic "commits" may have been turned away several times between ` + list[1].From + " and " + list[0].To,
			`for topic "payments" may have been turned away from ` + list[1].From + " to " + list[1].To,
		} {
			if !strings.Contains(found[i].Sentence, want) {
				w.t.Errorf("%q lacks %q", found[i].Sentence, want)
			}
		}
	})
}

// fillable is an engine whose disk can be full.
type fillable struct {
	*engine
	full atomic.Bool
}

func (e *fillable) Ready() error {
	if e.full.Load() {
		return store.Errorf(store.CodeStorageFull, "full")
	}
	return nil
}

func TestEngineThatIsNotReadyIsAnOutage(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		e := &fillable{engine: w.engine}
		w.Close()
		w.Service = webhook.Start(e, w.options)
		w.TrackOutages()
		w.source(openapi.SourceSettings{Preset: "github"})
		w.after(90 * time.Second)
		began := time.Now()
		e.full.Store(true)
		w.after(10 * time.Minute)
		e.full.Store(false)
		w.covers("t", began, time.Now(), time.Minute)
	})
}

// setAgain gives a topic's source its secret anew, and returns the time.
func (w *world) setAgain(topic string) time.Time {
	w.t.Helper()
	_, err := w.PutSource(w.t.Context(), topic,
		&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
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
		if f := w.finds("hook-outage")[0]; len(whole) != 1 || f.Topic != "late" ||
			!strings.Contains(f.Sentence, "from "+whole[0].From+" to "+whole[0].To) {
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
