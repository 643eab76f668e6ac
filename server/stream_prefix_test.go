package server_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

var streamPrefixes = []openapi.StreamPrefix{
	{Prefix: "chat.", ExpireAfterMs: 60_000}, {Prefix: "chat.kept."}, {Prefix: "c", ExpireAfterMs: 5},
}

func withStreams(o *server.Options) { o.StreamPrefixes = streamPrefixes }

func TestStreamPrefixesAreChecked(t *testing.T) {
	t.Parallel()
	for _, wrong := range [][]openapi.StreamPrefix{
		{{}}, {{Prefix: "chat.*"}}, {{Prefix: "a", ExpireAfterMs: -1}}, {{Prefix: "a"}, {Prefix: "a"}},
	} {
		if _, err := server.New(server.Options{StreamPrefixes: wrong}); err == nil {
			t.Errorf("New accepted %+v, want an error", wrong)
		}
	}
}

func TestStreamPrefixGivesTheDefaults(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withStreams, func(o *server.Options) { o.AutoCreateTopics = 3 })
	limits := decodeBody[openapi.Limits](e.get("/limits").wantStatus(200))
	if !slices.Equal(limits.StreamPrefixes, streamPrefixes) {
		t.Errorf("StreamPrefixes = %+v, want %+v", limits.StreamPrefixes, streamPrefixes)
	}

	e.do("POST", "/topics/chat.append/records", "1").wantStatus(200)
	e.doJSON("POST", "/topics/chat.kept.batch/partitions/0/batches", `{"records":[{"value":1}]}`).wantStatus(200)
	e.unchecked().do("POST", "/topics/chat.empty/records?close=true", "", "Content-Type: application/x-ndjson").
		wantStatus(200)
	e.do("POST", "/topics/other/records", "1").wantStatus(200)
	e.do("PUT", "/topics/chat.put", "").wantStatus(201)
	e.doJSON("POST", "/topics", `{"name":"chat.post","partitions":2}`).wantStatus(201)
	e.doJSON("PUT", "/topics/chat.never", `{"expireAfterMs":0}`).wantStatus(201)
	e.doJSON("PUT", "/topics/chat.reset", `{"expireAfterMs":7,"label":"x"}`).wantStatus(201)
	e.doJSON("PATCH", "/topics/chat.reset", `{"expireAfterMs":null,"label":null}`).wantStatus(200)
	e.doJSON("PUT", "/topics/chat.wrong", `{"label":"`+strings.Repeat("x", 513)+`"}`).wantProblem("invalid-argument")

	var got []string
	for _, topic := range decodeBody[openapi.TopicList](e.get("/topics").wantStatus(200)).Items {
		got = append(got, fmt.Sprint(topic.Name, topic.Label, " ", topic.Partitions, topic.ExpireAfterMs, topic.ExpiresAt != ""))
	}
	want := []string{
		"chat.append 1 60000 true", "chat.empty 1 60000 true", "chat.kept.batch 1 0 false", "chat.never 1 0 false",
		"chat.post 2 60000 true", "chat.put 1 60000 true", "chat.reset 1 60000 true", "other 3 0 false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("topics = %q, want %q", got, want)
	}
}

// An append creates a stream again after its expiry, but not soon after a DELETE.
func TestAppendRecreatesAStream(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	st := memory.Open(memory.Options{Now: clock.Now})
	e := newEnvWithStore(t, st, withStreams, func(o *server.Options) { o.Now = clock.Now })
	appendOne := func() *response { return e.do("POST", "/topics/chat.a/records", "1") }

	expire := func() {
		clock.Add(time.Minute)
		st.Sweep()
		e.get("/topics/chat.a").wantProblem("unknown-topic")
	}

	appendOne().wantStatus(200)
	expire()
	appendOne().wantStatus(200)
	e.do("DELETE", "/topics/chat.a", "").wantStatus(204)
	appendOne().wantProblem("unknown-topic")
	e.do("PUT", "/topics/chat.a", "").wantStatus(201)
	expire()
	appendOne().wantStatus(200)
	e.do("DELETE", "/topics/chat.a", "").wantStatus(204)
	clock.Add(9*time.Minute + time.Second) // more than ten minutes after the first DELETE
	appendOne().wantProblem("unknown-topic")
	clock.Add(time.Minute)
	appendOne().wantStatus(200)
}

