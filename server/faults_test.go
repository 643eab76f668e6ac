package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/memory"
)

// spyStore remembers whether the last append might be held.
type spyStore struct {
	store.Engine
	mayHold bool
}

func (s *spyStore) Unwrap() store.Engine { return s.Engine }

func (s *spyStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	s.mayHold = store.MayHold(ctx)
	return s.Engine.Commit(ctx, u)
}

// failingStore fails where a real engine does only when the disk does.
type failingStore struct {
	*memory.Store
	append   func(context.Context, store.Append) (store.Ack, error)
	allocate func() (store.ProducerID, error)
	read     func() (store.Records, error)
	remove   func() error
	ready    func() error
}

func (s *failingStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if s.append == nil {
		return s.Store.Commit(ctx, u)
	}
	ack, err := s.append(ctx, u.Appends[0])
	if err != nil {
		return nil, err
	}
	return []store.Ack{ack}, nil
}

func (s *failingStore) InitProducer(ctx context.Context, owner string) (store.ProducerID, error) {
	if s.allocate != nil {
		return s.allocate()
	}
	return s.Store.InitProducer(ctx, owner)
}

func (s *failingStore) Read(ctx context.Context, r store.Read) (store.Records, error) {
	if s.read != nil {
		return s.read()
	}
	return s.Store.Read(ctx, r)
}

func (s *failingStore) DeleteTopic(ctx context.Context, name string) error {
	if s.remove != nil {
		return s.remove()
	}
	return s.Store.DeleteTopic(ctx, name)
}

func (s *failingStore) Ready() error {
	if s.ready != nil {
		return s.ready()
	}
	return s.Store.Ready()
}

// trimmingStore trims a partition just before its next read.
type trimmingStore struct {
	*memory.Store
	before int64
}

func (s *trimmingStore) Read(ctx context.Context, r store.Read) (store.Records, error) {
	if before := s.before; before > 0 {
		s.before = 0
		if _, err := s.Trim(ctx, r.Partition, before); err != nil {
			return store.Records{}, err
		}
	}
	return s.Store.Read(ctx, r)
}

// waitSpy tells when somebody begins to wait for records.
type waitSpy struct {
	store.Engine
	called chan struct{}
}

func (s *waitSpy) Unwrap() store.Engine { return s.Engine }

func (s *waitSpy) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	s.called <- struct{}{}
	return s.Engine.Wait(ctx, p, offsets...)
}

// lateStore does not know the last partitions of its topics yet, like one of several servers of a cluster.
type lateStore struct {
	*memory.Store
	store.Clustered
	unknown int
}

func (*lateStore) ClusterID() string { return "late" }

func (s *lateStore) Topic(ctx context.Context, name string) (store.Topic, error) {
	t, err := s.Store.Topic(ctx, name)
	t.Partitions -= s.unknown
	return t, err
}

// strictCluster knows topics only for calls on behalf of alice.
type strictCluster struct{ lateStore }

func (s *strictCluster) Topic(ctx context.Context, name string) (store.Topic, error) {
	if store.Behalf(ctx).Principal != "alice" {
		return store.Topic{}, store.UnknownTopic(name)
	}
	return s.Store.Topic(ctx, name)
}

// stalledNames lets something happen before it claims a name.
type stalledNames struct {
	*memory.Store
	meanwhile func()
}

func (s *stalledNames) ClaimName(ctx context.Context, name, _ string) (store.NamedProducer, bool, error) {
	s.meanwhile()
	return store.NamedProducer{Name: name}, true, store.Behalf(ctx).StillMay()
}

func TestRevokedWhileTheEngineStalls(t *testing.T) {
	t.Parallel()
	for _, revoked := range []bool{true, false} {
		st := &stalledNames{Store: memory.Open(memory.Options{})}
		l := newLockedEnvOver(t, st, access.Options{})
		st.meanwhile = func() { l.change(t, "alice", "produce", revoked) }
		l.do("PUT", "/producers/name", "", l.token(t, "alice", "produce")).afterChange(revoked)
	}
}

// TestClusterKnowsTheCaller: it limits the requests of each principal, also those that only read.
func TestClusterKnowsTheCaller(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, &strictCluster{lateStore{Store: memory.Open(memory.Options{})}}, access.Options{})
	l.topic("t")
	l.get("/topics/t/records", l.token(t, "alice", "consume")).is(200)
}

// topicWatcher tells for whom a topic is deleted.
type topicWatcher struct {
	*memory.Store
	by *store.Unit
}

func (s *topicWatcher) DeleteTopic(ctx context.Context, name string) error {
	s.by = store.Behalf(ctx)
	gate := fair.NewGate(fair.Limits{Each: 1})
	gate.TryEnter(s.by.Principal, 1) // another request of the caller
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if _, err := gate.Enter(ctx, s.by.Principal, 1); err != nil {
		return err
	}
	return s.Store.DeleteTopic(ctx, name)
}

// TestTopicChangesWaitForNoPrincipal: all other changes of the topic would wait with them. The engine still asks the caller.
func TestTopicChangesWaitForNoPrincipal(t *testing.T) {
	t.Parallel()
	st := &topicWatcher{Store: memory.Open(memory.Options{})}
	l := newLockedEnvOver(t, st, access.Options{})
	l.topic("t")
	l.do("DELETE", "/topics/t", "", l.token(t, "alice", "admin")).is(204)
	if st.by.Principal != "alice" || st.by.Caller == nil {
		t.Errorf("%+v", st.by)
	}
}

// unreadableConsumers lists consumers, but cannot describe them.
type unreadableConsumers struct{ *memory.Store }

func (unreadableConsumers) Consumers(context.Context, string) ([]string, error) {
	return []string{"c"}, nil
}

func (unreadableConsumers) Consumer(context.Context, string, string) (store.Consumer, error) {
	return store.Consumer{}, store.Errorf(store.CodeNotReady, "the cluster does not answer")
}

func TestListOfConsumersIsNeverIncomplete(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, unreadableConsumers{memory.Open(memory.Options{})}, access.Options{})
	l.get("/topics/t/consumers", l.token(t, "alice", "consume")).problem("not-ready")
}
