package endtoend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// streamRace writes, closes and follows one stream after another, and retries through server failures.
type streamRace struct {
	t       *testing.T
	ctx     context.Context // bounds the retries of the whole test
	http    *http.Client
	url     atomic.Pointer[string]
	started atomic.Int64
	ended   atomic.Int64
}

// raceStreams runs races against a server until disturb returns. disturb calls progress to direct the races to a URL
// and wait until ten more streams have ended.
func raceStreams(t *testing.T, url string, disturb func(progress func(url string))) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	r := &streamRace{t: t, ctx: ctx, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	r.url.Store(&url)
	var over atomic.Bool
	var all sync.WaitGroup
	defer func() { cancel(); all.Wait(); r.http.CloseIdleConnections() }()

	for range 6 {
		all.Go(func() {
			for !over.Load() && ctx.Err() == nil {
				r.run(fmt.Sprint("/topics/chat.", r.started.Add(1), "/records"))
				r.ended.Add(1)
			}
		})
	}

	disturb(func(url string) {
		r.url.Store(&url)
		for goal := r.ended.Load() + 10; r.ended.Load() < goal && ctx.Err() == nil; {
			time.Sleep(time.Millisecond)
		}
	})

	over.Store(true)
	all.Wait()
	t.Logf("%d streams", r.ended.Load())
}

// ask repeats a request until it gets a status below 500. A value is posted with itself as its idempotency key.
func (r *streamRace) ask(path, value string) (status int, body []byte) {
	method := http.MethodGet
	if value != "" {
		method = http.MethodPost
	}

	for ; r.ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		req, _ := http.NewRequestWithContext(r.ctx, method, *r.url.Load()+path, strings.NewReader(value))
		req.Header.Set("Idempotency-Key", value)
		resp, err := r.http.Do(req)
		if err != nil {
			continue
		}
		body, err = io.ReadAll(resp.Body)
		if errors.Join(err, resp.Body.Close()) == nil && resp.StatusCode < http.StatusInternalServerError {
			return resp.StatusCode, body
		}
	}

	return 0, []byte("no response in time")
}

// run lets several writers append until the stream is closed. The first one closes it with its fifth record.
func (r *streamRace) run(path string) {
	const writers, last = 3, "0-4"
	var acked [writers][]string
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for n := 0; ; n++ {
				value := fmt.Sprint(w, "-", n)
				status, body := r.ask(fmt.Sprint(path, "?close=", value == last), value)
				if status != http.StatusOK {
					if !strings.Contains(string(body), `"topic-closed"`) {
						r.t.Errorf("%s: append %s: got %d %s, want 200 or topic-closed", path, value, status, body)
					}
					return
				}
				acked[w] = append(acked[w], value)
			}
		})
	}

	followed := r.follow(path)
	all.Wait()
	stored, want := r.follow(path), slices.Concat(acked[:]...)
	if !slices.Equal(followed, stored) {
		r.t.Errorf("%s: the follower got %q, want the stored %q", path, followed, stored)
	}
	if slices.Index(stored, last) != len(stored)-1 {
		r.t.Errorf("%s: stored %q, want %q only at the end", path, stored, last)
	}
	if !slices.Equal(slices.Sorted(slices.Values(stored)), slices.Sorted(slices.Values(want))) {
		r.t.Errorf("%s: stored %q, want the acknowledged %q in any order", path, stored, want)
	}
}

// follow returns the values of a stream up to the response that says that it is closed.
func (r *streamRace) follow(path string) (values []string) {
	for cursor := ""; ; {
		status, body := r.ask(path+"?waitMs=60000&untilClosed=true"+cursor, "")
		var list openapi.TopicRecordList
		if status != http.StatusOK || json.Unmarshal(body, &list) != nil {
			r.t.Errorf("%s: read: got %d %s, want 200 and a list of records", path, status, body)
			return values
		}
		for _, record := range list.Records {
			values = append(values, *record.ValueText)
		}
		if cursor = "&cursor=" + list.Cursor; list.Closed {
			return values
		}
	}
}

// TestClosingRacesWithKills checks that nothing is stored after a stream is closed, and that no reader sees the end
// before the last record.
func TestClosingRacesWithKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t, "--stream-prefix", "chat.")
	raceStreams(t, g.url, func(progress func(string)) {
		for range 15 {
			progress(g.url)
			g.restart(true)
		}
	})
}

// TestMinIOClosingRacesWithTakeovers is the same for servers that take over from a writer, which is killed or still answers.
func TestMinIOClosingRacesWithTakeovers(t *testing.T) {
	p, flags := newStoreInMinIO(t), []string{"--stream-prefix", "chat.", "--take-over-after", "0s"}
	writer := p.startWriter(flags...)
	raceStreams(t, writer.url, func(progress func(string)) {
		for _, kill := range []bool{true, false, true, false} {
			progress(writer.url)
			if kill {
				writer.kill()
			}
			replaced := writer
			writer = p.startWriter(flags...)
			replaced.exitCode()
		}
		progress(writer.url)
	})
}

func TestStreamPrefixFlag(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--stream-prefix", "chat.", "--stream-prefix", "job-=1d2h, kept.=0s", "--stream-prefix",
		"brief.=1ms", "--retention-interval", "10ms")
	limits, err := g.client.Limits(t.Context())
	const want = "[{chat. 86400000} {job- 93600000} {kept. 0} {brief. 1}]"
	if got := fmt.Sprint(limits.StreamPrefixes); err != nil || got != want {
		t.Errorf("got prefixes %s and error %v, want %s", got, err, want)
	}

	g.createTopic("brief.1", 1, openapi.TopicConfig{ExpireAfterMs: new(int64(300))})
	awaitResponse(t, g.url+"/topics/brief.1", "unknown-topic")

	for wantStderr, flags := range map[string][]string{
		"is not a time":     {"chat.=soon"},
		"at least 1ms":      {"chat.=-1s"},
		"a topic's name":    {"chat.*"},
		"work with --kafka": {"chat.", "--kafka", reserveAddress(t)},
	} {
		wantExit(t, exitUsage, wantStderr,
			append([]string{"serve", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--stream-prefix"}, flags...)...)
	}
}
