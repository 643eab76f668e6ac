package produce

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// lockedOutput is a command's standard error, which a server's handlers may read meanwhile.
type lockedOutput struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *lockedOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *lockedOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// produceBehindProxy runs c against a server with two partitions for each topic, and returns the command's output.
// intercept gets each request and the output so far, and returns true if it has responded in place of the server.
func produceBehindProxy(
	t *testing.T, c Cmd, lines string, intercept func(w http.ResponseWriter, r *http.Request, output string) bool,
) (string, error) {
	t.Helper()
	api, err := server.New(server.Options{AutoCreateTopics: 2})
	if err != nil {
		t.Fatal(err)
	}
	api.Serve(memory.Open(memory.Options{}))
	defer api.Drain()

	var output lockedOutput
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(w, r, output.String()) {
			api.ServeHTTP(w, r)
		}
	}))
	defer front.Close()

	c.Topic, c.Input, c.GiveUpAfter, c.URL = "t", "lines", cmp.Or(c.GiveUpAfter, time.Minute), front.URL
	client, err := c.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.CloseIdleConnections()

	err = c.Run(t.Context(), cli.NewStdio(fileWith(t, lines), &output, &output), client)
	return output.String(), err
}

// fileWith returns an open file with the given text. Unlike other input, a file is always divided into the same batches.
func fileWith(t *testing.T, text string) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

// produceDuringOutage produces a line, and returns the command's output. The requests to one route get the response of
// refuse, until the command says that it is retrying.
func produceDuringOutage(t *testing.T, route string, refuse func(http.ResponseWriter)) (string, error) {
	t.Helper()
	c := Cmd{Partition: new(0)}
	return produceBehindProxy(t, c, "one\n", func(w http.ResponseWriter, r *http.Request, output string) bool {
		isRefused := strings.HasSuffix(r.URL.Path, route) && !strings.Contains(output, "retrying")
		if isRefused {
			refuse(w)
		}
		return isRefused
	})
}

