package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestConsumerThatAnAdminHasPreparedGoesToItsWorker(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("t")
	worker, stranger := e.token(t, "worker", "consume"), e.token(t, "stranger", "consume")

	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":0}`, e.root).wantStatus(200)

	e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`, worker).wantStatus(200)
	e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`, stranger).wantProblem("forbidden")
}

// startPausedPush gives the consumer shop a push whose only record keeps waiting.
func startPausedPush(t *testing.T, e *authEnv) {
	t.Helper()
	t.Cleanup(e.server.Drain)
	e.createTopic("dead")
	settings, _ := startFailingTarget(t)

	e.doJSON("PUT", shopPath+"/push", settings, e.root).wantStatus(201)
	e.doJSON("PATCH", shopPath+"/push", `{"paused":true}`, e.root).wantStatus(200)
	e.doJSON("POST", "/topics/t/records", "1", e.root).wantStatus(200)
}

func TestOnlyAnAdminChangesAPushWithoutAnOwner(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	e.createTopic("t")
	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":0}`, e.root).wantStatus(200)
	startPausedPush(t, e)
	reader := e.token(t, "reader", "consume")

	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":1}`, reader).wantProblem("forbidden")
	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":1,"handled":true}`, reader).wantProblem("forbidden")
	e.doJSON("PATCH", shopPath, `{"scheduled":true}`, reader).wantProblem("forbidden")
	e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`, reader).wantProblem("consumer-pushed")
	e.do("DELETE", shopPath, "", reader).wantProblem("consumer-pushed")
	if c := decodeBody[openapi.Consumer](e.get(shopPath, e.root).wantStatus(200)); c.Lag != 1 {
		t.Errorf("the push has a lag of %d, want 1", c.Lag)
	}

	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":1}`, e.root).wantStatus(200)
	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":0,"rewind":true}`, reader).wantProblem("forbidden")
}

func TestOwnerOfAPushMaySeekIt(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	e.createTopic("t")
	owner, stranger := e.token(t, "owner", "consume"), e.token(t, "stranger", "consume")
	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":0}`, owner).wantStatus(200)
	startPausedPush(t, e)

	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":1}`, stranger).wantProblem("forbidden")
	e.doJSON("PUT", shopPath+"/partitions/0", `{"nextOffset":1}`, owner).wantStatus(200)
}
