package relay

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func TestFollowsAndShowsItsLag(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	r := startRelay(source, target)
	eventually(t, "the consumer exists before any record", func() bool { return source.lag() == 0 })

	source.add(0, "a")
	source.add(1, "b")
	target.wantValues(0, "a")
	target.wantValues(1, "b")
	eventually(t, "the consumer has no lag", func() bool { return source.lag() == 0 })
	r.awaitOutput("2 relayed so far")

	r.stop()
	source.add(0, "c")
	if lag := source.lag(); lag != 1 {
		t.Errorf("the consumer's lag is %d, want 1", lag)
	}
}

// If the consumer stayed behind the bookmark, --from-consumer would repeat the last batch.
func TestStopWaitsForTheAppendInFlightAndCommits(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")

	arrived, proceed := make(chan struct{}), make(chan struct{})
	target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isAppend(r) {
			close(arrived)
			<-proceed
		}
		server.ServeHTTP(w, r)
	})
	r := startRelay(source, target, func(_ *Config, every *intervals) { every.commit = time.Hour })

	<-arrived
	r.cancel()
	close(proceed)
	r.stop()

	target.wantValues(0, "a")
	if lag := source.lag(); lag != 0 {
		t.Errorf("the consumer's lag is %d, want 0", lag)
	}
}

func TestCreatesTheTopicWithoutRetention(t *testing.T) {
	t.Parallel()
	source, target := newTestServer(t), newTestServer(t)
	source.createTopic(3, openapi.TopicConfig{
		RetentionMs:    new(int64(3_600_000)),
		RetentionBytes: new(int64(1 << 30)),
		ExpireAfterMs:  new(int64(3_600_000)),
		MaxBatchBytes:  new(int64(2 << 20)),
	})

	relayAll(source, target)

	got, err := target.client.Topic(t.Context(), topic)
	must(t, err)
	if got.RetentionMs != -1 || got.RetentionBytes != -1 || got.ExpireAfterMs != 0 {
		t.Errorf("the target's topic deletes records: %+v", got.TopicSettings)
	}
	if got.Partitions != 3 || got.MaxBatchBytes != 2<<20 {
		t.Errorf("the target's topic is %+v, want the source's partitions and maxBatchBytes", got)
	}
}

func TestFollowsAddedPartitions(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	startRelay(source, target)
	target.wantValues(0, "a")

	source.setPartitions(2)
	source.add(1, "b")
	source.add(0, "c")

	target.wantValues(1, "b")
	target.wantValues(0, "a", "c")
}

func TestGrowsTheTargetToAMultipleWhileItsConsumerIsBehind(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 3)
	target.createTopic(2, openapi.TopicConfig{})
	target.add(0, "old")
	if _, err := target.client.CommitPosition(t.Context(), topic, "stock", 0, openapi.CommitRequest{}); err != nil {
		t.Fatal(err)
	}
	source.add(2, "a")

	r := startRelay(source, target)

	target.wantValues(2, "a")
	if !strings.Contains(r.output(), "now has 4 partitions") {
		t.Errorf("the relay says %q, want it to have asked for 4 partitions", r.output())
	}
	if !strings.Contains(r.output(), "keys are placed differently") {
		t.Errorf("the relay says %q, want a warning about keys", r.output())
	}
}

func TestWarnsOfOrderOnlyIfTheTargetGrowsToNoMultiple(t *testing.T) {
	t.Parallel()
	for partitions, wantWarning := range map[int]bool{3: true, 4: false} {
		source, target := newServers(t, partitions)
		target.createTopic(2, openapi.TopicConfig{})
		target.add(0, "old")
		source.add(2, "a")

		r := startRelay(source, target)

		target.wantValues(2, "a")
		if strings.Contains(r.output(), "is not a multiple of 2") != wantWarning {
			t.Errorf("with %d partitions, the relay says %q", partitions, r.output())
		}
	}
}

func TestWarnsOfKeysAgainWhenTheTargetGrows(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	target.createTopic(2, openapi.TopicConfig{})
	source.add(0, "a")
	r := startRelay(source, target)
	target.wantValues(0, "a")
	if _, err := target.client.CommitPosition(t.Context(), topic, "stock", 0, openapi.CommitRequest{}); err != nil {
		t.Fatal(err)
	}

	source.setPartitions(3)
	source.add(2, "b")

	target.wantValues(2, "b")
	if n := strings.Count(r.output(), "keys are placed differently"); n != 2 {
		t.Errorf("the relay says %q, want a warning for 2 partitions, and one for 4", r.output())
	}
}

