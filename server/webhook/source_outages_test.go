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
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.putSource(openapi.SourceSettings{Preset: "github"}) // as by a release that wrote no time
		w.crashFor(time.Hour)
		if got := w.outages("t"); len(got) != 0 {
			w.t.Fatalf("after the first startup, the outages are %+v, want none", got)
		}

		for i := range 11 {
			w.advance(time.Duration(17*i) * time.Second)
			began, ended := w.crashFor(time.Minute)
			w.wantNewestOutage("t", began, ended, time.Minute)
		}

		w.advance(30 * time.Second)
		w.BeginOutage()
		began := time.Now()
		w.advance(2 * time.Minute) // it drains
		_, ended := w.crashFor(time.Second)
		w.wantNewestOutage("t", began, ended, 0)
		if got, f := w.outages("t"), w.wantFindings("hook-outage")[0]; len(got) != 10 || f.Since != got[9].From {
			w.t.Errorf("got the outages %+v and the finding %+v, want 10, and a finding since the oldest", got, f)
		}

		w.BeginOutage() // only so that the clock may run without a write each minute
		w.advance(time.Hour)
		w.wantPastFindings("hook-outage")

		w.advance(24 * time.Hour)
		w.wantPastFindings("")
	})
}

func TestShortOutageIsOverIfAllSendersRetry(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.putSource(openapi.SourceSettings{Preset: "stripe"})
		w.crashFor(4 * time.Minute)
		w.wantPastFindings("hook-outage")

		w.crashFor(5 * time.Minute)
		w.wantFindings("hook-outage")

		w.createTopic("a", 1)
		_, err := w.PutSource(w.t.Context(), "a",
			&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "github"}, Secrets: []string{secret}})
		w.must(err)
		w.crashFor(time.Second)
		w.wantFindings("hook-outage hook-outage") // a has missed this one, and t the five minutes

		w.advance(10 * time.Minute)
		w.must(w.engine.DeleteTopic(w.t.Context(), "a")) // which has the time
		w.advance(time.Second)
		began, ended := w.crashFor(time.Second)
		w.wantNewestOutage("t", began, ended, time.Minute)
		if len(w.outages("t")) != 4 {
			w.t.Errorf("got the outages %+v, want 4", w.outages("t"))
		}
		w.wantFindings("hook-outage") // the five minutes still count
	})
}

func TestOutageDoesNotVouchForASourceThatWasReplaced(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("billing", "stripe")
		w.createTopicWithSource("commits", "github")
		w.crashFor(time.Minute)
		w.wantFindings("hook-outage")

		w.advance(time.Minute)
		w.must(w.engine.DeleteTopic(w.t.Context(), "commits"))
		w.advance(time.Minute)
		w.wantPastFindings("hook-outage")
		if advice := w.AllFindings(w.t.Context())[0].Advice; !strings.Contains(advice, "have it redeliver") {
			w.t.Errorf("after the deletion, the advice is %q, want a redelivery for a former source", advice)
		}

		w.createTopicWithSource("commits", "github")
		w.wantPastFindings("hook-outage")
		advice := w.AllFindings(w.t.Context())[0].Advice
		if !strings.Contains(advice, `created topic "commits"`) || strings.Contains(advice, "retry by themselves") {
			w.t.Errorf("the advice is %q, want it to name the topic commits, and to promise no retries", advice)
		}
	})
}

func TestNewSourceHasNoEarlierOutage(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("payments", "stripe")
		w.createTopic("older", 1)
		w.crashFor(10 * time.Minute)

		w.advance(time.Second)
		w.createTopicWithSource("newer", "stripe")
		w.resetSecret("older")
		for _, topic := range []string{"older", "newer"} {
			if got := w.outages(topic); len(got) != 0 {
				w.t.Errorf("the new source of %s has the outages %+v, want none", topic, got)
			}
		}

		// A source that is replaced or updated is not new.
		w.resetSecret("payments")
		w.must(w.UpdateSource(w.t.Context(), "payments", &openapi.UpdateSourceRequest{}, nil))
		if got := w.outages("payments"); len(got) != 1 {
			w.t.Errorf("the updated source has the outages %+v, want one", got)
		}
		if f := w.wantFindings("hook-outage")[0]; f.Topic != "payments" {
			w.t.Errorf("got the finding %+v, want it to name only the topic payments", f)
		}
	})
}

// The status page keeps reporting an outage, however many restarts follow it.
func TestQuickRestartsHideNoOutage(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("payments", "stripe")
		w.crashFor(6 * time.Minute)
		long := w.outages("payments")[0]
		for range 3 * 10 { // three times what the list holds
			w.advance(20 * time.Second)
			w.crashFor(time.Second)
		}
		f := w.wantFindings("hook-outage")[0]
		if f.Topic != "payments" || !strings.Contains(f.Sentence, "from "+long.From+" to "+long.To) {
			w.t.Errorf("after the outage %+v, the finding is %+v, want it to name that period and the topic payments",
				long, f)
		}
		if got := w.outages("payments"); len(got) != 10 || got[9] != long {
			w.t.Errorf("got the outages %+v, want 10 that end with %+v", got, long)
		}

		w.advance(time.Hour)
		w.crashFor(time.Second)
		w.wantPastFindings("hook-outage")
		f = w.AllFindings(w.t.Context())[0]
		if f.Since != long.From || strings.Contains(f.Advice, "retry by themselves") {
			w.t.Errorf("an hour later, the finding is %+v, want it to still report the long outage", f)
		}
	})
}

