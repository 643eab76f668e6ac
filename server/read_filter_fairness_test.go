package server_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// searchTurns is how many searches of one caller the server works on at once.
const searchTurns = 8

// searches are the ways to search the topic busy: a path and an Accept header.
var searches = [][2]string{
	{"/topics/busy/records?contains=x", "application/json"},
	{"/topics/busy/records?contains=x", "text/event-stream"},
	{"/topics/busy/partitions/0/records?contains=x", "application/json"},
	{"/topics/busy/partitions/0/records?contains=x", "text/event-stream"},
	{"/topics/busy/export.csv?contains=x", "*/*"},
}

// Concurrent searches are limited even without access control, and other reads do not wait behind them.
func TestSearchesTakeTurns(t *testing.T) {
	t.Parallel()
	const requests = searchTurns + 2
	for _, search := range searches {
		st := &blockingStore{memory.Open(memory.Options{}), make(chan struct{}, 10*requests), make(chan struct{})}
		e := newEnvWithStore(t, st).unchecked()
		other := e.createTopic("other")
		go func() { <-st.begun; st.end <- struct{}{} }() // lets the append through
		fillPartition(e, e.createTopic("busy"), 1, 1)
		e.do("POST", "/topics/busy/close", "").wantStatus(200) // so that event streams end

		var all sync.WaitGroup
		for range requests {
			all.Go(func() { e.get(search[0], "Accept: "+search[1]).wantStatus(200) })
		}

		// Waiting counts each request once, and a second time while it waits for its turn.
		e.waitFor("two wait for their turn", func() bool {
			return len(st.begun) >= searchTurns && e.server.Waiting() == requests+2
		})
		e.get(other + "/records").wantStatus(200)
		if len(st.begun) != searchTurns {
			t.Errorf("%v: %d searches are running, want %d", search, len(st.begun), searchTurns)
		}

		close(st.end)
		all.Wait()
	}
}

// A search whose client does not read gives up its turn. Otherwise the last request would wait forever.
func TestStalledSearchesHoldNoTurn(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.WriteTimeout = time.Hour }).unchecked()
	e.do("POST", e.createTopic("busy")+"/batches", strings.Repeat("x", 1_000_000), "Content-Type: text/plain").
		wantStatus(200)

	s := newListenSocket(t, e, "plain")
	for _, search := range searches {
		for range searchTurns {
			s.startGet(search[0], "HTTP/1.1", search[1])
		}
	}

	e.get("/topics/busy/records?contains=y").wantStatus(200)
}
