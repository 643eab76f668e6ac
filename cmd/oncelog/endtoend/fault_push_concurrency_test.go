package endtoend

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

const (
	burstCustomers  = 300
	failingCustomer = "cus_7"
)

// burst is a backlog of many customers' events, and the receiver of its push, which always fails for one of them.
type burst struct {
	t           *testing.T
	topic, dead string
	events      int

	mu       sync.Mutex
	accepted map[int]bool // by offset
	holdAt   int          // once this many are accepted, requests for the other customers get no response
}

// newBurst stores the events in a topic with one partition, and sets the push shop. Nothing is accepted yet.
func newBurst(t *testing.T, g *serverProcess, topic, dead string) *burst {
	t.Helper()
	b := &burst{t: t, topic: topic, dead: dead, events: 4 * burstCustomers, accepted: map[int]bool{}}
	receiver := httptest.NewServer(b)
	t.Cleanup(receiver.Close)
	t.Cleanup(func() { b.hold(b.events) })

	for first := 0; first < b.events; first += 100 {
		g.appendRecords(topic, 0, customerRecords(first, 100, burstCustomers, "")...)
	}

	g.putPush(topic, "shop", openapi.PushRequest{
		URL: receiver.URL, Concurrency: new(32), DeadLetterTopic: dead, MaxAttempts: new(2), MaxDelayMs: new(int64(1000)),
		TimeoutMs: new(int64(300_000)), // a request that is held must not count as a failure
	})
	return b
}

func (b *burst) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	offset, _ := strconv.Atoi(string(body))
	customer := r.Header.Get("Oncelog-Key")
	if customer == failingCustomer {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	for r.Context().Err() == nil && !b.accept(customer, offset) {
		time.Sleep(5 * time.Millisecond)
	}
}

func (b *burst) accept(customer string, offset int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.accepted) >= b.holdAt {
		return false
	}
	if previous := offset - burstCustomers; previous >= 0 && !b.accepted[previous] {
		b.t.Errorf("event %d of %s has come before event %d", offset, customer, previous)
	}
	b.accepted[offset] = true
	return true
}

func (b *burst) hold(at int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holdAt = at
}

// deliver lets the receiver accept events up to a total, and waits for that.
func (b *burst) deliver(total int) {
	b.t.Helper()
	b.hold(total)
	eventually(b.t, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		return errorUnless(len(b.accepted) == total, "got %d accepted events, want %d", len(b.accepted), total)
	})
}

// awaitRanges waits until the position has done ranges, which the next server must then respect.
func (b *burst) awaitRanges(g *serverProcess) {
	b.t.Helper()
	eventually(b.t, func() error {
		p, err := g.client.Push(b.t.Context(), b.topic, "shop")
		return cmp.Or(err, errorUnless(err == nil && p.Partitions[0].Done != "", "no ranges in %+v", p.Partitions))
	})
}

// finish expects the other customers to get all their events, and one dead letter for each event of the failing one.
func (b *burst) finish(g *serverProcess) {
	b.t.Helper()
	b.deliver(b.events - b.events/burstCustomers)
	b.hold(b.events) // repeats are answered too
	eventually(b.t, func() error {
		c, err := g.client.Consumer(b.t.Context(), b.topic, "shop")
		return cmp.Or(err, errorUnless(c.Lag == 0, "the lag is %d, want 0", c.Lag))
	})

	want := []string{"7", "307", "607", "907"}
	if got := strings.Fields(g.oncelog("consume", b.dead)); !slices.Equal(got, want) {
		b.t.Errorf("got dead letters for the events %v, want %v", got, want)
	}
}

func TestBurstThroughKills(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.createTopic("dead", 1, openapi.TopicConfig{})
	b := newBurst(t, g, "t", "dead")
	for _, total := range []int{100, 500, 1000} {
		b.deliver(total)
		if total == 100 {
			b.awaitRanges(g)
		}
		g.restart(true)
	}
	b.finish(g)
}

