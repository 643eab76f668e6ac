package producer_test

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/store/batch"
)

func TestClientTopics(t *testing.T) {
	c, ctx := newClient(t, listen(t)), t.Context()
	topic := must[openapi.Topic](t)(c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "a", Partitions: new(2)}))
	if _, err := c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "a"}); !errors.Is(err, producer.CodeTopicExists) {
		t.Errorf("second CreateTopic: got %v, want %v", err, producer.CodeTopicExists)
	}
	if _, created, err := c.PutTopic(ctx, "b", openapi.PutTopicRequest{}); err != nil || !created {
		t.Errorf("first PutTopic: created = %t, %v, want true", created, err)
	}
	if _, created, err := c.PutTopic(ctx, "b", openapi.PutTopicRequest{}); err != nil || created {
		t.Errorf("second PutTopic: created = %t, %v, want false", created, err)
	}

	page := must[openapi.TopicList](t)(c.Topics(ctx, producer.Page{Limit: 1}))
	if len(page.Items) != 1 || page.NextPageToken == nil {
		t.Fatalf("first page = %+v, want one topic and a page token", page)
	}

	page = must[openapi.TopicList](t)(c.Topics(ctx, producer.Page{Limit: 1, Token: *page.NextPageToken}))
	if len(page.Items) != 1 || page.Items[0].Name != "b" {
		t.Errorf("second page = %+v, want only topic b", page)
	}

	grown := must[openapi.Topic](t)(c.UpdateTopic(ctx, "a", openapi.PutTopicRequest{Partitions: new(3)}, &topic))
	if got := must[openapi.Topic](t)(c.Topic(ctx, "a")); got != grown || got.Partitions != 3 {
		t.Errorf("Topic = %+v, want %+v with 3 partitions", got, grown)
	}

	_, err := c.UpdateTopic(ctx, "a", openapi.PutTopicRequest{Partitions: new(4)}, &topic)
	if !errors.Is(err, producer.CodeVersionMismatch) {
		t.Errorf("UpdateTopic of an outdated version: got %v, want %v", err, producer.CodeVersionMismatch)
	}
	if err := c.DeleteTopic(ctx, "a"); err != nil {
		t.Fatal(err)
	}

	_, err = c.Topic(ctx, "a/../b")
	e, _ := errors.AsType[*producer.Error](err)
	if e == nil || e.Code != producer.CodeUnknownTopic || e.Outcome != openapi.NotApplied {
		t.Fatalf("Topic = %v, want unknown-topic with the outcome not-applied", err)
	}
	if !e.FromServer || e.Problem == nil || e.RequestID == "" {
		t.Errorf("got %#v, want an error from the server with a problem and a request ID", e)
	}
}

