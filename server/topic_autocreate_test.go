package server_test

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/memory"
)

// A refused append changes nothing, so it creates no topic. A producer can create none outside its prefixes.
func TestRefusedAppendCreatesNoTopic(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, memory.Open(memory.Options{}), access.Options{}, func(o *server.Options) {
		o.AutoCreateTopics = 1
	})
	alice, mallory := l.token(t, "alice", "produce", "a."), l.token(t, "mallory", "produce", "a.")
	pid := l.newPID(alice)

	l.doJSON("POST", "/topics/a.t/partitions/0/batches", producerBatch(pid, 0, 0), mallory).wantProblem("forbidden")
	l.doJSON("POST", "/topics/b.t/partitions/0/batches", producerBatch(pid, 0, 0), alice).wantProblem("forbidden")
	if list := decodeBody[openapi.TopicList](l.get("/topics", l.root).wantStatus(200)); len(list.Items) != 0 {
		t.Errorf("got topics %+v, want none", list.Items)
	}

	l.doJSON("POST", "/topics/a.t/partitions/0/batches", producerBatch(pid, 0, 0), alice).wantStatus(200)
}

// A caller that may use only some topics cannot use up the partitions that appends may create.
func TestAutoCreateLeavesRoom(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, func(o *server.Options) { o.AutoCreateTopics = 500 })
	mallory, alice := l.token(t, "mallory", "produce", "m."), l.token(t, "alice", "produce")
	for i := range 7 {
		l.do("POST", fmt.Sprintf("/topics/m.%d/records", i), "1", mallory).wantStatus(200)
	}
	l.do("POST", "/topics/m.7/records", "1", mallory).wantProblem("unknown-topic")
	l.do("POST", "/topics/a/records", "1", alice).wantStatus(200)
	l.do("POST", "/topics/b/records", "1", alice).wantProblem("unknown-topic")
}

func TestMaxAutoPartitions(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, func(o *server.Options) { o.AutoCreateTopics, o.MaxAutoPartitions = 2, 5 })
	e.do("POST", "/topics/a/records", "1").wantStatus(200)
	e.do("POST", "/topics/b/records", "1").wantStatus(200)
	e.do("POST", "/topics/c/records", "1").wantStatus(404).wantBodyContains("--max-auto-partitions is 5")
	e.do("DELETE", "/topics/a", "").wantStatus(204)
	e.do("POST", "/topics/c/records", "1").wantStatus(200)
}
