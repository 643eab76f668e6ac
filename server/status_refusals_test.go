package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestRefusedAppendsAreSeen(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		serveJSON(s, http.MethodPost, "/topics/t/records", "1")
		serveJSON(s, http.MethodGet, "/topics/typo/records", "")
		serveJSON(s, http.MethodPost, "/topics/t/consumers/c/claim", "{")
		serveJSON(s, http.MethodPost, "/topics/"+store.TrialPrefix+"1/records", "1")
		wantFindings(t, nextStatus(t, s), "ok")

		for range 40 {
			serveJSON(s, http.MethodPost, "/topics/typo/records", "1")
		}
		time.Sleep(time.Second)
		serveJSON(s, http.MethodPost, "/topics/t/record", "1")
		d := nextStatus(t, s)
		wantFindings(t, d, "attention", `attention not-found One append to topic "t" was refused: 404`,
			`attention unknown-topic 40 appends to topic "typo" were refused: 404`)
		if f := d.Findings[1]; f.Topic != "typo" || f.Times != 40 || !strings.Contains(f.Advice, "Create the topic") {
			t.Errorf("finding = %+v, want topic typo, 40 times, and the advice to create it", f)
		}
		if d.Sentence != d.Findings[0].Sentence {
			t.Errorf("sentence = %q, want the first finding's, %q", d.Sentence, d.Findings[0].Sentence)
		}
		if _, events := openStatusStream(t, s, "?history=1").takeSamples(t); events[0].Totals.Refused != 41 {
			t.Errorf("Totals.Refused = %d, want 41", events[0].Totals.Refused)
		}

		time.Sleep(time.Hour)
		d = nextStatus(t, s)
		wantFindings(t, d, "ok", "over not-found", "over unknown-topic")
		if strings.Contains(d.Sentence, "Nothing lost") {
			t.Errorf("sentence = %q, want no claim that nothing was lost after refusals", d.Sentence)
		}

		serveJSON(s, http.MethodPost, "/topics/typo/records", "1")
		wantFindings(t, nextStatus(t, s), "attention", "attention unknown-topic One append", "over not-found")
	})
}

func TestRefusalsInManyTopicsAreBounded(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		for i := range 500 {
			serveJSON(s, http.MethodPost, fmt.Sprintf("/topics/u%d/records", i), "1")
		}

		findings, sum := nextStatus(t, s).Findings, int64(0)
		for _, f := range findings {
			sum += f.Times
		}
		if len(findings) != 51 || sum != 500 {
			t.Errorf("got %d findings with %d refusals, want 51 with 500", len(findings), sum)
		}
	})
}

// The strangers are unauthenticated clients that ask for unknown topics or paths.
func TestStrangersRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	for _, clustered := range []bool{false, true} {
		control := newAuthEnv(t).control
		synctest.Test(t, func(t *testing.T) {
			s, err := server.New(server.Options{Access: control})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Drain()

			st := memory.Open(memory.Options{})
			if _, err := st.CreateTopic(t.Context(), "hooks", 1, store.DefaultConfig()); err != nil {
				t.Fatal(err)
			}
			if clustered {
				s.Serve(storetest.Gateway{Engine: st})
			} else {
				s.Serve(st)
			}

			status := func() openapi.ServerStatus {
				time.Sleep(2 * time.Second)
				return decodeJSON[openapi.ServerStatus](t, strings.TrimPrefix(s.Status(), "event: status\ndata: "))
			}

			for i := range 100 {
				for _, path := range []string{"/topics/u%d/records", "/wp-%d.php", "/transactions?%d"} {
					serveJSON(s, http.MethodPost, fmt.Sprintf(path, i), "1")
				}
			}

			d := status()
			wantFindings(t, d, "ok", "over strangers 300 requests")
			if d.Sentence != "Ready." {
				t.Errorf("after strangers' requests: sentence = %q, want %q", d.Sentence, "Ready.")
			}

			serveJSON(s, http.MethodPost, "/topics/hooks/records", "1")
			wantFindings(t, status(), "attention", `attention unauthenticated One append to topic "hooks" was refused: 401`,
				"over strangers 300")
		})
	}
}

func TestMetricsOfRefusals(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.createTopic("t")
	l.doJSON("POST", "/topics/t/records", "1").wantStatus(401)
	l.doJSON("POST", "/topics/u/records", "1").wantStatus(401)
	l.doJSON("POST", "/topics/u/records", "1", l.root).wantStatus(404)

	text := string(l.get("/metrics", l.root).wantStatus(200).body)
	for _, line := range []string{
		`oncelog_appends_refused_total{code="unauthenticated"} 1`, `oncelog_appends_refused_total{code="unknown-topic"} 1`,
		`oncelog_appends_refused_total{code="too-large"} 0`, `oncelog_stranger_requests_total 1`,
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("the metrics lack the line %s", line)
		}
	}
}
