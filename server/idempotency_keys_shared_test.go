package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

// tokenWithTopicKeys is like token, for a caller that uses the topic's idempotency keys.
func (l *authEnv) tokenWithTopicKeys(t *testing.T, name, scope string) string {
	t.Helper()
	return l.grant(t, access.Grant{Name: name, Scopes: []string{scope}, TopicKeys: true})
}

func TestTopicKeysAreSharedOnEveryRoute(t *testing.T) {
	t.Parallel()
	for path, body := range map[string]string{
		"/topics/t/records": "1",
		"/topics/t/records?each=&idempotencyKeyFrom=each:/id": `[{"id":1}]`,
		"/topics/t/partitions/0/batches":                      oneRecordBatch,
		"/transactions":                                       `{"appends":[{"topic":"t","partition":0,"records":[{"value":1}]}]}`,
	} {
		open := newBoltEnv(t)
		open.createTopic("t")
		isDuplicate := func(e *env, headers ...string) bool {
			if !strings.Contains(path, "idempotencyKeyFrom") {
				headers = append(headers, "Idempotency-Key: k")
			}
			return e.doJSON("POST", path, body, headers...).wantStatus(200).header.Get("Idempotent-Replayed") == "true"
		}
		isDuplicate(open)

		e := newAuthEnvWithStore(t, open.store, access.Options{})
		for _, name := range []string{"shop", "backfill", ""} {
			if !isDuplicate(e.env, e.tokenWithTopicKeys(t, name, "produce")) {
				t.Errorf("%s: the caller %q has stored a known event again", path, name)
			}
		}

		tenant := e.token(t, "acme", "produce")
		if first, retry := isDuplicate(e.env, tenant), isDuplicate(e.env, tenant); first || !retry {
			t.Errorf("%s: a caller with its own keys gets duplicate=%t and then %t, want false and true", path, first, retry)
		}
	}
}

// A client sends an append alone or beside others, so its retry may take the other route.
func TestKeyedItemsUseTheKeysOfTheirCaller(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("t")
	shop, tenant := e.tokenWithTopicKeys(t, "shop", "produce"), e.token(t, "acme", "produce")
	isDuplicateItem := func(token string) bool {
		appended := e.appendItems([]string{keyedItem("t", "k", "1")}, token).wantStatus(200)
		return decodeBody[openapi.AppendsResponse](appended).Appends[0].Duplicate
	}

	e.doJSON("POST", keyedBatchPath, batchOfValue("1"), shop, "Idempotency-Key: k").wantStatus(200)

	expectEqual(t, true, isDuplicateItem(shop))
	expectEqual(t, false, isDuplicateItem(tenant))
	expectEqual(t, true, isDuplicateItem(tenant))
}

// To find the first stored record of a request with duplicates, the server looks up the request's keys.
func TestFirstStoredRecordIsFoundAmongTheTopicsKeys(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.env = e.unchecked()
	e.doJSON("PUT", "/topics/t", fmt.Sprintf(`{"partitions":%d}`, spreadPartitions), e.root).wantStatus(201)
	shop := e.tokenWithTopicKeys(t, "shop", "produce")
	known := orderLine(1, "anna")
	e.do("POST", keyFromCustomerPath, known, contentTypeNDJSON, shop).wantStatus(200)

	body := known + orderLine(2, "ben") + orderLine(3, "anna")
	appended := e.do("POST", keyFromCustomerPath, body, contentTypeNDJSON, shop).wantStatus(200)

	expectEqual(t, keyPartition("ben"), decodeBody[openapi.AppendRecordResponse](appended).Partition)
}

func TestLookupsSearchTheKeysThatTheCallerMeans(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("t")
	shop, admin := e.tokenWithTopicKeys(t, "shop", "produce"), e.tokenWithTopicKeys(t, "me", "admin")
	acme, globex := e.token(t, "acme", "produce"), e.token(t, "globex", "produce")
	for _, sent := range [][2]string{{shop, "both"}, {acme, "both"}, {acme, "own"}, {globex, "own"}} {
		e.doJSON("POST", "/topics/t/records", "1", sent[0], "Idempotency-Key: "+sent[1]).wantStatus(200)
	}
	wantOffset := func(path, token string, want int64) {
		t.Helper()
		e.get("/topics/t/"+path, token).wantStatus(200).wantBodyContains(fmt.Sprintf(`"offset":%d,`, want))
	}

	wantOffset("keys/both", shop, 0)
	wantOffset("keys/both", admin, 0)
	wantOffset("keys/both", e.root, 0)
	wantOffset("keys/both", acme, 1)
	wantOffset("story?idempotencyKey=both", e.token(t, "support", "consume"), 0)
	wantOffset("story?idempotencyKey=both&owner=shop", admin, 0)
	wantOffset("story?idempotencyKey=both&owner=acme", admin, 1)

	e.get("/topics/t/keys/both", globex).wantProblemDetail("unknown-key", "only that caller's keys")
	e.get("/topics/t/story?idempotencyKey=both&owner=globex", admin).wantProblem("unknown-key")
	if got := e.get("/topics/t/keys/own", shop).wantProblem("unknown-key"); strings.Contains(got.Detail, "acme") {
		t.Errorf("a caller that is no admin is told %q, want no names", got.Detail)
	}

	e.revoke(t, "globex")
	for _, path := range []string{"keys/own", "story?idempotencyKey=own"} {
		e.get("/topics/t/"+path, admin).wantProblemDetail("unknown-key", `own keys of "acme", "globex"`)
	}
}

func TestStoryCountsTheConsumersThatItHides(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("t")
	anna, bert := e.token(t, "anna", "consume"), e.token(t, "bert", "consume")
	e.doJSON("POST", "/topics/t/records", "1", e.root).wantStatus(200)
	e.doJSON("POST", "/topics/t/consumers/annas/claim", `{"member":"m"}`, anna).wantStatus(200)

	for token, want := range map[string]int{e.root: 0, anna: 0, bert: 1} {
		story := decodeBody[openapi.Story](e.get("/topics/t/story?partition=0&offset=0", token).wantStatus(200))
		if story.HiddenConsumers != want || len(story.Consumers) != 1-want {
			t.Errorf("got %+v, want %d of one consumer hidden", story, want)
		}
	}
}
