package server_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/repeat"
	"github.com/oncelog/oncelog/store/storetest"
)

const keyedBatchPath = "/topics/t/partitions/0/batches"

func batchOfValue(value string) string { return `{"records":[{"value":` + value + `}]}` }

// keyedItem returns an item for POST /appends that has the same batch as batchOfValue, for partition 0.
func keyedItem(topic, key, value string) string {
	return fmt.Sprintf(`{"topic":%q,"partition":0,"idempotencyKey":%q,`, topic, key) + batchOfValue(value)[1:]
}

func (e *env) appendItems(items []string, headers ...string) *response {
	return e.unchecked().doJSON("POST", "/appends", appendsBody(items...), append(headers, "Prefer: partial-acks")...)
}

func TestKeyedItemsAreRecognisedOnEitherRoute(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, repeat.New(openBolt(t, t.TempDir()))).unchecked()
	p := e.createTopic("t")
	alone := e.doJSON("POST", keyedBatchPath, batchOfValue(`{"a":1,"b":2}`), "Idempotency-Key: a").wantStatus(200)
	expectEqual(t, "256", alone.header.Get("Oncelog-Keyed-Appends"))

	items := []string{keyedItem("t", "a", `{"b":2,"a":1}`), keyedItem("t", " é ", "2"), keyedItem("t", " é ", "2")}
	acks := decodeBody[openapi.AppendsResponse](e.appendItems(items).wantStatus(200)).Appends

	original := decodeBody[openapi.AppendResponse](alone)
	original.Duplicate = true
	expectEqual(t, original, acks[0])
	expectEqual(t, []bool{false, true}, []bool{acks[1].Duplicate, acks[2].Duplicate})

	again := e.doJSON("POST", keyedBatchPath, batchOfValue("2"), `Idempotency-Key: " é "`).wantStatus(200)
	expectEqual(t, acks[2], decodeBody[openapi.AppendResponse](again))
	expectEqual(t, 2, len(e.readRecords(p).Records))
}

func TestKeyedItemsFailIndependently(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")

	failed := e.appendItems([]string{
		keyedItem("t", "a", "1"), keyedItem("t", "a", "2"), keyedItem("missing", "b", "3"), keyedItem("t", "c", "4"),
	})

	failed.wantItemsProblem(t, "key-reused", openapi.Unknown, "/appends/1", "/appends/2")
	expectEqual(t, 2, len(decodeBody[openapi.Problem](failed).Acks))
	e.wantValues(p, "1", "4")
}

func TestKeyedItemsCreateTheirTopics(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, func(o *server.Options) { o.AutoCreateTopics = 1 })

	e.appendItems([]string{keyedItem("t", "a", "1"), keyedItem("u", "a", "2"), keyedItem("t", "b", "3")}).wantStatus(200)

	e.wantValues("/topics/t/partitions/0", "1", "3")
	e.wantValues("/topics/u/partitions/0", "2")
}

func TestFenceCoversKeyedItems(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p, old := e.createTopic("t"), e.claimFence()
	stored := e.appendItems([]string{keyedItem("t", "a", "1")}, old).wantStatus(200)
	expectEqual(t, old, "Producer-Fence: "+stored.header.Get("Producer-Fence"))

	e.claimFence()
	e.appendItems([]string{keyedItem("t", "a", "1"), keyedItem("t", "b", "2")}, old).
		wantItemsProblem(t, "producer-fenced", openapi.Unknown, "/appends/1")
	e.wantValues(p, "1")
}

func TestKeyedItemsWithABadBodyStoreNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	item := func(fields string) string { return `{"topic":"t","partition":0,"records":[{"value":1}]` + fields + `}` }

	for second, pointer := range map[string]string{
		item(``):                           "/appends/1/pid",
		item(`,"idempotencyKey":""`):       "/appends/1/idempotencyKey",
		item(`,"idempotencyKey":"a\nb"`):   "/appends/1/idempotencyKey",
		item(`,"idempotencyKey":"\ud800"`): "/appends/1/idempotencyKey",

		item(",\"idempotencyKey\":\"\xff\""):          "/appends/1/idempotencyKey",
		keyedItem("t", strings.Repeat("k", 256), "1"): "/appends/1/idempotencyKey",
		item(`,"idempotencyKey":"b","pid":1`):         "/appends/1",
		item(`,"idempotencyKey":"b","bookmark":"b"`):  "/appends/1",
		appendsItem("t", 0, 1, 0):                     "/appends/1",
	} {
		e.appendItems([]string{keyedItem("t", "a", "1"), second}).wantItemsProblem(t, malformed, openapi.NotApplied, pointer)
	}
	e.wantValues(p)
}

func TestKeyedItemsCountAsTheyDoAlone(t *testing.T) {
	t.Parallel()
	start := time.Now()
	l := newAuthEnvWithStore(t, memory.Open(memory.Options{}), access.Options{Now: func() time.Time { return start }})
	l.doJSON("PUT", "/topics/t", `{"partitions":1}`, l.root).wantStatus(201)
	grant := access.Grant{
		Name: "slow", Scopes: []string{"produce"}, TopicPrefixes: []string{"t"}, Quota: access.Quota{Requests: 3},
	}

	items := []string{keyedItem("secret", "a", "1")}
	for i := range 4 {
		items = append(items, keyedItem("t", strconv.Itoa(i), "1"))
	}
	refused := l.appendItems(items, l.grant(t, grant))

	refused.wantItemsProblem(t, "rate-limited", openapi.Unknown, "/appends/0", "/appends/4")
	expectEqual(t, "1", refused.header.Get("Retry-After"))
	expectEqual(t, 3, len(decodeBody[openapi.Problem](refused).Acks))
}

func TestGatewayTakesNoKeyedItems(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, storetest.Gateway{Engine: memory.Open(memory.Options{})})
	p := e.createTopic("t")

	alone := e.doJSON("POST", keyedBatchPath, batchOfValue("1"), "Idempotency-Key: a").wantStatus(200)
	expectEqual(t, "", alone.header.Get("Oncelog-Keyed-Appends"))

	e.appendItems([]string{keyedItem("t", "b", "2")}).wantProblem("unsupported")
	e.wantValues(p, "1")
}