// Clients hash keys over the partitions that an append would create, unless the 404 says that it would create none.
func TestMissingTopicSaysWhenAutoCreationIsPaused(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	e := newEnvWithStore(t, memory.Open(memory.Options{Now: clock.Now}), withStreams,
		func(o *server.Options) { o.Now = clock.Now })
	wantHeader := func(when, want string) {
		t.Helper()
		if got := e.get("/topics/chat.a").wantStatus(404).header.Get("Auto-Create"); got != want {
			t.Errorf("%s: got Auto-Create %q, want %q", when, got, want)
		}
	}

	wantHeader("before the first append", "")

	e.do("POST", "/topics/chat.a/records", "1").wantStatus(200)
	e.do("DELETE", "/topics/chat.a", "").wantStatus(204)
	clock.Add(9 * time.Minute)
	wantHeader("nine minutes after the deletion", "paused")

	clock.Add(time.Minute)
	wantHeader("ten minutes after the deletion", "")
}

func TestProducerManagesOnlyItsStreams(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, withStreams)
	producer, reader := l.token(t, "p", "produce", "chat.a", "chat.kept.", "orders"), l.token(t, "r", "consume")
	l.createTopic("orders")
	l.createTopic("chat.b")

	for _, c := range []struct{ topic, token string }{{"orders", producer}, {"chat.b", producer}, {"chat.b", reader}} {
		path := "/topics/" + c.topic
		l.do("PUT", path, "", c.token).wantProblem("forbidden")
		l.do("POST", path+"/close", "", c.token).wantProblem("forbidden")
		l.do("POST", path+"/records?close=true", "1", c.token).wantProblem("forbidden")
		l.unchecked().do("POST", path+"/records?close=true", "", c.token, "Content-Type: application/x-ndjson").
			wantProblem("forbidden")
		l.doJSON("POST", path+"/partitions/0/batches?close=true", `{"records":[{"value":1}]}`, c.token).
			wantProblem("forbidden")
		l.do("DELETE", path, "", c.token).wantProblem("forbidden")
		if l.isClosed(c.topic, l.root) ||
			decodeBody[openapi.Partition](l.get(path+"/partitions/0", l.root).wantStatus(200)).NextOffset != 0 {
			t.Errorf("%s is closed or has records, want it unchanged", c.topic)
		}
	}

	for _, body := range []string{
		`{"expireAfterMs":0}`, `{"expireAfterMs":60001}`, `{"partitions":2}`, `{"retentionMs":1}`, `{"label":"x"}`,
	} {
		l.doJSON("PUT", "/topics/chat.a", body, producer).wantProblem("forbidden")
	}

	l.doJSON("POST", "/topics", `{"name":"chat.a"}`, producer).wantProblem("forbidden")
	l.doJSON("PUT", "/topics/chat.a", `{"expireAfterMs":59999}`, producer).wantStatus(201)
	l.doJSON("PUT", "/topics/chat.kept.a", `{"expireAfterMs":600000}`, producer).wantStatus(201)
	l.doJSON("PATCH", "/topics/chat.a", `{"expireAfterMs":5}`, producer).wantProblem("forbidden")
	l.do("POST", "/topics/chat.a/close", "", producer).wantStatus(200)
	l.do("POST", "/topics/chat.a2/records?close=true", "1", producer).wantStatus(200)
	l.do("DELETE", "/topics/chat.a", "", producer).wantStatus(204)
}

// However many requests arrive at once, exactly as many topics are created as the limit allows.
func TestStreamsAreLimited(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, withStreams, func(o *server.Options) { o.MaxAutoPartitions = 10 })
	producer := l.token(t, "p", "produce")
	l.do("PUT", "/topics/chat.first", "", producer).wantStatus(201)

	var all sync.WaitGroup
	for i := range 15 {
		all.Go(func() { l.do("PUT", fmt.Sprint("/topics/chat.put", i), "", producer) })
		all.Go(func() { l.do("POST", fmt.Sprint("/topics/chat.append", i, "/records"), "1", producer) })
	}

	all.Wait()
	if got := decodeBody[openapi.TopicList](l.get("/topics", l.root).wantStatus(200)).Items; len(got) != 10 {
		t.Errorf("got %d topics, want 10", len(got))
	}

	l.do("PUT", "/topics/chat.more", "", producer).wantStatus(422).wantBodyContains("--max-auto-partitions is 10")
	l.do("POST", "/topics/chat.more/records", "1", producer).wantProblem("unknown-topic")
	l.do("PUT", "/topics/chat.first", "", producer).wantStatus(200)
	l.do("PUT", "/topics/chat.more", "", l.root).wantStatus(201)
}

// creationBarrierStore finishes no creation of a topic before several have begun.
type creationBarrierStore struct {
	*memory.Store
	missing atomic.Int64
	all     chan struct{}
}

