package push

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

func TestAttemptIsReplayedOnceOnANewConnection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		value                    string
		closesIdle, closesNew    bool
		requests, newConnections int32
	}{
		"healthy target":               {"value", false, false, 1, 0},
		"stale connections":            {"value", true, false, 2, 1},
		"crashing handler":             {"value", true, true, 2, 1},
		"crashing handler, empty body": {"", true, true, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var requests, newConnections atomic.Int32
			client, target := clientWithIdleConnections(t, func(r *http.Request, reused bool) {
				requests.Add(1)
				if !reused {
					newConnections.Add(1)
				}
				if body, err := io.ReadAll(r.Body); err != nil || string(body) != c.value {
					t.Errorf("the target got %q (%v), want %q", body, err, c.value)
				}
				if reused && c.closesIdle || !reused && c.closesNew {
					panic(http.ErrAbortHandler)
				}
			})

			a := client.post(t.Context(), target, &Name{}, &Record{Record: batch.Record{Value: []byte(c.value)}}, "id")
			if a.Delivered() == c.closesNew {
				t.Errorf("Delivered = %t for %+v, want %t", a.Delivered(), a, !c.closesNew)
			}
			if a.Counts() != c.closesNew {
				t.Errorf("Counts = %t for %+v, want %t", a.Counts(), a, c.closesNew)
			}
			if requests.Load() != c.requests || newConnections.Load() != c.newConnections {
				t.Errorf("the target got %d requests, %d of them on new connections, want %d and %d",
					requests.Load(), newConnections.Load(), c.requests, c.newConnections)
			}
		})
	}
}

// clientWithIdleConnections returns a client that has several idle connections to a target. The target passes all
// further requests to handle.
func clientWithIdleConnections(t *testing.T, handle func(r *http.Request, reused bool)) (*Client, *Target) {
	t.Helper()
	const connections, warmUpID = 8, "warm-up"
	var addresses sync.Map
	var arrived, posted sync.WaitGroup
	arrived.Add(connections)

	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, reused := addresses.LoadOrStore(r.RemoteAddr, true); r.Header.Get("Idempotency-Key") != warmUpID {
			handle(r, reused)
			return
		}
		arrived.Done()
		arrived.Wait()
	}))
	t.Cleanup(server.Close)

	target, err := NewTarget(openapi.PushRequest{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	client := NewClient(nil)
	t.Cleanup(client.Close)
	for range connections {
		posted.Go(func() { client.post(t.Context(), target, &Name{}, &Record{}, warmUpID) })
	}

	posted.Wait()
	return client, target
}