func TestBurstThroughTakeovers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	flags := newStoreInMockS3(t).withServeFlags("--push-allow", "127.0.0.1", "--secret-key-file", writeTempFile(t, commandSecret),
		"--take-over-after", "0s")
	writer := newServerProcess(t, flags...)
	writer.createTopic("t", 1, openapi.TopicConfig{})
	writer.createTopic("dead", 1, openapi.TopicConfig{})

	b := newBurst(t, writer, "t", "dead")
	for _, total := range []int{100, 700} {
		b.deliver(total)
		if total == 100 {
			b.awaitRanges(writer)
		}
		writer.kill()
		writer = newServerProcess(t, flags...)
	}
	b.finish(writer)
}

// TestKafkaBurst hands the push from one gateway to the next, once by a clean stop and once by a kill. After the kill, the
// lease has to run out.
func TestKafkaBurst(t *testing.T) {
	k := testCluster(t)
	flags := []string{
		"--kafka", k.addresses, "--secret-key-file", writeTempFile(t, rand.Text()+rand.Text()), "--push-allow", "127.0.0.1",
	}
	first, topic := newServerProcess(t, flags...), "burst-"+rand.Text()
	k.createTopics(first, 1, topic, topic+"-dead")
	b := newBurst(t, first, topic, topic+"-dead")

	b.deliver(100)
	b.awaitRanges(first)

	second := newServerProcess(t, flags...)
	first.stop()
	b.deliver(700)
	second.kill()

	first.start()
	b.finish(first)
}

// Among other things, forward must skip the records that are already done.
func TestCommandsOfAConcurrentPush(t *testing.T) {
	t.Parallel()
	in, secret, g := newInbox(t), writeTempFile(t, commandSecret), newServerProcess(t, "--push-allow", "127.0.0.1")
	set := func(wantCode int, wantStderr string, flags ...string) {
		t.Helper()
		args := append([]string{"push", "set", "t", "shop", in.URL, "--secret-file", secret}, flags...)
		code, _, stderr := g.runWithInput("", args...)
		stderrOK := strings.Contains(stderr, wantStderr) && (wantStderr != "" || stderr == "")
		if code != wantCode || !stderrOK {
			t.Errorf("push set %v: got exit code %d and %q, want %d and %q", flags, code, stderr, wantCode, wantStderr)
		}
	}

	g.oncelog("source", "set", "t", "--preset", "standard", "--secret-file", secret)
	set(exitFailure, "concurrency", "--concurrency", "65")
	set(exitFailure, "concurrency", "--concurrency", "0")
	set(exitOK, "no --key-from", "--concurrency", "4")
	set(exitFailure, "would lose --concurrency 4")
	g.oncelog("source", "set", "t", "--preset", "standard", "--secret-file", secret, "--key-from", "body:/customer")
	set(exitOK, "", "--concurrency", "4")

	bad := textRecord("bad")
	bad.Key = []byte("cus_\x1b7")
	g.appendRecords("t", 0, bad, textRecord("one"), textRecord("two"))
	want := regexp.MustCompile(`(?s)CONCURRENCY +LIMIT +RATE +OLDEST_WAITING\n.* 4 +4 +- +\w+s\n` +
		`.*LAG +DONE_AHEAD +UNDER_WAY +FAILING.*\n0 +0 +1 +2 +0 +1 .*Last failure:.* cus_[^\x1b]+7 +400`)
	eventually(t, func() error {
		shown := g.oncelog("push", "show", "t", "shop")
		return errorUnless(want.MatchString(shown), "push show printed:\n%s\nwant a match for %s", shown, want)
	})

	// forward takes the consumer over, and skips what is done.
	g.oncelog("push", "delete", "t", "shop")
	g.appendRecords("t", 0, textRecord("three"))
	laptop := newInbox(t)

	ctx, stop := context.WithCancel(t.Context())
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer stop()
	forwarding.Go(func() {
		runCommand(ctx, []string{
			"forward", "t", laptop.URL, "--url", g.url, "--consumer", "shop", "--secret-file", secret, "--skip-after", "1",
		}, nil, io.Discard, io.Discard)
	})

	laptop.awaitDelivery(textContentTypePrefix + "bad")
	laptop.awaitDelivery(textContentTypePrefix + "three")
}
