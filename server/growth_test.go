package server_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// growingStore multiplies the partitions of the topic t just before its first write, which the server has routed by then.
type growingStore struct {
	store.Engine
	hasGrown atomic.Bool
}

const partitionsAfterGrowth = 4

func (s *growingStore) growOnce(ctx context.Context) {
	if s.hasGrown.Swap(true) {
		return
	}

	_, err := s.UpdateTopic(ctx, "t", func(t store.Topic) (store.Topic, error) {
		t.Partitions = partitionsAfterGrowth
		return t, nil
	})
	if err != nil {
		panic(err)
	}
}

func (s *growingStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	s.growOnce(ctx)
	return s.Engine.Commit(ctx, u)
}

func (s *growingStore) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	s.growOnce(ctx)
	return s.Engine.CommitEach(ctx, units)
}

func newGrowingEnv(t *testing.T) *env {
	t.Helper()
	e := newEnvWithStore(t, &growingStore{Engine: openBolt(t, t.TempDir())}, withWebhooks)
	e.createTopic("t")
	return e
}

// keyThatMoves returns a record key that leaves partition 0 when the topic grows.
func keyThatMoves() string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("order-", i); partitionOfKey(key, partitionsAfterGrowth) != 0 {
			return key
		}
	}
}

const (
	eachWithRecordKey = "/topics/t/records?idempotencyKeyFrom=each:/id&keyFrom=body:/order"
	contentTypeLines  = "Content-Type: application/x-ndjson"
)

func orderEvent(order string, step int) string {
	return fmt.Sprintf(`{"id":"%s/%d","order":%q,"step":%d}`+"\n", order, step, order, step)
}

func TestAppendThatAGrowthOvertakesIsRoutedAgain(t *testing.T) {
	t.Parallel()
	key := keyThatMoves()
	partitionIn := func(r *response) int { return decodeBody[openapi.AppendRecordResponse](r.wantStatus(200)).Partition }

	for name, send := range map[string]func(e *env) int{
		"without an idempotency key": func(e *env) int {
			return partitionIn(e.doJSON("POST", "/topics/t/records?key="+key, `1`))
		},
		"several lines under one key": func(e *env) int {
			return partitionIn(e.unchecked().do("POST", "/topics/t/records?key="+key, "1\n2\n", contentTypeLines, "Idempotency-Key: a"))
		},
		"one line with its own key": func(e *env) int {
			return partitionIn(e.unchecked().do("POST", eachWithRecordKey, orderEvent(key, 0), contentTypeLines))
		},
		"a webhook": func(e *env) int {
			e.putTokenSource(`"idempotencyKeyFrom":"body:/id","keyFrom":"body:/order"`)
			return partitionIn(e.doJSON("POST", "/hooks/t", orderEvent(key, 0), hookToken))
		},
		"a batch": func(e *env) int {
			body := `{"records":[{"key":"` + key + `","value":1}]}`
			r := e.doJSON("POST", keyedBatchPath, body, "Idempotency-Key: a", preferByKey)
			return decodeBody[openapi.AppendResponse](r.wantStatus(200)).Partition
		},
		"an item": func(e *env) int {
			item := `{"topic":"t","partition":0,"idempotencyKey":"a","records":[{"key":"` + key + `","value":1}]}`
			r := e.unchecked().doJSON("POST", "/appends", appendsBody(item), preferByKey)
			return decodeBody[openapi.AppendsResponse](r.wantStatus(200)).Appends[0].Partition
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newGrowingEnv(t)
			want := partitionOfKey(key, partitionsAfterGrowth)

			expectEqual(t, want, send(e))

			stored, _, _ := readWholeTopic(e, "limit=10", "")
			if len(stored) != 1 || stored[want] == nil {
				t.Errorf("the records are at %v, want them only in partition %d", stored, want)
			}
		})
	}
}

