package endtoend

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// The tests in this file follow docs/move.md while webhooks keep arriving.

func TestMoveToASecondServer(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	moveServer(t, newServerProcess(t, "--push-allow", "127.0.0.1"), "")
}

func TestKafkaMove(t *testing.T) {
	k, suffix := testCluster(t), "-"+rand.Text()
	to := newServerProcess(t, "--kafka", k.addresses, "--secret-key-file", writeTempFile(t, rand.Text()+rand.Text()),
		"--push-allow", "127.0.0.1")
	t.Cleanup(func() {
		for _, topic := range []string{
			"payments" + suffix, "payments" + suffix + "-failed", "books" + suffix + "-failed", "orders" + suffix,
		} {
			_ = to.client.DeleteTopic(context.Background(), topic) // a test that fails may not have made it
		}
	})
	moveServer(t, to, suffix)
	publishOutbox(t, to, "orders"+suffix)
}

// deliveryLedger is what the receiver of a push, or a worker, has been given.
type deliveryLedger struct {
	mu     sync.Mutex
	ids    map[string][]string // by event, one for each delivery that was accepted
	broken map[string]bool     // the events that it refuses
}

func newLedger(broken ...string) *deliveryLedger {
	h := &deliveryLedger{ids: map[string][]string{}, broken: map[string]bool{}}
	for _, event := range broken {
		h.broken[event] = true
	}
	return h
}

func (h *deliveryLedger) take(event, id string) (accepted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.broken[event] {
		h.ids[event] = append(h.ids[event], id)
	}
	return !h.broken[event]
}

func (h *deliveryLedger) repair(event string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.broken, event)
}

func (h *deliveryLedger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || !h.take(strings.Trim(string(body), `"`), r.Header.Get("Webhook-Id")) {
		w.WriteHeader(http.StatusUnprocessableEntity)
	}
}

// expect checks that each event has one id, which no other event has, and that only the event named by repeated was
// delivered twice.
func (h *deliveryLedger) expect(t *testing.T, who string, events []string, repeated string) {
	t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := slices.Sorted(maps.Keys(h.ids)); !slices.Equal(got, slices.Sorted(slices.Values(events))) {
		t.Errorf("%s has handled %v, want %v", who, got, events)
	}

	seen := map[string]bool{}
	for event, ids := range h.ids {
		want := ids[:1]
		if event == repeated {
			want = []string{ids[0], ids[0]}
		}
		if !slices.Equal(ids, want) || seen[ids[0]] {
			t.Errorf("%s got the event %s with the ids %v, want %v and no other event with that id",
				who, event, ids, want)
		}
		seen[ids[0]] = true
	}
}

// publicAddress is the proxy that senders know. It responds with 503 while it has no server.
type publicAddress struct {
	mu      sync.RWMutex // so that a change waits for the requests that are in flight
	server  http.Handler
	refused atomic.Int64
}

func (p *publicAddress) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.server == nil {
		p.refused.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	p.server.ServeHTTP(w, r)
}

// pointAt changes the server, which may be nil.
func (p *publicAddress) pointAt(g *serverProcess) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.server = nil; g != nil {
		p.server = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.listen})
	}
}

// serverMove is the state of a shop whose server is being moved.
type serverMove struct {
	t                            *testing.T
	topic, worker, workerLetters string
	sender                       *hookSender
	hookURL                      string
	books                        *deliveryLedger
}

