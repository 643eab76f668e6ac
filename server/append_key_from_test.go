package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

const (
	keyFromCustomerPath = keyPerRecordPath + "&keyFrom=body:/customer"
	spreadPartitions    = 8
)

func (e *env) createSpreadTopic() {
	e.t.Helper()
	e.doJSON("PUT", "/topics/t", fmt.Sprintf(`{"partitions":%d}`, spreadPartitions)).wantStatus(201)
}

func keyPartition(key string) int { return batch.KeyPartition([]byte(key), spreadPartitions) }

// orderLine returns a line with an id and a customer.
func orderLine(id any, customer string) string {
	return fmt.Sprintf(`{"id":"%v","customer":%q}`+"\n", id, customer)
}

// idsByKey returns the concatenated ids in the topic t for each record key. Records without a key are listed under
// "none in" and their partition. It fails the test if a record is not in the partition of its key.
func (e *env) idsByKey() map[string]string {
	e.t.Helper()
	ids := map[string]string{}
	for n := range spreadPartitions {
		for _, r := range e.readRecords(fmt.Sprint("/topics/t/partitions/", n)).Records {
			var value struct{ ID string }
			_ = json.Unmarshal(r.Value, &value)
			key := fmt.Sprint("none in ", n)
			if r.Key != nil {
				if key = *r.Key; keyPartition(key) != n {
					e.t.Errorf("key %q is in partition %d, want %d", key, n, keyPartition(key))
				}
			}
			ids[key] += value.ID
		}
	}

	return ids
}

func (e *env) wantIDsByKey(want map[string]string) {
	e.t.Helper()
	if got := e.idsByKey(); fmt.Sprint(got) != fmt.Sprint(want) {
		e.t.Errorf("the topic has %v, want %v", got, want)
	}
}

// With keyFrom, each record goes to the partition of its record key, and the records keep their order.
func TestKeyFromSpreadsRecords(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.createSpreadTopic()
	body := orderLine(1, "anna") + orderLine(2, "ben") + `{"id":"3"}` + "\n" + orderLine(4, "anna") +
		`{"id":"5","customer":null}` + "\n" +
		`{"id":"6","customer":17}` + "\n" + orderLine(7, "") + orderLine(2, "anna") + orderLine(1, "only a repeat")

	e.do("POST", keyFromCustomerPath+"&unchecked=true&foreign=1", body, contentTypeNDJSON).wantCounts(t, 7, 2, 0)
	e.do("POST", keyFromCustomerPath+"&unchecked=true", body, contentTypeNDJSON).wantCounts(t, 0, 9, -1)
	e.wantIDsByKey(map[string]string{"anna": "14", "ben": "2", "17": "6", "": "7", fmt.Sprint("none in ", keyPartition("1")): "35"})
}

// The response names the first record that was stored. In the second request, that record is not in the first
// partition that gets one.
func TestKeyFromReportsTheFirstStoredRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.createSpreadTopic()
	if keyPartition("anna") == keyPartition("ben") {
		t.Fatal("both customers hash to one partition, but the test needs two")
	}

	for _, c := range []struct {
		body, customer string
		offset         int64
	}{
		{orderLine(1, "anna") + orderLine(2, "ben") + orderLine(3, "ben"), "anna", 0},
		{orderLine(1, "anna") + orderLine(2, "ben") + orderLine(4, "ben") + orderLine(5, "anna"), "ben", 2},
		{orderLine(1, "anna") + orderLine(6, "anna") + orderLine(7, "ben"), "anna", 2},
	} {
		appended := e.do("POST", keyFromCustomerPath, c.body, contentTypeNDJSON).wantStatus(200)
		got := decodeBody[openapi.AppendRecordResponse](appended)
		if got.Partition != keyPartition(c.customer) || *got.Offset != c.offset {
			t.Errorf("%q: got partition %d and offset %d, want %d and %d",
				c.body, got.Partition, *got.Offset, keyPartition(c.customer), c.offset)
		}
	}
}

func TestKeyFromOfOneRecord(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createSpreadTopic()
	const path = "/topics/t/records?keyFrom="

	e.postTwice(path+"body:/customer", orderLine(1, "anna"), "Idempotency-Key: a")
	e.postTwice(path+"body:/customer&idempotencyKeyFrom=body:/id", orderLine(2, "anna"), contentTypeNDJSON)
	e.postTwice(path+"header:X-Shop", orderLine(3, "anna"), "Idempotency-Key: b", "X-Shop: north")
	e.postTwice(path+"body:/other", orderLine(4, "anna"), "Idempotency-Key: c")

	e.wantIDsByKey(map[string]string{"anna": "12", "north": "3", fmt.Sprint("none in ", keyPartition("c")): "4"})
}