func TestClaimsItsNameAgainAndWarnsOnceOfMorePartitions(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	target.createTopic(2, openapi.TopicConfig{})
	source.add(0, "a")
	r := startRelay(source, target, func(_ *Config, every *intervals) { every.reclaim = 30 * time.Millisecond })

	eventually(t, "the name has been claimed four times", func() bool {
		p, err := target.client.Producer(t.Context(), name)
		return err == nil && *p.Epoch >= 3
	})
	source.add(0, "b")

	target.wantValues(0, "a", "b")
	if n := strings.Count(r.output(), "keys are placed differently"); n != 1 {
		t.Errorf("the relay has warned %d times, want once", n)
	}
}

func TestWaitsOutOutages(t *testing.T) {
	t.Parallel()
	for side, status := range map[string]int{"SOURCE": http.StatusBadGateway, "TARGET": http.StatusNotFound} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 2)
			failing := map[string]*testServer{"SOURCE": source, "TARGET": target}[side]
			r := startRelay(source, target)
			r.awaitOutput("relaying")

			failing.intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(status) })
			source.add(0, "a")
			source.add(1, "b")
			r.awaitOutput("requests to " + side + " keep failing")
			failing.intercept(nil)

			target.wantValues(0, "a")
			target.wantValues(1, "b")
			r.awaitOutput("requests to " + side + " succeed again")
			if n := strings.Count(r.output(), "keep failing"); n != 1 {
				t.Errorf("the relay has logged %d outages, want 1", n)
			}
		})
	}
}

func TestLostResponsesRepeatNothing(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	var writes atomic.Int64
	target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodGet || writes.Add(1)%2 == 0 {
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusGatewayTimeout)
	})

	startRelay(source, target)
	target.wantValues(0, "a")
	source.add(0, "b")

	target.wantValues(0, "a", "b")
}

func TestSharesATopicWithOtherRelaysAndWriters(t *testing.T) {
	t.Parallel()
	first, target := newServers(t, 1)
	second := newTestServer(t)
	second.createTopic(1, openapi.TopicConfig{})
	startRelay(first, target)
	startRelay(second, target, named("other"))

	first.add(0, "a")
	target.wantValues(0, "a")
	second.add(0, "b")
	target.wantValues(0, "a", "b")
	target.add(0, "c")
	first.add(0, "d")

	target.wantValues(0, "a", "b", "c", "d")
}

func TestSecondRelayFencesTheFirst(t *testing.T) {
	t.Parallel()
	for when, check := range map[string]time.Duration{"while idle": testIntervals.check, "at an append": time.Hour} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 1)
			source.add(0, "a")
			first := startRelay(source, target, func(_ *Config, every *intervals) { every.check = check })
			target.wantValues(0, "a")

			second := startRelay(source, target)
			second.awaitOutput("relaying")
			if when == "while idle" {
				first.wantFailure("fenced")
			}
			source.add(0, "b")

			first.wantFailure("fenced")
			target.wantValues(0, "a", "b")
			second.stop()
		})
	}
}

func TestRefusesWhatItCannotRelay(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)

	startRelay(source, source).wantFailure("both URLs lead to the same server")
	startRelay(target, source).wantFailure("SOURCE", "unknown-topic")

	target.intercept(func(w http.ResponseWriter, r *http.Request, _ http.Handler) { http.NotFound(w, r) })
	startRelay(source, target).wantFailure("TARGET", "not from an oncelog server")
}

// The last commit of a fenced relay can arrive after those of its successor, and must not undo them.
func TestLaterCommitsDoNotMoveTheConsumerBack(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	commitOnlyAtTheEnd := func(_ *Config, every *intervals) { every.commit = time.Hour }
	r := startRelay(source, target, commitOnlyAtTheEnd)
	target.wantValues(0, "a")

	lastCommitArrived, proceed := make(chan struct{}), make(chan struct{})
	source.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method != http.MethodGet {
			close(lastCommitArrived)
			<-proceed
		}
		server.ServeHTTP(w, r)
	})
	r.cancel()
	<-lastCommitArrived

	source.add(0, "b")
	source.seek(0, 2)
	close(proceed)
	r.stop()

	if lag := source.lag(); lag != 0 {
		t.Errorf("the consumer's lag is %d after the relay's last commit, want 0", lag)
	}
}
