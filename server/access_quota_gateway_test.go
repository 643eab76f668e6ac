package server_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// A gatewayLookalike is an engine that the server takes for a gateway's.
type gatewayLookalike struct{ *memory.Store }

func (g gatewayLookalike) Info() store.Info {
	info := g.Store.Info()
	info.Clustered = true
	return info
}

func TestOnlyAGatewayCountsLookupsOfTopicsApart(t *testing.T) {
	t.Parallel()
	now := time.Now() // The clock stands still, so quotas are not refilled.
	for _, c := range []struct {
		engine       store.Engine
		afterLookups int
	}{
		{memory.Open(memory.Options{}), 429},
		{gatewayLookalike{memory.Open(memory.Options{})}, 200},
	} {
		l := newAuthEnvWithStore(t, c.engine, access.Options{Now: func() time.Time { return now }})
		p := l.createTopic("t")
		shop := l.grant(t, access.Grant{Name: "shop", Scopes: []string{"produce"}, Quota: access.Quota{Requests: 3}})

		for range 3 {
			l.get("/topics/t", shop).wantStatus(200)
		}

		l.get("/topics/t", shop).wantProblem("rate-limited")
		l.unchecked().do("POST", p+"/batches", "x", shop).wantStatus(c.afterLookups)
	}
}