func (s *creationBarrierStore) CreateTopic(
	ctx context.Context, name string, partitions int, c store.Config,
) (store.Topic, error) {
	if s.missing.Add(-1) == 0 {
		close(s.all)
	}
	select {
	case <-s.all:
		return s.Store.CreateTopic(ctx, name, partitions, c)
	case <-time.After(20 * time.Second):
		return store.Topic{}, store.Errorf(store.CodeInternal, "the other creations wait for this one")
	}
}

// Streams are created concurrently. Otherwise each would need its own sync.
func TestStreamsAreCreatedConcurrently(t *testing.T) {
	t.Parallel()
	st := &creationBarrierStore{Store: memory.Open(memory.Options{}), all: make(chan struct{})}
	st.missing.Store(3)
	e := newEnvWithStore(t, st, withStreams)

	responses := make(chan *response)
	for i := range 3 {
		go func() { responses <- e.do("POST", fmt.Sprint("/topics/chat.", i, "/records"), "1") }()
	}

	for range 3 {
		(<-responses).wantStatus(200)
	}
}

func TestReadWaitsForAStreamToBeCreated(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, withStreams)
	const topic, partition = "/topics/chat.a/records?", "/topics/chat.a/partitions/0/records?"
	followers := map[<-chan *response]string{}
	for path, want := range map[string]string{
		topic: "abc", topic + "from=latest&": "abc", partition + "offset=latest&": "abc", partition + "offset=-1&": "abc",
		partition + "from=2999-01-01T00:00:00Z&": "abc", partition + "offset=2&": "c",
	} {
		followers[e.startLongPoll(path+"waitMs=60000")] = want
	}

	followers[e.unchecked().startLongPoll(topic+"from=latest&waitMs=60000", "Accept: text/event-stream")] = "abc"
	followers[e.unchecked().startLongPoll(partition+"waitMs=60000", "Accept: text/event-stream")] = "abc"
	e.waitFor("all wait for the topic", func() bool { return e.server.Awaiting("chat.a") == len(followers) })

	e.get("/topics/chat.a").wantProblem("unknown-topic")
	e.unchecked().do("POST", topic+"close=true", "\"a\"\n\"b\"\n\"c\"", "Content-Type: application/x-ndjson").
		wantStatus(200)

	for done, want := range followers {
		got, body := "", string((<-done).wantStatus(200).body)
		for _, after := range strings.Split(body, `"value":"`)[1:] {
			got += after[:1]
		}
		if got != want {
			t.Errorf("got %s, want the records %s", body, want)
		}
	}

	cursor := decodeBody[openapi.TopicRecordList](e.get(topic).wantStatus(200)).Cursor
	e.do("DELETE", "/topics/chat.a", "").wantStatus(204)

	began := time.Now()
	if e.get(topic + "waitMs=50").wantProblem("unknown-topic"); time.Since(began) < 50*time.Millisecond {
		t.Errorf("the read returned after %v, want it to wait 50ms", time.Since(began))
	}
	for _, path := range []string{topic, partition} {
		e.get(path + "waitMs=60000&cursor=" + cursor).wantProblem("unknown-topic")
		e.get(path+"waitMs=60000", "Accept: text/event-stream", "Last-Event-ID: "+cursor).wantProblem("unknown-topic")
	}
	e.get("/topics/orders/records?waitMs=60000").wantProblem("unknown-topic")
	if time.Since(began) >= time.Minute {
		t.Errorf("the reads took %v, want none to wait for a topic that cannot appear", time.Since(began))
	}

	interrupted := e.startLongPoll(topic + "waitMs=60000")
	e.server.Drain()
	(<-interrupted).wantProblem("draining")
}

// Closing creates a stream, because a stop can come before the first record, and a chat's answer can be empty.
func TestClosingCreatesAStream(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) {
		o.StreamPrefixes = []openapi.StreamPrefix{{Prefix: "chat.", ExpireAfterMs: 100_000}}
		o.AutoCreateTopics = 1
	})
	closed := decodeBody[openapi.Topic](e.do("POST", "/topics/chat.1/close", "").wantStatus(200))
	expectEqual(t, int64(100_000), closed.ExpireAfterMs)
	expectEqual(t, "true", e.get("/topics/chat.1/records").wantStatus(200).header.Get("Topic-Closed"))
	e.do("POST", "/topics/chat.1/records", "late", contentTypePlain).wantStatus(409)

	e.do("DELETE", "/topics/chat.1", "").wantStatus(204)
	e.do("POST", "/topics/chat.1/close", "").wantStatus(404)
	e.do("POST", "/topics/chat.2/close", "", `If-Match: "a-1"`).wantStatus(404)
	e.do("POST", "/topics/other/close", "").wantStatus(404)
	expectEqual(t, 0, len(decodeBody[openapi.TopicList](e.get("/topics")).Items))
}
