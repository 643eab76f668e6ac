package server_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// pollCountingGateway counts the full listings of its settings. Each would cost a real gateway a request to Kafka.
type pollCountingGateway struct {
	storetest.Gateway
	polls atomic.Int64
}

func (g *pollCountingGateway) Settings(ctx context.Context) ([]store.Setting, <-chan struct{}, error) {
	g.polls.Add(1)
	return g.Gateway.Settings(ctx)
}

func TestGatewayPollsSettingsOnlyBeforeItRefusesAClaim(t *testing.T) {
	t.Parallel()
	gateway := &pollCountingGateway{Gateway: storetest.Gateway{Engine: memory.Open(memory.Options{})}}
	e := newEnvWithStore(t, gateway, withWebhooks)
	e.createTopic("t")
	e.createTopic("dead")
	pushSettings, _ := startFailingTarget(t)
	e.doJSON("PUT", "/topics/t/consumers/pushed/push", pushSettings).wantStatus(201)

	gateway.polls.Store(0)
	e.doJSON("POST", "/topics/t/consumers/worker/claim", `{"member":"m"}`).wantStatus(200)
	if got := gateway.polls.Swap(0); got != 0 {
		t.Errorf("an ordinary claim polled the settings %d times, want 0", got)
	}

	e.doJSON("POST", "/topics/t/consumers/pushed/claim", `{"member":"m"}`).wantStatus(409)
	if got := gateway.polls.Load(); got != 1 {
		t.Errorf("a refused claim polled the settings %d times, want 1", got)
	}
}
