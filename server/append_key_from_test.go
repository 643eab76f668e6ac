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
)

const (
	byCustomer = keyPerRecordPath + "&keyFrom=body:/customer"
	spread     = 8
)

func (e *env) spreadTopic() {
	e.t.Helper()
	e.doJSON("PUT", "/topics/t", fmt.Sprintf(`{"partitions":%d}`, spread)).wantStatus(201)
}

func keyPartition(key string) int { return batch.KeyPartition([]byte(key), spread) }

// order returns a line with an id and a customer.
func order(id any, customer string) string {
	return fmt.Sprintf(`{"id":"%v","customer":%q}`+"\n", id, customer)
}

// idsByKey returns the ids in the topic t for each record key, in their order. Records without a key are under "none in" and
// their partition. It fails if a record is not in the partition of its key.
func (e *env) idsByKey() map[string]string {
	e.t.Helper()
	ids := map[string]string{}
	for n := range spread {
		for _, r := range e.readRecords(fmt.Sprint("/topics/t/partitions/", n)).Records {
			var value struct{ ID string }
			_ = json.Unmarshal(r.Value, &value)
			key := fmt.Sprint("none in ", n)
			if r.Key != nil {
				if key = *r.Key; keyPartition(key) != n {
					e.t.Errorf("the key %q is in partition %d", key, n)
				}
			}
			ids[key] += value.ID
		}
	}

	return ids
}

func (e *env) holdsIDs(want map[string]string) {
	e.t.Helper()
	if got := e.idsByKey(); fmt.Sprint(got) != fmt.Sprint(want) {
		e.t.Errorf("the topic has %v, want %v", got, want)
	}
}

func TestKeyFromSpreadsRecords(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.spreadTopic()
	body := order(1, "anna") + order(2, "ben") + `{"id":"3"}` + "\n" + order(4, "anna") + `{"id":"5","customer":null}` + "\n" +
		`{"id":"6","customer":17}` + "\n" + order(7, "") + order(2, "anna") + order(1, "only a repeat")
	e.do("POST", byCustomer+"&foreign=1", body, contentTypeNDJSON).wantCounts(t, 7, 2, 0)
	e.do("POST", byCustomer, body, contentTypeNDJSON).wantCounts(t, 0, 9, -1)
	e.holdsIDs(map[string]string{"anna": "14", "ben": "2", "17": "6", "": "7", fmt.Sprint("none in ", keyPartition("1")): "35"})
}

// TestKeyFromAnswersWithTheFirstStoredRecord: in the second request, that record is not in the first partition that gets one.
func TestKeyFromAnswersWithTheFirstStoredRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.spreadTopic()
	if keyPartition("anna") == keyPartition("ben") {
		t.Fatal("the customers share a partition")
	}

	for _, c := range []struct {
		body, customer string
		offset         int64
	}{
		{order(1, "anna") + order(2, "ben") + order(3, "ben"), "anna", 0},
		{order(1, "anna") + order(2, "ben") + order(4, "ben") + order(5, "anna"), "ben", 2},
		{order(1, "anna") + order(6, "anna") + order(7, "ben"), "anna", 2},
	} {
		got := decodeBody[openapi.AppendRecordResponse](e.do("POST", byCustomer, c.body, contentTypeNDJSON).wantStatus(200))
		if got.Partition != keyPartition(c.customer) || *got.Offset != c.offset {
			t.Errorf("%q: partition %d, offset %d", c.body, got.Partition, *got.Offset)
		}
	}
}

func TestKeyFromOfOneRecord(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.spreadTopic()
	const path = "/topics/t/records?keyFrom="
	e.postTwice(path+"body:/customer", order(1, "anna"), "Idempotency-Key: a")
	e.postTwice(path+"body:/customer&idempotencyKeyFrom=body:/id", order(2, "anna"), contentTypeNDJSON)
	e.postTwice(path+"header:X-Shop", order(3, "anna"), "Idempotency-Key: b", "X-Shop: north")
	e.postTwice(path+"body:/other", order(4, "anna"), "Idempotency-Key: c")
	e.holdsIDs(map[string]string{"anna": "12", "north": "3", fmt.Sprint("none in ", keyPartition("c")): "4"})
}

