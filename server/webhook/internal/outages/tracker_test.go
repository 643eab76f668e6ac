package outages

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// oneSource is a server's only webhook source.
type oneSource struct{ only Source }

func (s oneSource) First() (Source, bool)              { return s.only, true }
func (s oneSource) Find(topicID string) (Source, bool) { return s.only, topicID == s.only.TopicID }
func (s oneSource) All() []Source                      { return []Source{s.only} }

func (s oneSource) Undecryptable() []Source {
	return slices.DeleteFunc(s.All(), func(src Source) bool { return !src.Undecryptable })
}

// server runs one Tracker after the other on the same engine, in virtual time.
type server struct {
	*Tracker
	t      *testing.T
	engine store.Engine
	source Source
	crash  context.CancelFunc
}

func withServer(t *testing.T, test func(*server)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		engine := memory.Open(memory.Options{})
		topic, err := engine.CreateTopic(t.Context(), "t", 1, store.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		s := &server{t: t, engine: engine, source: Source{Topic: topic.Name, TopicID: topic.ID}, crash: func() {}}
		s.restartAfter(0)
		test(s)
	})
}

// restartAfter ends the Tracker without a final heartbeat, and starts a new one some time later.
func (s *server) restartAfter(d time.Duration) {
	s.crash()
	time.Sleep(d)
	s.Tracker = NewTracker(Config{
		Engine: s.engine, Settings: settings.New(func() store.Engine { return s.engine }, func([]store.Setting) {}),
		Sources: oneSource{s.source}, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
	ctx, crash := context.WithCancel(s.t.Context())
	s.crash = crash
	s.Start(ctx)
}

// wantOutageSince expects exactly one outage, which has lasted until now.
func (s *server) wantOutageSince(from time.Time) {
	s.t.Helper()
	want := []openapi.HookOutage{{From: codec.FormatTime(from), To: codec.FormatTime(time.Now())}}
	if got := s.List(s.t.Context(), s.source.TopicID); !slices.Equal(got, want) {
		s.t.Fatalf("the outages are %+v, want %+v", got, want)
	}
}

func TestOutageRunsFromStopToStart(t *testing.T) {
	withServer(t, func(s *server) {
		time.Sleep(10 * time.Minute)
		if got := s.List(s.t.Context(), s.source.TopicID); len(got) > 0 {
			s.t.Fatalf("a healthy server has the outages %+v, want none", got)
		}

		s.Stop(s.t.Context())
		stopped := time.Now()
		s.restartAfter(time.Minute)
		s.wantOutageSince(stopped)

		for later, level := range map[time.Duration]string{0: "attention", attentionPeriod: "over"} {
			f := s.Findings(s.t.Context(), time.Now().Add(later))
			if len(f) != 1 || f[0].Level != level || !strings.Contains(f[0].Sentence, `topic "t"`) {
				s.t.Errorf("after %v, the findings are %+v, want one for topic t with the level %s", later, f, level)
			}
		}
	})
}

func TestOutageAfterACrashBeginsAtTheLastHeartbeat(t *testing.T) {
	withServer(t, func(s *server) {
		heartbeat := time.Now()
		time.Sleep(heartbeatInterval / 2)
		s.restartAfter(time.Minute)
		s.wantOutageSince(heartbeat)
	})
}

func TestDecryptionOutageJoinsTheRestartsAroundIt(t *testing.T) {
	withServer(t, func(s *server) {
		began := time.Now()
		s.source.Undecryptable = true
		s.restartAfter(time.Second)
		time.Sleep(10 * time.Minute)
		s.wantOutageSince(began)

		s.source.Undecryptable = false
		s.restartAfter(time.Second)
		s.wantOutageSince(began)
	})
}

func TestFullListMergesOutagesInsteadOfDroppingThem(t *testing.T) {
	t.Parallel()
	long := outage{From: 0, To: time.Hour.Milliseconds()}
	list := []outage{long}
	for i := range int64(3 * maxOutages) {
		from := long.To + (i+1)*time.Minute.Milliseconds()
		list = prependOutage(list, outage{From: from, To: from + 1000})
	}

	if len(list) != maxOutages {
		t.Fatalf("got %d outages, want %d", len(list), maxOutages)
	}
	if oldest := list[maxOutages-1]; oldest != long {
		t.Errorf("the oldest outage is %+v, want %+v", oldest, long)
	}
	if slices.ContainsFunc(list[:maxOutages-1], func(o outage) bool { return !o.isShort() }) {
		t.Errorf("the list is %+v, want all but the oldest outage to be short", list)
	}
}

func TestTopicsInAFindingAreLimited(t *testing.T) {
	t.Parallel()
	got := describeTopics(slices.Repeat([]string{"t"}, maxTopicsInOutageFinding+2))
	if want := "topics " + strings.Repeat(`"t", `, maxTopicsInOutageFinding-1) + `"t" and 2 more`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