func TestClientAppendsAndReads(t *testing.T) {
	c, ctx := newClient(t, listen(t)), t.Context()
	must[openapi.Topic](t)(c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "a"}))
	id := must[openapi.ProducerID](t)(c.AllocateProducer(ctx))
	r := openapi.AppendRequest{
		PID: &id.PID, Epoch: &id.Epoch, BaseSeq: new(int64(0)),
		Records: []openapi.AppendRecord{{Key: new("k"), ValueText: new("v")}, {Value: []byte(`{"a":1}`)}},
	}
	for _, duplicate := range []bool{false, true} {
		a := must[openapi.AppendResponse](t)(c.Append(ctx, "a", 0, r))
		if *a.BaseOffset != 0 || *a.LastOffset != 1 || *a.NextSeq != 2 || a.Duplicate != duplicate {
			t.Errorf("Append = %+v, want offsets 0 to 1, next sequence 2 and duplicate %t", a, duplicate)
		}
	}

	var b batch.Builder
	b.Add(&batch.Record{Value: []byte("bin"), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	body := b.Build().Bytes
	a := must[openapi.AppendResponse](t)(c.AppendBatch(ctx, "a", 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: id.PID, BaseSeq: 2}}, body))
	if *a.BaseOffset != 2 || *a.NextSeq != 3 {
		t.Errorf("AppendBatch = %+v, want offset 2 and next sequence 3", a)
	}
	if a = must[openapi.AppendResponse](t)(c.AppendBatch(ctx, "a", 0, producer.BatchOptions{}, body)); a.NextSeq != nil {
		t.Errorf("AppendBatch without a sequence = %+v, want no next sequence", a)
	}

	_, err := c.AppendBatch(ctx, "a", 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: id.PID, BaseSeq: 9}}, body)
	e, _ := errors.AsType[*producer.Error](err)
	if e == nil || !errors.Is(err, producer.CodeOutOfOrderSequence) || !e.Retryable || *e.Problem.ExpectedSeq != 3 {
		t.Errorf("AppendBatch after a gap = %v, want a retryable out-of-order-sequence that expects sequence 3", err)
	}

	list := must[openapi.RecordList](t)(c.Records(ctx, "a", 0, producer.Read{Offset: "-2", Limit: 1, MaxBytes: 1000}))
	if len(list.Records) != 1 || *list.Records[0].ValueText != "bin" || list.NextOffset != 3 {
		t.Errorf("read from offset -2 = %+v, want the record bin and next offset 3", list)
	}

	for since, records := range map[string]int{"2001-02-03T04:05:06+01:00": 4, "9001-02-03T04:05:06Z": 0} {
		list := must[openapi.RecordList](t)(c.Records(ctx, "a", 0, producer.Read{Offset: since}))
		if len(list.Records) != records {
			t.Errorf("read since %s = %+v, want %d records", since, list, records)
		}
	}

	list = must[openapi.RecordList](t)(c.Records(ctx, "a", 0, producer.Read{Base64: true}))
	if len(list.Records) != 4 || *list.Records[0].ValueBase64 != "dg==" {
		t.Errorf("read in base64 = %+v, want 4 records that begin with dg==", list)
	}

	start := time.Now()
	longPoll := producer.Read{Offset: producer.Latest, Wait: 30 * time.Millisecond}
	list = must[openapi.RecordList](t)(c.Records(ctx, "a", 0, longPoll))
	if len(list.Records) != 0 || time.Since(start) < 30*time.Millisecond {
		t.Errorf("long poll = %+v after %v, want no records after at least 30ms", list, time.Since(start))
	}
}