func TestKeyFromRefusals(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.spreadTopic()

	two := order(1, "anna") + order(2, "ben")
	for _, c := range []struct{ path, body, detail string }{
		{byCustomer + "&key=k", two, "cannot be combined with key or partition"},
		{byCustomer + "&partition=0", two, "cannot be combined with key or partition"},
		{keyPerRecordPath + "&keyFrom=/customer", two, "keyFrom: must be header:NAME"},
		{keyPerRecordPath + "&keyFrom=header:Authorization", two, "holds credentials"},
		{"/topics/t/records?keyFrom=body:/customer", two, "needs an idempotency key for each line"},
		{"/topics/t/records?keyFrom=header:X-Shop&idempotencyKeyFrom=digest", two, "needs an idempotency key for each line"},
		{"/topics/t/records?keyFrom=body:/customer", `{"customer":[]}`, "not an object or an array"},
		{byCustomer, two + "\n" + `{"id":3,"customer":{}}`, "line 4: has no usable record key: body:/customer must be"},
		{
			byCustomer, two + order(3, strings.Repeat("x", store.MaxKeyBytes+1)),
			"line 3: has no usable record key: body:/customer has more than 32768 bytes",
		},
	} {
		if got := e.do("POST", c.path, c.body, contentTypeNDJSON).wantProblem("malformed-request"); !strings.Contains(got.Detail, c.detail) {
			t.Errorf("%s: %q, want %q", c.path, got.Detail, c.detail)
		}
	}

	e.doJSON("PATCH", "/topics/t", fmt.Sprintf(`{"maxBatchBytes":%d}`, len(two))).wantStatus(200) // each partition's share would fit
	if got := e.do("POST", byCustomer, two, contentTypeNDJSON).wantProblem("too-large"); *got.Actual != int64(len(two)-2+len("annaben")) {
		t.Errorf("%+v", got)
	}
	e.holdsIDs(map[string]string{})
}

// fullPartition is an engine that refuses the appends to one partition; −1: to none.
type fullPartition struct {
	*memory.Store
	number atomic.Int64
}

func (s *fullPartition) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if int64(u.Appends[0].Partition.Number) == s.number.Load() {
		return nil, store.Errorf(store.CodeStorageFull, "the disk is full")
	}
	return s.Store.Commit(ctx, u)
}

func TestRetryCompletesAPartlyStoredRequest(t *testing.T) {
	t.Parallel()
	for _, path := range []string{byCustomer, "/hooks/t"} {
		engine := &fullPartition{Store: memory.Open(memory.Options{})}
		e := newEnvWithStore(t, engine, withWebhooks).unchecked()
		e.spreadTopic()
		e.putTokenSource(`"idempotencyKeyFrom":"each:/id","keyFrom":"body:/customer"`)

		post := func() *response {
			return e.do("POST", path, order(1, "anna")+order(2, "ben")+order(3, "anna"), contentTypeNDJSON, hookToken)
		}

		for _, c := range []struct {
			full    string
			outcome openapi.Outcome
		}{{"anna", openapi.NotApplied}, {"ben", openapi.Unknown}, {"ben", openapi.NotApplied}} {
			engine.number.Store(int64(keyPartition(c.full)))
			if got := decodeBody[openapi.Problem](post().wantStatus(507)); got.Outcome != c.outcome || got.Code != "storage-full" {
				t.Errorf("%s, with no room for %s: %+v", path, c.full, got)
			}
		}

		engine.number.Store(-1)
		post().wantCounts(t, 1, 2, 0)
		e.holdsIDs(map[string]string{"anna": "13", "ben": "2"})
	}
}

func TestSourceSpreadsEventsOnlyWithKeyFrom(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	e.spreadTopic()
	e.putTokenSource(`"idempotencyKeyFrom":"each:/id","keyFrom":"body:/customer"`)
	e.do("POST", "/hooks/t", order(1, "anna")+order(2, "ben")+`{"id":"3"}`+"\n"+order(4, "anna")+order(2, "anna"),
		contentTypeNDJSON, hookToken).wantCounts(t, 4, 1, 0)
	e.holdsIDs(map[string]string{"anna": "14", "ben": "2", "3": "3"})

	e.putTokenSource(`"idempotencyKeyFrom":"each:/id"`)
	e.doJSON("POST", "/hooks/t", `[{"id":"a"},{"id":"b"},{"id":"c"},{"id":"d"}]`, hookToken).wantStatus(200)
	values := e.storedValues(fmt.Sprint("/topics/t/partitions/", keyPartition("a")))
	if !slices.Equal(values[max(len(values)-4, 0):], []string{`{"id":"a"}`, `{"id":"b"}`, `{"id":"c"}`, `{"id":"d"}`}) {
		t.Errorf("without keyFrom, the partition of the first event has %q", values)
	}
}

// The manual says that body: is enough for a record key. each: has always been accepted too.
func TestKeyFromLooksInEachRecordWithEitherSelector(t *testing.T) {
	t.Parallel()
	for _, selector := range []string{"body:/customer", "each:/customer"} {
		e := newBoltEnv(t).unchecked()
		e.spreadTopic()

		e.do("POST", keyPerRecordPath+"&keyFrom="+selector, order(1, "anna")+order(2, "bert"), contentTypeNDJSON).wantStatus(200)

		if got := e.idsByKey(); len(got) != 2 || got["anna"] == "" || got["bert"] == "" {
			t.Errorf("with keyFrom=%s, the ids by key are %v, want one for anna and one for bert", selector, got)
		}
	}
}
