package endtoend

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// wantServerNamed runs a command with two servers. It expects a failure whose last line names the server at url and
// has the hint, and no advice to use --url.
func wantServerNamed(t *testing.T, url, hint string, args ...string) {
	t.Helper()
	var said strings.Builder
	code := runCommand(t.Context(), args, nil, io.Discard, &said)

	lines := strings.Split(strings.TrimSpace(said.String()), "\n")
	last := lines[len(lines)-1]
	if code != exitFailure || !strings.Contains(last, url+": ") || !strings.Contains(last, hint) || strings.Contains(last, "--url") {
		t.Errorf("%q: got exit code %d and %q, want 1, %s and %q", args, code, &said, url, hint)
	}
}

func TestCopyAndRelayNameTheServerThatRefuses(t *testing.T) {
	t.Parallel()
	open, guarded := newServerProcess(t), newServerWithAuth(t)
	for _, g := range []*serverProcess{open, guarded} {
		g.createTopic("t", 1, openapi.TopicConfig{})
	}
	weak := writeTempFile(t, guarded.createToken("--scope", "consume", "--name", "other", "--topic-prefix", "other"))
	foreign := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(foreign.Close)

	for _, command := range [][]string{{"copy"}, {"relay", "--name", "edge"}} {
		want := func(url, hint string, args ...string) {
			t.Helper()
			wantServerNamed(t, url, hint, append(args, command[1:]...)...)
		}
		name := command[0]

		want(guarded.url, "for <from> with --token-file", name, guarded.url, open.url, "t")
		want(guarded.url, "for <to> with --to-token-file", name, open.url, guarded.url, "t")
		want(guarded.url, "sets the token for <from>", name, guarded.url, open.url, "t", "--token-file", weak)
		want(guarded.url, "--to-token-file sets", name, open.url, guarded.url, "t", "--to-token-file", weak)
		want(guarded.url, "no-such-file", name, open.url, guarded.url, "t", "--to-token-file", "no-such-file")
		want(foreign.URL, "check the URL <from>", name, foreign.URL, open.url, "t")
		want(foreign.URL, "check the URL <to>", name, open.url, foreign.URL, "t")
		want(open.url, "unknown-topic", name, open.url, guarded.url, "missing", "--to-token-file", weak)

		wantExit(t, exitFailure, "(<to>)", append([]string{name, open.url, "ftp://host", "t"}, command[1:]...)...)
		wantExit(t, exitFailure, "the argument <from> is empty", append([]string{name, "", open.url, "t"}, command[1:]...)...)
	}
}

func TestCopyNamesTheServerThatItCannotReach(t *testing.T) {
	t.Parallel()
	g, stopped := newServerProcess(t), newServerProcess(t)
	stopped.stop()
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(untrusted.Close)

	wantServerNamed(t, stopped.url, "check the URL <from>", "copy", stopped.url, g.url, "--give-up-after", "1ms")
	wantServerNamed(t, stopped.url, "check the URL <to>", "copy", g.url, stopped.url, "--give-up-after", "1ms")
	wantServerNamed(t, untrusted.URL, "--ca-file", "copy", g.url, untrusted.URL, "--give-up-after", "1ms")

	withPassword := strings.Replace(stopped.url, "//", "//anna:secret@", 1)
	wantServerNamed(t, strings.Replace(withPassword, "secret", "xxxxx", 1), "<to>", "copy", g.url, withPassword, "--give-up-after", "1ms")
}

// One of the servers refuses the nth request of a first or a second run, for each n until no request is left.
func TestCopyNamesTheServerAtEveryStage(t *testing.T) {
	t.Parallel()
	servers := [2]*serverProcess{newServerProcess(t), newServerProcess(t)}
	for side, g := range servers {
		var untilRefusal atomic.Int64
		urls := [2]string{servers[0].url, servers[1].url}
		urls[side] = startInterceptingProxy(t, g, func(w http.ResponseWriter, _ *http.Request) bool {
			refuses := untilRefusal.Add(-1) == 0
			if refuses {
				w.WriteHeader(http.StatusForbidden)
			}
			return refuses
		})

		for n := int64(1); untilRefusal.Load() <= 0; n++ {
			topic := "t" + strconv.Itoa(side) + "-" + strconv.FormatInt(n, 10)
			servers[0].createTopic(topic, 1, openapi.TopicConfig{})
			untilRefusal.Store(n)

			for range 2 {
				servers[0].appendRecords(topic, 0, textRecord("a"))
				var said strings.Builder
				code := runCommand(t.Context(), []string{"copy", urls[0], urls[1], topic}, nil, io.Discard, &said)

				mentionsRefusal := code != exitOK || strings.Contains(said.String(), "403")
				if mentionsRefusal && !strings.Contains(said.String(), urls[side]+": ") {
					t.Errorf("request %d to %s was refused: got %q, want that URL in it", n, urls[side], &said)
				}
			}
		}
	}
}

func TestForwardNamesTheServerThatRefuses(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t)
	wantServerNamed(t, g.url, "--token-file", "forward", "t", g.url+"/unused", "--url", g.url)
}