func TestKeyFromRefusals(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createSpreadTopic()

	two := orderLine(1, "anna") + orderLine(2, "ben")
	for _, c := range []struct{ path, body, detail string }{
		{keyFromCustomerPath + "&key=k", two, "cannot be combined with key or partition"},
		{keyFromCustomerPath + "&partition=0", two, "cannot be combined with key or partition"},
		{keyPerRecordPath + "&keyFrom=/customer", two, "keyFrom: must be header:NAME"},
		{keyPerRecordPath + "&keyFrom=header:Authorization", two, "holds credentials"},
		{"/topics/t/records?keyFrom=body:/customer", two, "needs an idempotency key for each line"},
		{"/topics/t/records?keyFrom=header:X-Shop&idempotencyKeyFrom=digest", two, "needs an idempotency key for each line"},
		{"/topics/t/records?keyFrom=body:/customer", `{"customer":[]}`, "not an object or an array"},
		{keyFromCustomerPath, two + "\n" + `{"id":3,"customer":{}}`, "line 4: has no usable record key: body:/customer must be"},
		{
			keyFromCustomerPath, two + orderLine(3, strings.Repeat("x", store.MaxKeyBytes+1)),
			"line 3: has no usable record key: body:/customer has more than 32768 bytes",
		},
	} {
		got := e.do("POST", c.path, c.body, contentTypeNDJSON).wantProblem("malformed-request")
		if !strings.Contains(got.Detail, c.detail) {
			t.Errorf("%s: detail = %q, want it to contain %q", c.path, got.Detail, c.detail)
		}
	}

	// The limit applies to the whole request, although each partition's share would fit.
	e.doJSON("PATCH", "/topics/t", fmt.Sprintf(`{"maxBatchBytes":%d}`, len(two))).wantStatus(200)
	got := e.do("POST", keyFromCustomerPath, two, contentTypeNDJSON).wantProblem("too-large")
	if want := int64(len(two) - 2 + len("annaben")); *got.Actual != want {
		t.Errorf("actual = %d, want %d", *got.Actual, want)
	}
	e.wantIDsByKey(map[string]string{})
}

// fullPartitionStore is an engine that refuses appends to the partition with the given number, or to none if it is -1.
type fullPartitionStore struct {
	*memory.Store
	number atomic.Int64
}

func (s *fullPartitionStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if int64(u.Appends[0].Partition.Number) == s.number.Load() {
		return nil, store.Errorf(store.CodeStorageFull, "the disk is full")
	}
	return s.Store.Commit(ctx, u)
}

func (s *fullPartitionStore) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	return storetest.CommitOneByOne(ctx, s, units)
}

func TestRetryCompletesAPartlyStoredRequest(t *testing.T) {
	t.Parallel()
	for _, path := range []string{keyFromCustomerPath, "/hooks/t"} {
		engine := &fullPartitionStore{Store: memory.Open(memory.Options{})}
		e := newEnvWithStore(t, engine, withWebhooks).unchecked()
		e.createSpreadTopic()
		e.putTokenSource(`"idempotencyKeyFrom":"each:/id","keyFrom":"body:/customer"`)

		post := func() *response {
			return e.do("POST", path, orderLine(1, "anna")+orderLine(2, "ben")+orderLine(3, "anna"), contentTypeNDJSON, hookToken)
		}

		for _, c := range []struct {
			full    string
			outcome openapi.Outcome
		}{{"anna", openapi.NotApplied}, {"ben", openapi.Unknown}, {"ben", openapi.NotApplied}} {
			engine.number.Store(int64(keyPartition(c.full)))
			got := decodeBody[openapi.Problem](post().wantStatus(507))
			if got.Outcome != c.outcome || got.Code != "storage-full" {
				t.Errorf("%s, with the partition of %s full: got %+v, want storage-full with the outcome %v",
					path, c.full, got, c.outcome)
			}
		}

		engine.number.Store(-1)
		post().wantCounts(t, 1, 2, 0)
		e.wantIDsByKey(map[string]string{"anna": "13", "ben": "2"})
	}
}

func TestSourceSpreadsEventsOnlyWithKeyFrom(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	e.createSpreadTopic()

	e.putTokenSource(`"idempotencyKeyFrom":"each:/id","keyFrom":"body:/customer"`)
	e.do("POST", "/hooks/t", orderLine(1, "anna")+orderLine(2, "ben")+`{"id":"3"}`+"\n"+orderLine(4, "anna")+orderLine(2, "anna"),
		contentTypeNDJSON, hookToken).wantCounts(t, 4, 1, 0)
	e.wantIDsByKey(map[string]string{"anna": "14", "ben": "2", "3": "3"})

	e.putTokenSource(`"idempotencyKeyFrom":"each:/id"`)
	e.doJSON("POST", "/hooks/t", `[{"id":"a"},{"id":"b"},{"id":"c"},{"id":"d"}]`, hookToken).wantStatus(200)
	values := e.storedValues(fmt.Sprint("/topics/t/partitions/", keyPartition("a")))
	if !slices.Equal(values[max(len(values)-4, 0):], []string{`{"id":"a"}`, `{"id":"b"}`, `{"id":"c"}`, `{"id":"d"}`}) {
		t.Errorf("without keyFrom, the partition of the first event has %q, want it to end with all four", values)
	}
}

// The manual says that body: is enough for a record key, but each: is accepted too.
func TestKeyFromLooksInEachRecordWithEitherSelector(t *testing.T) {
	t.Parallel()
	for _, selector := range []string{"body:/customer", "each:/customer"} {
		e := newBoltEnv(t).unchecked()
		e.createSpreadTopic()

		e.do("POST", keyPerRecordPath+"&keyFrom="+selector, orderLine(1, "anna")+orderLine(2, "bert"), contentTypeNDJSON).wantStatus(200)

		if got := e.idsByKey(); len(got) != 2 || got["anna"] == "" || got["bert"] == "" {
			t.Errorf("with keyFrom=%s, the ids by key are %v, want one for anna and one for bert", selector, got)
		}
	}
}
