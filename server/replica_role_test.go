package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
)

const forWriter = "Oncelog-Role: writer"

func TestOnlyTheWriterServesRequestsForTheWriter(t *testing.T) {
	t.Parallel()
	refuses := func(e *env, method, path string, headers ...string) {
		t.Helper()
		a := e.unchecked().do(method, path, "", headers...).wantStatus(http.StatusServiceUnavailable)
		if p := decodeBody[openapi.Problem](a); p.Code != "not-ready" || p.Outcome != openapi.Unknown || !p.Retryable {
			t.Errorf("%s %s = %s, want a retryable not-ready with an unknown outcome", method, path, a.body)
		}
	}

	starting := newEnvWithoutStore(t, withReplica(store.RoleStarting, ""))
	standby := newEnvWithoutStore(t, withReplica(store.RoleStandby, ""))
	standby.server.StandBy()
	replaced := newAuthEnv(t, withReplica(store.RoleStopped, "")) // it requires a token, and gets none

	for _, e := range []*env{starting, standby, replaced.env} {
		for _, path := range []string{"/", "/livez", "/readyz", "/metrics", "/events", "/version", "/topics", "/nowhere"} {
			refuses(e, http.MethodGet, path, forWriter)
		}
		for _, path := range []string{"/topics/t/records", "/hooks/t", "/tickets"} {
			refuses(e, http.MethodPost, path, forWriter)
		}
		refuses(e, http.MethodGet, "/livez", "Oncelog-Role: Writer, writer")
		e.get("/livez").wantStatus(http.StatusOK)
	}

	metrics := string(standby.get("/metrics").body)
	if !strings.Contains(metrics, "oncelog_stranger_requests_total 0") {
		t.Error("oncelog_stranger_requests_total is not 0, want the standby not to count the proxy's requests")
	}

	newEnv(t, withReplica(store.RoleWriter, "")).get("/topics", forWriter).wantStatus(http.StatusOK)
	newEnv(t).get("/topics", forWriter).wantStatus(http.StatusOK)
	// Without a bucket, a server is the writer from startup.
	newEnvWithoutStore(t).get("/livez", forWriter).wantStatus(http.StatusOK)
}

func TestStatusTellsOfSilenceAndTakeover(t *testing.T) {
	t.Parallel()
	writer := func(ago time.Duration, clean bool) fixedReplica {
		return fixedReplica{
			Role: store.RoleWriter, Takeover: store.Takeover{At: time.Now().Add(-ago), From: "node-1", Clean: clean},
		}
	}

	for name, c := range map[string]struct {
		replica                fixedReplica
		level, wantText, codes string
	}{
		"an idle writer": {fixedReplica{Role: store.RoleStandby, Silence: 5 * time.Second}, "ok", "Standing by.", ""},
		"a silent writer": {
			fixedReplica{Role: store.RoleStandby, Silence: 8 * time.Second}, "trouble", "silent", "writer-silent",
		},
		"the first writer":   {fixedReplica{Role: store.RoleWriter}, "ok", "Ready.", ""},
		"after a crash":      {writer(time.Minute, false), "attention", "has taken over", "took-over"},
		"after a clean stop": {writer(time.Minute, true), "ok", "has taken over", "took-over"},
		"hours later":        {writer(2*time.Hour, false), "ok", "Ready.", "took-over"},
		"days later":         {writer(48*time.Hour, false), "ok", "Ready.", ""},
	} {
		start := newEnv
		if c.replica.Role == store.RoleStandby {
			start = newEnvWithoutStore
		}

		e := start(t, func(o *server.Options) { o.Replica = c.replica })
		e.server.StandBy()
		_, status := firstSampleAndStatus(t, e)
		e.server.Drain()

		codes := ""
		for _, f := range status.Findings {
			codes += f.Code
		}
		if status.Level != c.level || !strings.Contains(status.Sentence, c.wantText) || codes != c.codes {
			t.Errorf("%s: status = %+v, want level %s, %q and the findings %q", name, status, c.level, c.wantText, c.codes)
		}
	}
}