func TestClientPartitionsProducersSnapshots(t *testing.T) {
	c, ctx := newClient(t, listen(t)), t.Context()
	must[openapi.Topic](t)(c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "a"}))
	id := must[openapi.ProducerID](t)(c.AllocateProducer(ctx))
	for seq := range int64(3) {
		must[openapi.AppendResponse](t)(c.Append(ctx, "a", 0, openapi.AppendRequest{
			PID: &id.PID, Epoch: &id.Epoch, BaseSeq: &seq, Records: []openapi.AppendRecord{{ValueText: new("v")}},
		}))
	}

	if h := must[openapi.BatchHeaderList](t)(c.Batches(ctx, "a", 0, 1, 1)); len(h.Items) != 1 || h.Items[0].BaseOffset != 1 {
		t.Errorf("Batches from offset 1 = %+v, want only the batch at 1", h)
	}
	if h := must[openapi.BatchHeaderList](t)(c.Batches(ctx, "a", 0, -1, 0)); len(h.Items) != 3 {
		t.Errorf("Batches = %+v, want 3 batches", h)
	}
	if p := must[openapi.Partition](t)(c.Roll(ctx, "a", 0)); len(p.Segments) != 2 {
		t.Errorf("Roll = %+v, want 2 segments", p)
	}

	if p := must[openapi.ProducerList](t)(c.Producers(ctx, producer.Page{})); len(p.Items) != 1 {
		t.Errorf("Producers = %+v, want 1 producer", p)
	}
	if p := must[openapi.Producer](t)(c.Producer(ctx, strconv.FormatInt(id.PID, 10))); len(p.Partitions) != 1 {
		t.Errorf("Producer = %+v, want 1 partition", p)
	}
	if p := must[openapi.PartitionProducerList](t)(c.PartitionProducers(ctx, "a", 0, producer.Page{})); len(p.Items) != 1 {
		t.Errorf("PartitionProducers = %+v, want 1 producer", p)
	}
	state := must[openapi.PartitionProducer](t)(c.PartitionProducer(ctx, "a", 0, id.PID))
	if state.LastSeq != 2 || len(state.Recent) != 3 {
		t.Errorf("PartitionProducer = %+v, want last sequence 2 and 3 recent batches", state)
	}

	filter := producer.SnapshotFilter{Topic: "a", Partition: new(0)}
	taken := must[[]openapi.Snapshot](t)(c.TakeSnapshots(ctx, filter))
	if len(taken) != 1 || taken[0].Offset != 3 {
		t.Fatalf("TakeSnapshots = %+v, want one snapshot at offset 3", taken)
	}
	if l := must[openapi.SnapshotList](t)(c.Snapshots(ctx, filter, producer.Page{})); len(l.Items) == 0 {
		t.Errorf("Snapshots = %+v, want at least one", l)
	}
	if d := must[openapi.SnapshotDetail](t)(c.Snapshot(ctx, "a", 0, 3, producer.Page{})); len(d.Items) != 1 {
		t.Errorf("Snapshot = %+v, want 1 producer", d)
	}

	if v := must[openapi.SnapshotVerification](t)(c.VerifySnapshot(ctx, "a", 0, 3)); !v.Match {
		t.Errorf("VerifySnapshot = %+v, want a match", v)
	}
	if err := c.DeleteSnapshot(ctx, "a", 0, 3); err != nil {
		t.Error(err)
	}
	if tr := must[openapi.TrimResponse](t)(c.Trim(ctx, "a", 0, 3)); tr.EarliestOffset != 3 {
		t.Errorf("Trim = %+v, want earliest offset 3", tr)
	}
	if p := must[openapi.Partition](t)(c.Partition(ctx, "a", 0)); p.EarliestOffset != 3 || p.NextOffset != 3 {
		t.Errorf("Partition = %+v, want earliest and next offset 3", p)
	}

	if err := c.ExpireProducer(ctx, "a", 0, id.PID); err != nil {
		t.Error(err)
	}
	if _, err := c.PartitionProducer(ctx, "a", 0, id.PID); !errors.Is(err, producer.CodeUnknownProducerID) {
		t.Errorf("PartitionProducer after the expiry: got %v, want %v", err, producer.CodeUnknownProducerID)
	}
	if l := must[openapi.Limits](t)(c.Limits(ctx)); l.ProducerWindow != 5 {
		t.Errorf("Limits = %+v, want a producer window of 5", l)
	}
	if v := must[openapi.Version](t)(c.Version(ctx)); v.Version != "1.2.3" {
		t.Errorf("Version = %+v, want 1.2.3", v)
	}

	if err := c.Ready(ctx); err != nil {
		t.Error(err)
	}
}

func TestFollow(t *testing.T) {
	c := newClient(t, listen(t))
	must[openapi.Topic](t)(c.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "a"}))

	// The appends do not use the follower's context, because the follower may see a record and cancel before the
	// append has its response.
	add := func(v string) {
		body := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &v}}}
		if _, err := c.Append(t.Context(), "a", 0, body); err != nil {
			t.Error(err)
		}
	}

	add("0")
	var adding sync.WaitGroup
	defer adding.Wait()

	ctx, cancel := context.WithCancel(t.Context())
	n := 0
	for r, err := range c.Read(ctx, "a", 0, producer.Read{Wait: 25 * time.Second}) {
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want %v", err, context.Canceled)
			}
			break
		}
		if string(r.Value) != strconv.Itoa(n) || r.Offset != int64(n) {
			t.Errorf("got %+v, want offset and value %d", r, n)
		}
		if n++; n == 5 {
			cancel()
			continue
		}

		next := strconv.Itoa(n)
		adding.Go(func() { add(next) })
	}

	cancel()
	if n != 5 {
		t.Errorf("followed %d records, want 5", n)
	}

	for _, err := range c.Read(t.Context(), "nothing", 0, producer.Read{Wait: time.Second}) {
		if !errors.Is(err, producer.CodeUnknownTopic) {
			t.Errorf("got %v, want %v", err, producer.CodeUnknownTopic)
		}
	}
}