func TestLinesThatAGrowthOvertakesAreRefusedForARetry(t *testing.T) {
	t.Parallel()
	e := newGrowingEnv(t)
	lines := orderEvent(keyThatMoves(), 0) + orderEvent("other", 0)

	refusal := e.unchecked().do("POST", eachWithRecordKey, lines, contentTypeLines).wantProblem("not-ready")

	expectEqual(t, []any{true, openapi.NotApplied}, []any{refusal.Retryable, refusal.Outcome})
	retry := decodeBody[openapi.AppendRecordResponse](e.unchecked().do("POST", eachWithRecordKey, lines, contentTypeLines).wantStatus(200))
	expectEqual(t, int64(2), retry.Count)
}

func TestAppendsWithoutAnOrderIgnoreAGrowth(t *testing.T) {
	t.Parallel()
	lines := orderEvent(keyThatMoves(), 0) + orderEvent("other", 0)
	const each = "/topics/t/records?idempotencyKeyFrom=each:/id"
	for _, path := range []string{each, each + "&partition=0&key=" + keyThatMoves()} {
		r := newGrowingEnv(t).unchecked().do("POST", path, lines, contentTypeLines).wantStatus(200)
		expectEqual(t, 0, decodeBody[openapi.AppendRecordResponse](r).Partition)
	}
}

// Without keyFrom, the record key of an event is its id, so the events have no order to keep.
func TestWebhookWithoutAnOrderIgnoresAGrowth(t *testing.T) {
	t.Parallel()
	e := newGrowingEnv(t)
	e.putTokenSource(`"idempotencyKeyFrom":"each:/id"`)

	r := e.unchecked().doJSON("POST", "/hooks/t", `[{"id":"a"},{"id":"b"}]`, hookToken).wantStatus(200)

	expectEqual(t, int64(2), decodeBody[openapi.AppendRecordResponse](r).Count)
}

func TestTopicReadKeepsEachKeyInOrderAcrossGrowths(t *testing.T) {
	t.Parallel()
	const orders = 40
	counts := []int{1, 2, 4, 12}
	e := newEnv(t)
	e.createTopic("t")
	for step, partitions := range counts {
		e.doJSON("PATCH", "/topics/t", fmt.Sprintf(`{"partitions":%d}`, partitions)).wantStatus(200)
		var lines strings.Builder
		for i := range orders {
			lines.WriteString(orderEvent(fmt.Sprint("order-", i), step))
		}
		e.unchecked().do("POST", eachWithRecordKey, lines.String(), contentTypeLines).wantStatus(200)
	}

	for _, limit := range []int{1, 7, 100, 1000} {
		nextStep, read, pages := map[string]int{}, 0, 0
		for cursor, isAtEnd := "", false; !isAtEnd; pages++ {
			page := decodeBody[openapi.TopicRecordList](e.get(fmt.Sprintf("/topics/t/records?limit=%d%s", limit, cursor)))
			for i := range page.Records {
				event := decodeJSON[struct {
					ID    string `json:"id"`
					Order string `json:"order"`
					Step  int    `json:"step"`
				}](t, string(page.Records[i].Value))
				if event.Step != nextStep[event.Order] {
					t.Fatalf("with a limit of %d, got %+v, want step %d first", limit, event, nextStep[event.Order])
				}
				nextStep[event.Order]++
			}
			cursor, isAtEnd, read = "&cursor="+page.Cursor, page.EndOfTopic, read+len(page.Records)
		}

		expectEqual(t, orders*len(counts), read)
		if most := 2 * read / limit; pages > max(most, 1) {
			t.Errorf("with a limit of %d, the read took %d pages, want them at least half full", limit, pages)
		}
	}
}

// growBehindConsumer leaves the topic t with 8 partitions, of which 2, 4 and 6 wait for the 3 records of partition 0.
func growBehindConsumer(t *testing.T, s *server.Server) {
	t.Helper()
	appendRecords(t, s, 3)
	findingsProbe{t, s}.request(http.StatusOK, "PATCH /topics/t", `{"partitions":8}`)
	for _, partition := range []int{2, 4, 6} {
		appendTo(t, s, partition, newPID(t, s), 0, 0, 1, http.StatusOK)
	}
}

