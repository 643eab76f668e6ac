package webhook_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// downFor ends the service as a crash would, and lets a new one become ready some time later.
func (w *world) downFor(d time.Duration) (began, ended time.Time) {
	w.Close()
	began = time.Now()
	w.after(d)
	w.restart()
	w.TrackOutages()
	return began, time.Now()
}

func (w *world) outages(topic string) []openapi.HookOutage {
	w.t.Helper()
	s, err := w.DescribeSource(w.t.Context(), topic)
	w.must(err)
	return *s.Outages
}

// covers expects the newest outage to be this period, with a start that is at most so early.
func (w *world) covers(topic string, began, ended time.Time, early time.Duration) {
	w.t.Helper()
	newest := w.outages(topic)[0]
	from, _ := time.Parse(time.RFC3339, newest.From)
	to, _ := time.Parse(time.RFC3339, newest.To)
	if from.After(began) || began.Sub(from) > early || to.Before(ended) || to.Sub(ended) > time.Second {
		w.t.Fatalf("%+v, want from %v to %v", newest, began.UTC(), ended.UTC())
	}
}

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
		if got, f := w.outages("t"), w.finds("hook-outage")[0]; len(got) != 10 || f.Since != got[0].From {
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
		_, err := w.PutSource(w.t.Context(), "a", &openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "github"}, Secrets: []string{secret}})
		w.must(err)
		w.downFor(time.Second)
		w.finds("hook-outage")

		w.after(10 * time.Minute)
		w.must(w.engine.DeleteTopic(w.t.Context(), "a")) // which has the time
		w.after(time.Second)
		began, ended := w.downFor(time.Second)
		if w.covers("t", began, ended, time.Minute); len(w.outages("t")) != 4 {
			w.t.Errorf("%+v", w.outages("t"))
		}
		w.over("hook-outage")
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