func TestMergedShortOutagesStayShort(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("payments", "stripe")
		for range 20 {
			w.advance(2 * time.Minute)
			w.crashFor(2 * time.Minute)
		}
		w.wantPastFindings("hook-outage")
	})
}

func TestOutageNamesTheTopicsThatMissedIt(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("payments", "stripe")
		w.createTopicWithSource("commits", "github")
		w.crashFor(10 * time.Minute)
		if f := w.wantFindings("hook-outage")[0]; !strings.Contains(f.Sentence, `for topics "commits", "payments" may`) {
			w.t.Errorf("got the finding %+v, want it to name both topics", f)
		}

		w.advance(time.Minute)
		w.crashFor(time.Second)
		w.advance(time.Second)
		w.createTopicWithSource("newer", "github")

		list, found := w.outages("commits"), w.wantFindings("hook-outage hook-outage")
		for i, want := range []string{
			`for topic "commits" may have been turned away several times between ` + list[1].From + " and " + list[0].To,
			`for topic "payments" may have been turned away from ` + list[1].From + " to " + list[1].To,
		} {
			if !strings.Contains(found[i].Sentence, want) {
				w.t.Errorf("got the sentence %q, want %q in it", found[i].Sentence, want)
			}
		}
	})
}

// fillableEngine is an engine whose disk can be full.
type fillableEngine struct {
	*engine
	full atomic.Bool
}

func (e *fillableEngine) Ready() error {
	if e.full.Load() {
		return store.Errorf(store.CodeStorageFull, "full")
	}
	return nil
}

func TestEngineThatIsNotReadyIsAnOutage(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		e := &fillableEngine{engine: w.engine}
		w.Close()
		w.Service = webhook.Start(e, w.options)
		w.TrackOutages()
		w.putSource(openapi.SourceSettings{Preset: "github"})
		w.advance(90 * time.Second)
		began := time.Now()
		e.full.Store(true)
		w.advance(10 * time.Minute)
		e.full.Store(false)
		w.wantNewestOutage("t", began, time.Now(), time.Minute)
	})
}

// resetSecret gives a topic's source its secret anew, and returns the time.
func (w *webhookEnv) resetSecret(topic string) time.Time {
	w.t.Helper()
	_, err := w.PutSource(w.t.Context(), topic,
		&openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: []string{secret}})
	w.must(err)
	return time.Now()
}

// The outage is the period whose webhooks must be redelivered, and the key is the server's secret key.
func TestOutageAfterALostKeyLastsUntilTheSourceWorks(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("early", "stripe")
		w.createTopicWithSource("late", "stripe")
		w.advance(90 * time.Second)
		w.options.Key = newKey(w.t, "b")
		lost, _ := w.crashFor(time.Second)
		w.advance(10 * time.Minute)
		w.crashFor(time.Second) // a restart does not end it
		w.advance(10 * time.Minute)
		w.wantNewestOutage("early", lost, time.Now(), time.Minute)
		w.wantFindings("secret-key")

		earlyWorks := w.resetSecret("early")
		w.advance(25 * time.Hour) // by then the restarts are no findings any more
		w.must(w.DeleteSource(w.t.Context(), "late"))
		w.advance(time.Minute)
		lateWorks := w.resetSecret("late")
		w.advance(time.Minute)
		w.wantNewestOutage("early", lost, earlyWorks, time.Minute)
		w.wantNewestOutage("late", lost, lateWorks, time.Minute)
		whole := w.outages("late")
		if f := w.wantFindings("hook-outage")[0]; len(whole) != 1 || f.Topic != "late" ||
			!strings.Contains(f.Sentence, "from "+whole[0].From+" to "+whole[0].To) {
			w.t.Errorf("got the outages %+v and the finding %+v, want one outage, and a finding for late with its period",
				whole, f)
		}

		began, ended := w.crashFor(time.Second)
		w.wantNewestOutage("late", began, ended, time.Minute)
		if w.outages("late")[1] != whole[0] {
			w.t.Errorf("after another restart, the outages are %+v, want the second to be %+v",
				w.outages("late"), whole[0])
		}
	})
}

func TestOutageAfterAWrongKeyEndsWithTheRightOne(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.TrackOutages()
		w.createTopicWithSource("payments", "stripe")
		right := w.options.Key
		w.options.Key = newKey(w.t, "b")
		began, _ := w.crashFor(time.Second)
		w.advance(10 * time.Minute)
		w.options.Key = right
		_, ended := w.crashFor(time.Second)
		w.advance(time.Minute)
		w.wantNewestOutage("payments", began, ended, time.Minute)
		w.wantFindings("hook-outage") // although Stripe rides out each of the two restarts
	})
}
