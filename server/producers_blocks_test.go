package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// wantProducerBlocks compares a summary of GET /producer-blocks with want. A dash stands for an absent ID.
func (e *env) wantProducerBlocks(want string, headers ...string) {
	e.t.Helper()
	format := func(id *int64) string {
		if id == nil {
			return "-"
		}
		return decimal(*id)
	}

	list := decodeBody[openapi.ProducerBlockList](e.get("/producer-blocks", headers...).wantStatus(200))
	parts := []string{fmt.Sprintf("next %s, reserved %s", format(list.NextPID), format(list.LastReservedPID))}
	for _, b := range list.Items {
		parts = append(parts, fmt.Sprintf("%d..%d %s(%s) next %s", b.FirstPID, b.LastPID, b.Kind, b.Owner, format(b.NextPID)))
	}
	if got := strings.Join(parts, "; "); got != want {
		e.t.Errorf("got the blocks %q, want %q", got, want)
	}
}

func TestProducerBlocksAcrossARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	st := openBolt(t, dir)
	e := newEnvWithStore(t, st)
	e.wantProducerBlocks("next 0, reserved -")
	newPID(t, e.server)
	e.wantProducerBlocks("next 1, reserved 999; 0..999 unnamed() next 1")
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}

	e = newEnvWithStore(t, openBolt(t, dir))
	for range 2 { // the first request must not have reserved anything
		e.wantProducerBlocks("next -, reserved 999; 0..999 unnamed() next -")
	}

	id := newPID(t, e.server)
	e.wantProducerBlocks(fmt.Sprintf(
		"next %d, reserved %d; %d..%[2]d unnamed() next %[1]d; 1000..%[4]d skipped() next -; 0..999 unnamed() next -",
		id+1, id+999, id, id-1))

	var starts []int64
	nextToken := func(l openapi.ProducerBlockList) *string { return l.NextPageToken }
	for _, page := range listPages(e, "/producer-blocks?limit=1", nextToken) {
		starts = append(starts, page.Items[0].FirstPID)
	}
	expectEqual(t, []int64{id, 1000, 0}, starts)
}

func TestProducerBlocksFollowTheCallersRights(t *testing.T) {
	t.Parallel()
	e := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	acme := e.token(t, "acme", "produce")
	e.newPID(acme)
	e.doJSON("PUT", "/producers/importer", "", acme).wantStatus(201)

	const all = "next 2000, reserved 1999; 1000..1999 named() next 1001; 0..999 unnamed(%s) next 1"
	e.wantProducerBlocks(fmt.Sprintf(all, "acme"), e.root)
	e.wantProducerBlocks(fmt.Sprintf(all, ""), e.token(t, "reader", "consume"))
	e.wantProducerBlocks("next 1, reserved -; 0..999 unnamed(acme) next 1", acme)
	e.wantProducerBlocks("next -, reserved -", e.token(t, "globex", "admin", "globex."))
}

func TestProducerBlocksOfOtherEngines(t *testing.T) {
	t.Parallel()
	gateway := newEnvWithStore(t, storetest.Gateway{Engine: memory.Open(memory.Options{})})
	gateway.wantProducerBlocks("next -, reserved -")
	gateway.get("/producer-blocks").wantBodyContains(`"issuer":"kafka"`, "Kafka issues the producer ids")

	newEnv(t).get("/producer-blocks").wantProblemDetail("unsupported", "does not support this")
}

func TestNameInPostProducersPointsToPut(t *testing.T) {
	t.Parallel()
	const advice = "to claim a name, use PUT /producers/{name}"
	e := newEnv(t).unchecked()
	e.doJSON("POST", "/producers", `{"name":"shop"}`).wantProblemDetail("malformed-request", advice)
	e.doJSON("POST", "/producers", `{"transactionalId":"shop"}`).wantProblemDetail("malformed-request", advice)
	e.do("POST", "/producers?name=shop", "").wantProblemDetail("malformed-request", advice)
	e.do("POST", "/producers", `{"name":"shop"}`, "Content-Type: application/x-www-form-urlencoded").
		wantProblemDetail("unsupported-media-type", advice)

	e.doJSON("POST", "/producers", "{}").wantStatus(201).wantBodyContains(`"pid":0`)
}