// deliver sends an event until it gets a response other than 503.
func (m *serverMove) deliver(event string) {
	for m.t.Context().Err() == nil {
		status, response, err := m.sender.post(m.hookURL, event, strconv.Quote(event), time.Now())
		if status != http.StatusServiceUnavailable {
			if err != nil || status/100 != 2 {
				m.t.Errorf("the event %s got %d %s, %v; want 2xx", event, status, response, err)
			}
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// keepSending delivers new events until stop is called, which returns them.
func (m *serverMove) keepSending() (sent *atomic.Int64, stop func() []string) {
	var events []string
	var stopped atomic.Bool
	var running sync.WaitGroup
	sent = new(atomic.Int64)

	running.Go(func() {
		for !stopped.Load() {
			events = append(events, fmt.Sprint("evt_", len(events)))
			m.deliver(events[len(events)-1])
			sent.Add(1)
			time.Sleep(20 * time.Millisecond)
		}
	})

	stop = func() []string { stopped.Store(true); running.Wait(); return events }
	m.t.Cleanup(func() { stop() })
	return sent, stop
}

// work runs a worker until its consumer has no lag. It knows an event by the header that the guide names.
func (m *serverMove) work(g *serverProcess) {
	m.t.Helper()
	ctx := m.t.Context()
	for m.lag(g, m.worker) > 0 {
		claimed, err := g.client.Claim(ctx, m.topic, m.worker, openapi.ClaimRequest{Member: "w", WaitMs: new(int64(1000))})
		must(m.t, err)
		for _, c := range claimed {
			for _, r := range c.Records {
				var event string
				must(m.t, json.Unmarshal(r.Value, &event))
				at := slices.IndexFunc(r.Headers, func(h openapi.Header) bool { return h.Name == "oncelog-event" })
				if !m.books.take(event, r.Headers[at].Value) {
					m.giveUp(g, &c.ConsumerClaim, &r)
				}
			}
			_, err = g.client.CommitPosition(ctx, m.topic, m.worker, c.Partition, openapi.CommitRequest{
				NextOffset: c.NextOffset, Generation: &c.Generation,
			})
			must(m.t, err)
		}
	}
}

// giveUp stores a dead letter as the clients' workers do.
func (m *serverMove) giveUp(g *serverProcess, c *openapi.ConsumerClaim, r *openapi.StoredRecord) {
	m.t.Helper()
	letter := openapi.AppendRecord{Key: r.Key, Value: r.Value, Headers: []openapi.Header{
		{Name: "oncelog-origin", Value: fmt.Sprintf("%s/%d/%d", m.topic, c.Partition, r.Offset)},
		{Name: "oncelog-consumer", Value: m.worker},
	}}
	_, err := g.client.Transaction(m.t.Context(), rand.Text(), openapi.TransactionRequest{
		Appends: []openapi.TransactionAppend{{Topic: m.workerLetters, Records: []openapi.AppendRecord{letter}}},
		Commits: []openapi.TransactionCommit{{
			Topic: m.topic, Consumer: m.worker, Partition: int64(c.Partition), NextOffset: r.Offset + 1, Generation: c.Generation,
		}},
	})
	must(m.t, err)
}

func (m *serverMove) lag(g *serverProcess, consumer string) int64 {
	m.t.Helper()
	c, err := g.client.Consumer(m.t.Context(), m.topic, consumer)
	must(m.t, err)
	return c.Lag
}

func (m *serverMove) awaitPush(g *serverProcess) {
	m.t.Helper()
	waitUntil(m.t, startTimeout, "the push has no lag", func() bool { return m.lag(g, "shop") == 0 })
}

func (m *serverMove) wantOpenDeadLetters(g *serverProcess, consumer string, want int) {
	m.t.Helper()
	if list, err := g.client.DeadLetters(m.t.Context(), m.topic, consumer, producer.DeadLetterQuery{}); err != nil || list.Open != want {
		m.t.Fatalf("%s: DeadLetters = %+v, %v; want %d open", consumer, list, err, want)
	}
}

// moveServer moves a new server to another. The suffix makes the names in the guide unique in a shared cluster.
func moveServer(t *testing.T, to *serverProcess, suffix string) {
	t.Helper()
	w, old := newWalkthrough(t, "move"), newServerProcess(t, "--push-allow", "127.0.0.1")
	shop, address := newLedger("closed", "open"), &publicAddress{}
	receiver, proxy := httptest.NewServer(shop), httptest.NewServer(address)
	t.Cleanup(receiver.Close)
	t.Cleanup(proxy.Close)

	m := &serverMove{
		t: t, topic: "payments" + suffix, worker: "books" + suffix, workerLetters: "books" + suffix + "-failed",
		sender: newHookSender(t, "standard"), hookURL: proxy.URL + "/hooks/payments" + suffix, books: newLedger("closed", "late"),
	}

	w.replacements = []string{
		"http://old:8080", old.url, "http://new:8080", to.url, "https://shop.example/events", receiver.URL, "payments",
		m.topic, "books", m.worker,
	}
	w.writeFile("push-secret", hookSecrets[0])
	w.writeFile("hook-secret", hookSecrets[0])

	// A gateway has none of these settings for a single topic.
	old.oncelog("topic", "create", m.topic, "--key-expiry", "240h", "--producer-expiry", "240h", "--require-idempotence",
		"--segment-bytes", "4096")
	old.createTopic(m.topic+"-failed", 1, openapi.TopicConfig{})
	old.createTopic(m.workerLetters, 1, openapi.TopicConfig{})
	old.putSource(m.topic, openapi.SourceSettings{Preset: "standard"})
	old.putPush(m.topic, "shop", openapi.PushRequest{
		URL: receiver.URL, DeadLetterTopic: m.topic + "-failed", MaxAttempts: new(1),
	})
	old.oncelog("consumers", "seek", m.topic, m.worker, "--to", "earliest")

	address.pointAt(old)
	m.deliver("trimmed")
	m.deliver("closed")
	m.work(old)
	m.deliver("open")
	m.deliver("repeated")
	m.awaitPush(old)

	shop.repair("closed")
	old.oncelog("push", "resend", m.topic, "shop", "--partition", "0", "--offset", "1")
	m.books.repair("closed")
	m.books.take("closed", "closed")
	old.oncelog("dead-letters", "dismiss", m.topic, m.worker, "--all")
	old.oncelog("topic", "trim", m.topic, "--before", "1")

	sent, stopSending := m.keepSending()
	awaitMore := func() {
		before := sent.Load()
		waitUntil(t, startTimeout, "more events arrive", func() bool { return sent.Load() >= before+3 })
	}

	awaitMore()
	w.runSection("1. Copy while the old server runs")
	to.restart(true)
	awaitMore()

	address.pointAt(nil)
	m.work(old)
	m.awaitPush(old)
	shop.repair("open")
	w.runSection("3. Let the consumers finish")
	old.restart(true)
	w.runSection("4. Copy the rest")

	report := w.run("oncelog copy " + old.url + " " + to.url)
	if strings.Contains(report, " lag ") || strings.Contains(report, " open dead letter") {
		t.Errorf("the last copy printed %q, want no lag and no open dead letter", report)
	}
	if suffix != "" && !settingsThatKafkaLacks.MatchString(report) {
		t.Errorf("the last copy printed %q, want the settings that Kafka lacks", report)
	}

	w.runSection("5. Start the consumers at the end")
	if output := w.run("oncelog copy " + old.url + " " + to.url); strings.Contains(output, "the consumer ") {
		t.Errorf("a consumer is still missing:\n%s", output)
	}

	m.wantOpenDeadLetters(to, "shop", 2)
	w.runSection("6. Close the copied dead letters")
	w.runSection("7. Start the writers")

	old.stop()
	waitUntil(t, startTimeout, "the sender has been refused", func() bool { return address.refused.Load() > 0 })
	address.pointAt(to)

	m.deliver("repeated") // as if the old server's response had been lost
	m.deliver("late")
	awaitMore()
	events := append(stopSending(), "trimmed", "closed", "open", "repeated")

	m.work(to)
	m.awaitPush(to)
	m.wantOpenDeadLetters(to, "shop", 0)
	m.wantOpenDeadLetters(to, m.worker, 1) // only that of the event late
	m.books.expect(t, "the worker", events, "repeated")
	shop.expect(t, "the receiver", append(events, "late"), "repeated")
}

var settingsThatKafkaLacks = regexp.MustCompile(`(?s)segmentBytes=4096.*producerExpiryMs=864000000.*idempotencyMs=864000000.*requireIdempotence=true`)

// publishOutbox posts rows to the guide's URL as a publisher does that crashes once before it has marked them.
// .ci/databases runs the whole publisher, with Postgres.
func publishOutbox(t *testing.T, g *serverProcess, topic string) {
	t.Helper()
	query := regexp.MustCompile(`/records\?[^"]*`).FindString(testkit.Pages(t)["move"])
	g.createTopic(topic, 1, openapi.TopicConfig{})
	for _, id := range []string{"0", "1", "0", "1", "2"} {
		response, err := http.Post(g.url+"/topics/"+topic+query, "application/json",
			strings.NewReader(`{"id":"`+id+`","customer":"anna"}`))
		must(t, err)
		must(t, response.Body.Close())
	}
	if got := g.oncelog("consume", topic); !regexp.MustCompile(`^.*"0".*\n.*"1".*\n.*"2".*\n$`).MatchString(got) {
		t.Errorf("the topic has %q, want the ids 0, 1 and 2 once each", got)
	}
}
