package endtoend

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

var hookSecrets = []string{"whsec_YSBzZWNyZXQgZm9yIHRoZSB0ZXN0cw=="}

func (g *serverProcess) putSource(topic string, s openapi.SourceSettings) {
	g.tb.Helper()
	if _, err := g.client.PutSource(context.Background(), topic, openapi.SourceRequest{
		SourceSettings: s, Secrets: hookSecrets,
	}); err != nil {
		g.tb.Fatal(err)
	}
}

func (g *serverProcess) putPush(topic, consumer string, p openapi.PushRequest) {
	g.tb.Helper()
	p.Secrets = hookSecrets
	if _, err := g.client.PutPush(context.Background(), topic, consumer, p); err != nil {
		g.tb.Fatal(err)
	}
}

// hookSender sends signed webhooks over persistent connections.
type hookSender struct {
	tb     testing.TB
	scheme *signature.Scheme
	client *http.Client
}

func newHookSender(tb testing.TB, preset string) *hookSender {
	tb.Helper()
	scheme, err := signature.NewSigner(preset, hookSecrets)
	if err != nil {
		tb.Fatal(err)
	}
	s := &hookSender{tb, scheme, &http.Client{Timeout: startTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	tb.Cleanup(s.client.CloseIdleConnections)
	return s
}

// post sends a JSON body, signed as of the time at. The id is also the Idempotency-Key, so url may also be a …/records
// endpoint.
func (s *hookSender) post(url, id, body string, at time.Time) (status int, response string, err error) {
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}

	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {id}}
	s.scheme.Sign(r.Header, id, []byte(body), at)
	resp, err := s.client.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

func (s *hookSender) wantStatus(want int, url, id, body string, at time.Time) {
	s.tb.Helper()
	if status, response, err := s.post(url, id, body, at); status != want || err != nil {
		s.tb.Fatalf("%s: got %d, want %d: %s %v", id, status, want, response, err)
	}
}

const commandSecret = "whsec_YSBzZWNyZXQgZm9yIHRoZSB0ZXN0cw=="

// inbox is a push target that verifies signatures. It refuses the body "bad".
type inbox struct {
	*httptest.Server
	t     *testing.T
	got   chan string // the Content-Type and the body
	ids   chan string
	hangs atomic.Bool
}

func newInbox(t *testing.T) *inbox {
	t.Helper()
	in := &inbox{t: t, got: make(chan string, 100), ids: make(chan string, 100)}
	scheme, err := signature.New("standard", signature.Options{}, []string{commandSecret})
	if err != nil {
		t.Fatal(err)
	}

	in.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := scheme.Verify(&signature.Request{Header: r.Header, Body: body}, time.Now()); err != nil {
			t.Error(err)
		}
		hangs := in.hangs.Load()
		in.ids <- r.Header.Get("Webhook-Id")
		in.got <- r.Header.Get("Content-Type") + " " + string(body)
		if hangs {
			<-r.Context().Done()
		} else if string(body) == "bad" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	t.Cleanup(in.Close)

	return in
}

// awaitDelivery waits for a request whose content type and body are want, and returns its Webhook-Id. It skips the
// redeliveries that are listed in repeats.
func (in *inbox) awaitDelivery(want string, repeats ...string) string {
	in.t.Helper()
	for {
		select {
		case got := <-in.got:
			if id := <-in.ids; got == want {
				return id
			} else if !slices.Contains(repeats, got) {
				in.t.Fatalf("the target got %q, want %q", got, want)
			}
		case <-time.After(25 * time.Second): // less than a lease
			in.t.Fatalf("the target did not get %q", want)
		}
	}
}

// faultyHandler is a push target that responds with 500 until it is repaired.
type faultyHandler struct {
	*httptest.Server

	mu       sync.Mutex
	repaired bool
	refused  map[string]bool // ids
	accepted []string        // ids
}

func newFaultyHandler(t *testing.T) *faultyHandler {
	t.Helper()
	h := &faultyHandler{refused: map[string]bool{}}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) //nolint:errcheck // the sender may be killed
		h.mu.Lock()
		defer h.mu.Unlock()
		if id := r.Header.Get("Webhook-Id"); h.repaired {
			h.accepted = append(h.accepted, id)
		} else {
			h.refused[id] = true
			http.Error(w, "no such customer", http.StatusInternalServerError)
		}
	}))
	t.Cleanup(h.Close)

	return h
}

func (h *faultyHandler) repair() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.repaired = true
}

// progress returns how many different records were accepted, and how many of those had an id that was never refused.
func (h *faultyHandler) progress() (accepted, newIDs int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ids := slices.Compact(slices.Sorted(slices.Values(h.accepted)))
	return len(ids), len(slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return h.refused[id] }))
}

// awaitOpenDeadLetters waits until the consumer shop has the given number of open dead letters.
func (g *serverProcess) awaitOpenDeadLetters(topic string, open int) {
	g.tb.Helper()
	eventually(g.tb, func() error {
		list, err := g.client.DeadLetters(context.Background(), topic, "shop", producer.DeadLetterQuery{Page: producer.Page{Limit: 1}})
		if err == nil && (list.Open != open || !list.Complete) {
			err = fmt.Errorf("got %+v, want a complete list of %d open dead letters", list, open)
		}
		return err
	})
}

// postGitHubHook sends a GitHub webhook whose body is its id, and returns the status of the response.
func postGitHubHook(t *testing.T, url, secret, id string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(id))
	if err != nil {
		t.Fatal(err)
	}

	signature := hmac.New(sha256.New, []byte(secret))
	signature.Write([]byte(id))
	r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", signature.Sum(nil)))
	r.Header.Set("X-GitHub-Delivery", id)
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	return response.StatusCode
}

// textContentTypePrefix is what inbox puts before the body of a text delivery.
const textContentTypePrefix = "text/plain; charset=utf-8 "