func TestFindingsNameThePartitionsThatWait(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		growBehindConsumer(t, s)

		failingWorker{t, st}.failFor(2 * stuckAfter)

		finding := findingsProbe{t, s}.wantOpen("consumer-stuck")[0]
		const want = "the added partitions 2, 4 and 6 wait until partition 0 reaches offset 3."
		if *finding.Partition != 0 || !strings.HasSuffix(finding.Sentence, want) {
			t.Errorf("got the finding %+v, want one for partition 0 that ends with %q", finding, want)
		}
	}, withStuckAfter)
}

func TestFindingOfABlockedPushNamesThePartitionsThatWait(t *testing.T) {
	t.Parallel()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
	}))
	t.Cleanup(target.Close)
	e := newBoltEnv(t, withWebhooks, func(o *server.Options) { o.StuckAfter = time.Second })
	e.createTopic("t")
	e.doJSON("POST", "/topics/t/records", `1`).wantStatus(200)
	e.doJSON("PATCH", "/topics/t", `{"partitions":2}`).wantStatus(200)
	e.doJSON("POST", "/topics/t/records?partition=1", `2`).wantStatus(200)

	e.doJSON("PUT", "/topics/t/consumers/shop/push", fmt.Sprintf(`{"url":%q}`, target.URL)).wantStatus(201)

	namesTheWait := func(f openapi.Finding) bool {
		const want = "the added partition 1 waits until partition 0 reaches offset 1."
		return f.Code == "push-blocked" && strings.HasSuffix(f.Sentence, want)
	}
	e.waitFor("a finding names the wait", func() bool {
		return slices.ContainsFunc(decodeBody[openapi.FindingList](e.get("/findings")).Findings, namesTheWait)
	})
}

func TestFindingNamesTheWaitsOfSeveralGrowths(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, func(o *server.Options) { o.StuckAfter = time.Second })
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	e.doJSON("PUT", "/topics/t/consumers/c/partitions/0", `{"nextOffset":0}`).wantStatus(200)
	appendToEach := func(partitions int) {
		for partition := range partitions {
			e.doJSON("POST", fmt.Sprintf("/topics/t/records?partition=%d", partition), `1`).wantStatus(200)
		}
	}

	appendToEach(2)
	e.doJSON("PATCH", "/topics/t", `{"partitions":4}`).wantStatus(200)
	appendToEach(4)
	e.doJSON("PATCH", "/topics/t", `{"partitions":8}`).wantStatus(200)
	appendToEach(8)
	e.doJSON("PUT", "/topics/t/consumers/c/partitions/1", `{"nextOffset":1}`).wantStatus(200)

	namesAllWaits := func(f openapi.Finding) bool {
		return strings.HasSuffix(f.Sentence, "the added partitions 2, 4 and 6 wait until partition 0 reaches offset 1. "+
			"The added partition 5 waits until partition 1 reaches offset 2. "+
			"The added partition 7 waits until partition 3 reaches offset 1.")
	}
	e.waitFor("a finding names all waits", func() bool {
		return slices.ContainsFunc(decodeBody[openapi.FindingList](e.get("/findings")).Findings, namesAllWaits)
	})
}

// A seek gives a partition a new generation, as a claim does. The wait that follows is no time that a worker has spent on
// the partition's first record.
func TestWaitForAParentDoesNotCountAsBeingStuck(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		probe := findingsProbe{t, s}
		growBehindConsumer(t, s)
		for range 2 {
			probe.request(http.StatusOK, "PUT /topics/t/consumers/c/partitions/2", `{"nextOffset":0}`)
			time.Sleep(2 * time.Second)
		}

		time.Sleep(stuckAfter / 2)
		probe.request(http.StatusOK, "PUT /topics/t/consumers/c/partitions/0", `{"nextOffset":3}`)
		for range stuckAfter / 2 / time.Second {
			failingWorker{t, st}.claim(3)
			time.Sleep(time.Second)
		}

		for _, finding := range nextStatus(t, s).Findings {
			if finding.Code == "consumer-stuck" {
				t.Errorf("got the finding %q, although the partition was leased only a moment ago", finding.Sentence)
			}
		}
	}, withStuckAfter)
}