// A reader that waits for the next records gets them, even if the first response after a wait is lost.
func TestFollowFromTheEnd(t *testing.T) {
	url := served.Topics(t, 1, "t")
	add := func(v string) error {
		body := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &v}}}
		_, err := newClient(t, url).Append(t.Context(), "t", 0, body)
		return err
	}

	if err := add("old"); err != nil {
		t.Fatal(err)
	}

	lost := false
	c := newClient(t, url, producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
		res, err := http.DefaultTransport.RoundTrip(r)
		if err != nil || lost || !r.URL.Query().Has("waitMs") {
			return res, err
		}
		lost = true
		return nil, errors.Join(errReset, add("new"), res.Body.Close())
	})))

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for r, err := range c.Read(ctx, "t", 0, producer.Read{Offset: producer.Latest, Wait: 10 * time.Millisecond}) {
		if err != nil || string(r.Value) != "new" || !lost {
			t.Errorf("got %+v, %v (response lost: %t), want the record new after a lost response", r, err, lost)
		}
		break
	}
}

// A topic that was deleted and created again has other records. A reader that continued at its offset would skip
// the earlier ones, so it must fail.
func TestReadNoticesANewTopic(t *testing.T) {
	c, ctx := newClient(t, listen(t)), t.Context()
	create := func(records ...openapi.AppendRecord) {
		must[openapi.Topic](t)(c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "t"}))
		must[openapi.AppendResponse](t)(c.Append(ctx, "t", 0, openapi.AppendRequest{Records: records}))
	}

	record := openapi.AppendRecord{ValueText: new("x")}
	create(record)
	next, stop := iter.Pull2(c.Read(ctx, "t", 0, producer.Read{Wait: time.Second}))
	defer stop()
	if _, err, _ := next(); err != nil {
		t.Fatal(err)
	}
	if err := c.DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}

	create(record, record)
	if r, err, _ := next(); !errors.Is(err, producer.CodePositionLost) {
		t.Errorf("got offset %d and %v, want position-lost", r.Offset, err)
	}
}

