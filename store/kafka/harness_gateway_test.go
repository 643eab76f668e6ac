package kafka_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

// A topicGateway is a server with an engine of its own, through which a test reads one topic. It counts only the requests
// to Kafka that name this topic, because the number of periodic requests depends on the machine's speed.
type topicGateway struct {
	t        *testing.T
	topic    store.Topic
	engine   *kafka.Store
	server   *server.Server
	requests requestCounter

	fetchedPartitions atomic.Int64 // summed over all Fetch requests
}

// newTopicGateway starts a gateway with this --request-memory, or with the default if that is 0.
func newTopicGateway(t *testing.T, topic store.Topic, memory int64) *topicGateway {
	t.Helper()
	g := &topicGateway{t: t, topic: topic}
	id, err := hex.DecodeString(topic.ID)
	if err != nil {
		t.Fatal(err)
	}

	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return topicCountingConn{countingConn{c, &g.requests}, g, []byte(topic.Name), id}, err
	}
	o := kafka.Options{Logger: slog.New(slog.DiscardHandler), Brokers: brokers(t), ReadCacheBytes: memory / 8}
	if g.engine, err = kafka.OpenWithDialer(t.Context(), o, dial); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.engine.Close() })

	if g.server, err = server.New(server.Options{ReadMemory: memory}); err != nil {
		t.Fatal(err)
	}
	g.server.Serve(g.engine)
	t.Cleanup(g.server.Drain)
	g.requests.received.Store(0)
	return g
}

type topicCountingConn struct {
	countingConn
	gateway  *topicGateway
	name, id []byte
}

func (c topicCountingConn) Write(request []byte) (int, error) {
	if bytes.Contains(request, c.name) || bytes.Contains(request, c.id) {
		c.gateway.countFetchedPartitions(request)
		return c.countingConn.Write(request)
	}
	return c.Conn.Write(request)
}

// countFetchedPartitions counts the partitions of an encoded request, if it is a Fetch.
func (g *topicGateway) countFetchedPartitions(request []byte) {
	r := kbin.Reader{Src: request}
	r.Int32() // the length
	if kmsg.Key(r.Int16()) != kmsg.Fetch {
		return
	}

	fetch := kmsg.FetchRequest{Version: r.Int16()}
	r.Int32()          // the correlation id
	r.NullableString() // the client id
	if fetch.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err := fetch.ReadFrom(r.Src); err != nil {
		g.t.Errorf("decode a Fetch request: %v", err)
	}

	for _, topic := range fetch.Topics {
		g.fetchedPartitions.Add(int64(len(topic.Partitions)))
	}
}

// get requests a path below the topic's, and expects this status.
func (g *topicGateway) get(path string, status int) []byte {
	g.t.Helper()
	url, response := "http://localhost/topics/"+g.topic.Name+path, httptest.NewRecorder()
	g.server.ServeHTTP(response, httptest.NewRequestWithContext(g.t.Context(), http.MethodGet, url, nil))
	if response.Code != status {
		g.t.Errorf("GET %s got %d %.300s, want %d", path, response.Code, response.Body, status)
	}
	return response.Body.Bytes()
}

func (g *topicGateway) page(query string) (page openapi.TopicRecordList) {
	g.t.Helper()
	if err := json.Unmarshal(g.get("/records?"+query, http.StatusOK), &page); err != nil {
		g.t.Error(err)
	}
	return page
}

// countRecordsInPages reads to the end of the topic, in pages that are limited by their bytes.
func (g *topicGateway) countRecordsInPages(from string) (records int) {
	g.t.Helper()
	for query, isLast := "from="+from, false; !isLast && !g.t.Failed(); {
		page := g.page(query + "&limit=10000")
		records += len(page.Records)
		query, isLast = "cursor="+page.Cursor, page.EndOfTopic
	}
	return records
}

// wantLastPage expects a page with this many records that reaches the end of the topic, and returns its cursor.
func (g *topicGateway) wantLastPage(query string, records int) string {
	g.t.Helper()
	page := g.page(query)
	if len(page.Records) != records || !page.EndOfTopic {
		g.t.Errorf("%s got %d records and endOfTopic=%t, want %d and true", query, len(page.Records), page.EndOfTopic, records)
	}
	return page.Cursor
}

// wantRequests expects at most this many Fetch and ListOffsets requests for each broker since the previous call.
func (g *topicGateway) wantRequests(perBroker int) {
	g.t.Helper()
	fetches, lists := g.requests.take(kmsg.Fetch), g.requests.take(kmsg.ListOffsets)
	if limit := int64(perBroker * len(brokers(g.t))); fetches+lists == 0 || fetches+lists > limit {
		g.t.Errorf("got %d Fetch and %d ListOffsets requests, want 1 to %d in all", fetches, lists, limit)
	}
}

// wantReceived expects at most this many bytes from the brokers since the previous call.
func (g *topicGateway) wantReceived(limit int64) {
	g.t.Helper()
	if got := g.requests.received.Swap(0); got > limit {
		g.t.Errorf("got %d bytes from the brokers, want at most %d", got, limit)
	}
}

func createDescribedTopic(t *testing.T, s *kafka.Store, partitions int) store.Topic {
	t.Helper()
	topic, err := s.Topic(t.Context(), createTopic(t, s, partitions))
	if err != nil {
		t.Fatal(err)
	}

	// Wait until all leaders respond. Retries would otherwise add to the requests that a test counts.
	if _, err := s.TopicBounds(t.Context(), topic.Name); err != nil {
		t.Fatal(err)
	}
	return topic
}

// appendToAll appends one batch with these values to each partition. key must be different in each call.
func appendToAll(t *testing.T, s *kafka.Store, topic store.Topic, key any, values ...string) {
	t.Helper()
	var all errgroup.Group
	all.SetLimit(8)
	for n := range topic.Partitions {
		all.Go(func() error {
			_, err := appendWithKey(t, s, store.Partition{Topic: topic.Name, Number: n}, fmt.Sprint(key), values...)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
}

// commitToAll appends one record to each partition in a transaction, and waits until all are readable.
func commitToAll(t *testing.T, s *kafka.Store, topic store.Topic, value string) {
	t.Helper()
	u := store.Unit{Key: &store.Key{Text: topic.Name + value}}
	for n := range topic.Partitions {
		p := store.Partition{Topic: topic.Name, Number: n}
		u.Appends = append(u.Appends, store.Append{Partition: p, Batch: storetest.Texts(value)})
	}
	acks, err := s.Commit(t.Context(), u)
	if err != nil {
		t.Fatal(err)
	}

	var all errgroup.Group
	for n, ack := range acks {
		all.Go(func() error { return s.Wait(t.Context(), u.Appends[n].Partition, ack.LastOffset+1) })
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
}