func writeProblem(w http.ResponseWriter, status int, code producer.Code, retryable bool) {
	w.Header().Set("Content-Type", openapi.ProblemContentType)
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"code":%q,"detail":%[1]q,"outcome":"not-applied","retryable":%t}`, string(code), retryable)
}

// The topic's lookup and the first two appends exceed a quota. An outage follows, and then the quota again.
func TestProduceMentionsAQuotaOnce(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{"", "each:digest"} {
		var lookups, appends atomic.Int32
		c := Cmd{Partition: new(0), IdempotencyKeyFrom: strings.Fields(keys)}
		output, err := produceBehindProxy(t, c, "1\n", func(w http.ResponseWriter, r *http.Request, output string) bool {
			isAppend := r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/topics/")
			switch {
			case !isAppend && lookups.Add(1) > 1, isAppend && appends.Load() == 3:
				return false
			case isAppend && appends.Load() == 2 && !strings.Contains(output, "Bad Gateway"):
				w.WriteHeader(http.StatusBadGateway)
				return true
			case isAppend:
				appends.Add(1)
			}
			writeProblem(w, http.StatusTooManyRequests, producer.CodeRateLimited, true)
			return true
		})

		lines := strings.Split(strings.TrimSpace(output), "\n")
		want := []string{"rate-limited", "Bad Gateway", "the server answers again", "1 record stored"}
		if err != nil || !slices.EqualFunc(lines, want, strings.Contains) {
			t.Errorf("with the keys %q: got %v and the output %q, want one line for each of %q", keys, err, output, want)
		}
	}
}

// A quota would admit the first parallel batches at once, and the next ones would time out while it pays for those.
func TestProduceWithIdempotencyKeysBeginsWithASmallBacklog(t *testing.T) {
	t.Parallel()
	var lines strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&lines, "{\"id\":%d,\"text\":%q}\n", i, strings.Repeat("x", 1000))
	}

	var sent atomic.Int64
	c := Cmd{IdempotencyKeyFrom: []string{"each:/id"}, KeyFrom: "body:/id", BatchBytes: new(cli.ByteSize(400 << 10))}
	output, _ := produceBehindProxy(t, c, lines.String(), func(w http.ResponseWriter, r *http.Request, _ string) bool {
		if r.Method != http.MethodPost {
			return false
		}
		n, _ := io.Copy(io.Discard, r.Body)
		sent.Add(n)

		time.Sleep(50 * time.Millisecond) // a parallel request arrives meanwhile
		writeProblem(w, http.StatusForbidden, producer.CodeForbidden, false)
		return true
	})

	const limit = initialBacklogBytes + 2000 // the backlog does not count line breaks
	if n := sent.Load(); n == 0 || n > limit {
		t.Errorf("the import began with %d bytes, want 1 to %d; it said %q", n, limit, output)
	}
}

func TestProduceTellsOfAnOutage(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"/batches", "/producers"} {
		output, err := produceDuringOutage(t, route, func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) })

		for _, want := range []string{"Bad Gateway", "retrying for up to 1m", "the server answers again", "1 record stored"} {
			if err != nil || strings.Count(output, want) != 1 {
				t.Errorf("while %s fails: got %v and the output %q, want it to say %q once", route, err, output, want)
			}
		}
	}
}

func TestOutagesAreRecognisedByTheirAttributes(t *testing.T) {
	t.Parallel()
	var output strings.Builder
	watcher := &outageWatcher{failing: map[int]bool{}}
	watcher.retrier.PrepareRetries(&output, func(error) bool { return false })
	log := slog.New(outageLogHandler{watcher})

	log.WarnContext(t.Context(), "another warning", slog.Any("error", errors.New("unrelated")))
	log.WarnContext(t.Context(), "reworded", slog.Any("error", errors.New("refused")), slog.Duration("outage", time.Second))
	log.InfoContext(t.Context(), "reworded too", slog.Duration("outage", time.Minute))

	lines := strings.Split(strings.TrimSpace(output.String()), "\n")
	if want := []string{"refused", "the server answers again"}; !slices.EqualFunc(lines, want, strings.Contains) {
		t.Errorf("got the output %q, want one line for each of %q", lines, want)
	}
}

func TestProduceStopsWhenTheJWTInItsEnvironmentExpires(t *testing.T) {
	t.Setenv("ONCELOG_TOKEN", "an.expired.jwt")
	output, err := produceDuringOutage(t, "/batches", func(w http.ResponseWriter) {
		writeProblem(w, http.StatusUnauthorized, producer.CodeUnauthenticated, true)
	})

	isRefused := errors.Is(err, producer.CodeUnauthenticated) && !errors.Is(err, producer.CodeDeliveryTimeout)
	if !isRefused || !strings.Contains(cli.FormatError(err), "--token-file") {
		t.Errorf("got %v and the output %q, want an immediate error that names --token-file", err, output)
	}
}

func TestProduceSaysIfAQuotaMadeItGiveUp(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{"", "each:digest"} {
		for code, status := range map[producer.Code]int{
			producer.CodeRateLimited: http.StatusTooManyRequests,
			"unavailable":            http.StatusServiceUnavailable,
		} {
			t.Run(keys+" "+string(code), func(t *testing.T) {
				t.Parallel()
				c := Cmd{Partition: new(0), IdempotencyKeyFrom: strings.Fields(keys), GiveUpAfter: 2 * time.Second}
				output, err := produceBehindProxy(t, c, "1\n", func(w http.ResponseWriter, r *http.Request, _ string) bool {
					isAppend := r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/topics/")
					if isAppend {
						writeProblem(w, status, code, true)
					}
					return isAppend
				})
				if err == nil {
					t.Fatalf("got no error and the output %q, want the command to give up", output)
				}

				const advice = "a quota delayed the records for more than 2s, so use a longer --give-up-after"
				got, want := cli.FormatError(err), code == producer.CodeRateLimited
				if strings.Contains(got, advice) != want {
					t.Errorf("got %q, want it to blame a quota: %t", got, want)
				}
			})
		}
	}
}