func TestProtocols(t *testing.T) {
	var seen string
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen = r.Proto
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"status":"ok"}`)
	})

	plain := httptest.NewServer(echo)
	defer plain.Close()
	secure := httptest.NewUnstartedServer(echo)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()

	secureConfig := secure.Client().Transport.(*http.Transport).TLSClientConfig
	for _, tt := range []struct {
		url, want string
		opts      []producer.ClientOption
	}{
		{plain.URL, "HTTP/1.1", nil},
		{secure.URL, "HTTP/2.0", []producer.ClientOption{producer.WithTLSConfig(secureConfig.Clone())}},
	} {
		if err := newClient(t, tt.url, tt.opts...).Ready(t.Context()); err != nil || seen != tt.want {
			t.Errorf("%s: got the protocol %s and %v, want %s", tt.url, seen, err, tt.want)
		}
	}
}

// A response that no oncelog server has sent is an error whose outcome is unknown.
func TestForeignResponsesHaveAnUnknownOutcome(t *testing.T) {
	for name, tt := range map[string]struct {
		status int
		header string // "Name: value"
		body   string
		retry  bool
	}{
		"proxy's 502":            {502, "Content-Type: text/html", "<h1>Bad Gateway</h1>", true},
		"proxy's 404":            {404, "Content-Type: text/html", "<h1>Not Found</h1>", false},
		"proxy's 429":            {429, "Retry-After: 3", "slow down", true},
		"problem of another API": {409, "Content-Type: application/problem+json", `{"title":"Conflict","status":409}`, false},
		"broken problem":         {500, "Content-Type: application/problem+json", `{"code":"internal`, true},
		"half a problem":         {422, "Content-Length: 100", `{"code":`, true},
		"redirect":               {307, "Location: https://elsewhere.test/", "", false},
		"page with 200":          {200, "Content-Type: text/html", "<h1>Log in</h1>", true},
		"nothing with 200":       {200, "Content-Type: application/json", "", true},
		"half an answer":         {200, "Content-Type: application/json", `{"topic":"a","parti`, true},
		"trailing data":          {200, "Content-Type: application/json", `{}{}`, true},
	} {
		t.Run(name, func(t *testing.T) {
			ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				k, v, _ := strings.Cut(tt.header, ": ")
				w.Header().Set(k, v)
				w.WriteHeader(tt.status)
				_, _ = io.WriteString(w, tt.body)
			}))
			defer ts.Close()

			_, err := newClient(t, ts.URL).Append(t.Context(), "a", 0, openapi.AppendRequest{})
			e, _ := errors.AsType[*producer.Error](err)
			if e == nil || e.Code != producer.CodeForeignAnswer || e.Outcome != openapi.Unknown {
				t.Fatalf("Append = %v, want %s with the outcome unknown", err, producer.CodeForeignAnswer)
			}
			if e.FromServer {
				t.Error("FromServer = true, want false")
			}
			if e.Retryable != tt.retry || e.Status != tt.status {
				t.Errorf("got retryable %t and status %d, want %t and %d", e.Retryable, e.Status, tt.retry, tt.status)
			}
			if name == "proxy's 429" && e.RetryAfter != 3*time.Second {
				t.Errorf("RetryAfter = %v, want 3s", e.RetryAfter)
			}
		})
	}
}

func TestErrorsOfRequestsWithoutAResponse(t *testing.T) {
	release := make(chan struct{})
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/0/batches") {
			panic(http.ErrAbortHandler)
		}
		<-release
	}))

	ts.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	defer ts.Close()
	defer close(release)
	c, impatient := newClient(t, ts.URL), newClient(t, ts.URL, producer.WithRequestTimeout(50*time.Millisecond))
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for name, tt := range map[string]struct {
		ctx       context.Context
		c         *producer.Client
		partition int
		code      producer.Code
		outcome   openapi.Outcome
		is        error
	}{
		"reset":          {t.Context(), c, 0, producer.CodeUnreachable, openapi.Unknown, io.EOF},
		"timeout":        {t.Context(), impatient, 1, producer.CodeRequestTimeout, openapi.Unknown, context.DeadlineExceeded},
		"caller is gone": {ended, c, 1, producer.CodeCanceled, openapi.Unknown, context.Canceled},
		// A port that was free a moment ago may be in use by now, but nothing listens on port 1.
		"refused": {t.Context(), newClient(t, "http://127.0.0.1:1"), 0, producer.CodeUnreachable, openapi.NotApplied, nil},
	} {
		_, err := tt.c.Append(tt.ctx, "a", tt.partition, openapi.AppendRequest{})
		e, _ := errors.AsType[*producer.Error](err)
		if e == nil || e.Code != tt.code || e.Outcome != tt.outcome || !e.Retryable {
			t.Errorf("%s: got %v, want a retryable %s with the outcome %s", name, err, tt.code, tt.outcome)
		}
		if tt.is != nil && !errors.Is(err, tt.is) {
			t.Errorf("%s: got %v, want it to wrap %v", name, err, tt.is)
		}
	}
}

