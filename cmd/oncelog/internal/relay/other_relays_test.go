package relay

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

const loopRefusal = "would multiply its records without end"

func TestRefusesTheOppositeDirection(t *testing.T) {
	t.Parallel()
	a, b := newServers(t, 2)
	a.add(1, "x")
	forward := startRelay(a, b, named("forward"))
	b.wantValues(1, "x")

	// Even a relay that has nothing to send yet is refused.
	b.seek(1, 1)
	startRelay(b, a, fromConsumer).wantFailure(loopRefusal, "oncelog producers delete forward --url SOURCE")

	// The advice reverses the direction.
	forward.stop()
	must(t, b.client.DeleteProducer(t.Context(), "forward"))
	b.add(1, "y")
	relayAll(b, a, fromConsumer)
	a.wantValues(1, "x", "y")
}

func TestOppositeRelaysOfAnEmptyTopicSendNothingBack(t *testing.T) {
	t.Parallel()
	a, b := newServers(t, 1)
	forward := startRelay(a, b)
	forward.awaitOutput("relaying")
	back := startRelay(b, a)
	back.awaitOutput("relaying")

	a.add(0, "x")

	back.wantFailure(loopRefusal)
	forward.stop()
	a.wantValues(0, "x")
	b.wantValues(0, "x")
}

func TestOppositeRelaysStopAfterSimultaneousFirstBatches(t *testing.T) {
	t.Parallel()
	a, b := newServers(t, 1)
	relayAll(a, b)
	a.add(0, "x")
	b.add(0, "y")

	var arrived, stored sync.WaitGroup
	arrived.Add(2)
	stored.Add(2)
	var appends atomic.Int64
	together := func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isAppend(r) && appends.Add(1) <= 2 {
			arrived.Done()
			arrived.Wait()
			defer stored.Wait() // the response is buffered until this function returns
			defer stored.Done()
		}
		server.ServeHTTP(w, r)
	}
	a.intercept(together)
	b.intercept(together)

	forward, back := startRelay(a, b), startRelay(b, a)

	forward.wantFailure(loopRefusal)
	back.wantFailure(loopRefusal)
	a.wantValues(0, "x", "y")
	b.wantValues(0, "y", "x")
}

func TestChainsAndSecondTargetsCauseNoWarning(t *testing.T) {
	t.Parallel()
	a, b := newServers(t, 1)
	a.add(0, "x")
	relayAll(a, b)

	for _, source := range []*testServer{a, b} {
		target := newTestServer(t)
		r := startRelay(source, target, named("second"))
		target.wantValues(0, "x")
		r.stop()
		r.wantNoOutput("warning")
	}
}

func TestGoesOnIfItCannotLookForOtherRelays(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	source.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/producers") || strings.HasSuffix(r.URL.Path, "/consumers") {
			http.NotFound(w, r)
			return
		}
		server.ServeHTTP(w, r)
	})

	r := startRelay(source, target)

	target.wantValues(0, "a")
	if n := strings.Count(r.output(), "warning: cannot check"); n != 2 {
		t.Errorf("the relay has warned %d times, want once for each of the two checks", n)
	}
}

func TestWarnsIfANewNameRepeatsRecords(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	old := startRelay(source, target, named("old"))
	target.wantValues(0, "a")
	old.stop()

	source.seek(0, 1)
	continued := startRelay(source, target, fromConsumer)
	continued.awaitOutput("relaying")
	continued.stop()
	continued.wantNoOutput("warning")

	startRelay(source, target, named("new")).awaitOutput("the relay old has already sent records of topic orders")
}

func TestAdviceForReversingSkipsOnlyTheRelayedRecords(t *testing.T) {
	t.Parallel()
	for kind, isGateway := range map[string]bool{"a server": false, "a gateway": true} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a, b := newServers(t, 2)
			a.add(0, "x")
			relayAll(a, b)
			b.add(0, "y")
			b.add(1, "z")
			if isGateway {
				b.intercept(respondLikeAGateway)
			}

			back := startRelay(b, a)
			back.wantFailure(loopRefusal, "oncelog producers delete front")
			back.followAdvice(b)
			must(t, b.client.DeleteProducer(t.Context(), name))
			relayAll(b, a, fromConsumer)

			a.wantValues(0, "x", "y")
			a.wantValues(1, "z")
		})
	}
}

// respondLikeAGateway lists no named producers.
func respondLikeAGateway(w http.ResponseWriter, r *http.Request, server http.Handler) {
	if r.URL.Path != "/limits" && !strings.HasSuffix(r.URL.Path, "/producers") {
		server.ServeHTTP(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"isGateway":true,"items":[]}`)
}