// The server executes a request with an idempotency key, and stops before it responds. net/http would send the
// request again and report only the refused connection, which hides that the first one may be stored.
func TestLostResponseBeforeARefusedConnection(t *testing.T) {
	var ts *httptest.Server
	ts = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			ts.Listener.Close()
			panic(http.ErrAbortHandler)
		}
	}))

	ts.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	defer ts.Close()
	c := newClient(t, ts.URL)
	_ = c.Ready(t.Context()) // so that the connection is not a new one

	_, err := c.AppendBatch(t.Context(), "a", 0, producer.BatchOptions{IdempotencyKey: "key"}, []byte("batch"))
	if producer.OutcomeOf(err) != openapi.Unknown {
		t.Errorf("AppendBatch = %v, want the outcome unknown", err)
	}
}

// A retry with an idempotency key may name another partition than the first request.
func TestKeyedRetryMayNameAnotherPartition(t *testing.T) {
	c, ctx := newClient(t, listen(t)), t.Context()
	must[openapi.Topic](t)(c.CreateTopic(ctx, openapi.CreateTopicRequest{Name: "a", Partitions: new(2)}))
	var b batch.Builder
	b.Add(&batch.Record{Value: []byte("v"), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	body := b.Build().Bytes
	for partition := range 2 {
		a := must[openapi.AppendResponse](t)(c.AppendBatch(ctx, "a", partition, producer.BatchOptions{IdempotencyKey: "key"}, body))
		if a.Partition != 0 || a.Duplicate != (partition == 1) {
			t.Errorf("append to partition %d = %+v, want partition 0 and duplicate %t", partition, a, partition == 1)
		}
	}
}

func TestHeadersAndTokens(t *testing.T) {
	var got http.Header
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = r.Header
		_, _ = io.WriteString(w, `{"status":"ok"}`)
	}))
	defer ts.Close()

	c := newClient(t, ts.URL, producer.WithToken("secret"), producer.WithHeader("X-Tenant", "7"))
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{
		"Authorization": "Bearer secret", "X-Tenant": "7", "User-Agent": "oncelog-go",
	} {
		if got.Get(name) != want {
			t.Errorf("sent %s: %q, want %q", name, got.Get(name), want)
		}
	}
	if got.Get("X-Request-Id") == "" {
		t.Errorf("sent the headers %v, want an X-Request-Id", got)
	}

	noToken := func(context.Context) (string, error) { return "", errors.New("no token") }
	c = newClient(t, ts.URL, producer.WithTokenFunc(noToken))
	_, err := c.AllocateProducer(t.Context())
	if producer.OutcomeOf(err) != openapi.NotApplied || !strings.Contains(err.Error(), "no token") {
		t.Errorf("got %v, want the token function's error with the outcome not-applied", err)
	}
}

// A response may take longer than the timeout, as long as it keeps arriving.
func TestSlowResponseDoesNotTimeOutWhileItArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			pause time.Duration
			want  error
		}{{20 * time.Second, nil}, {40 * time.Second, producer.CodeRequestTimeout}} {
			c := newClient(t, "http://slow.test", producer.WithTransport(slowLink(tt.pause)))
			list, err := c.Records(t.Context(), "a", 0, producer.Read{})
			if !errors.Is(err, tt.want) || tt.want == nil && list.NextOffset != 7 {
				t.Errorf("with pauses of %v: got %+v, %v, want next offset 7 or the error %v",
					tt.pause, list, err, tt.want)
			}
		}
	})
}

// A slowLink responds to each request with a list of records, of which one piece arrives after each pause.
type slowLink time.Duration

func (pause slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	body, line := io.Pipe()
	go func() {
		for _, piece := range []string{`{"records":[],`, `"nextOffset":7,`, `"highWatermark":7}`} {
			select {
			case <-time.After(time.Duration(pause)):
				_, _ = io.WriteString(line, piece)
			case <-r.Context().Done():
				line.CloseWithError(r.Context().Err())
				return
			}
		}
		line.Close()
	}()

	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: body, Request: r}, nil
}
