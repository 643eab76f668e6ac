package kafka

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/sequence"
)

// Admin returns a client for Kafka's own requests.
func (s *Store) Admin() *kadm.Client { return s.admin }

// SaveName saves the state of a named producer in a partition, in a transaction, after a change of its epoch.
func (s *Store) SaveName(ctx context.Context, id, epoch int64, p store.Partition) error {
	decide := func(ctx context.Context, t *transaction) error {
		n, err := s.loadNamedProducer(ctx, id)
		n.Epoch, n.states[p] = epoch, new(sequence.State).Apply(sequence.Attempt{Epoch: epoch, Count: 1}, 0, 1)
		t.stageState(func(ctx context.Context) error { return t.saveNamedProducer(ctx, &n, p) })
		return err
	}
	return s.runTransaction(ctx, groupIDForNamedProducer(id), &transactionJob{unit: &store.Unit{}, decide: decide, alone: true})
}

// Seeds returns the number of seeds of a client for coordinators.
func (s *Store) Seeds() int {
	client, _ := s.clients.coordinators.acquire()
	defer client.release()
	return len(client.SeedBrokers())
}

// fill takes all the room of a principal at a gate, until release is called.
func fill(g *fair.Gate, principal, lane string, size int64) (release func()) {
	pass, _ := g.EnterLane(context.Background(), principal, lane, size)
	return pass.Leave
}

// FillRequests lets the requests of a principal wait.
func (s *Store) FillRequests(principal string) (release func()) {
	return fill(s.requestGate, principal, "", maxRequestsPerPrincipal)
}

// Renew acts as if the clients for coordinators had sent n more requests, and reports whether they were replaced.
func (s *Store) Renew(ctx context.Context, n int64) bool {
	pool := &s.clients.coordinators
	client, _ := pool.acquire()
	client.release()

	pool.mu.Lock()
	pool.uses += n
	pool.mu.Unlock()

	s.recycleCoordinatorClients(ctx)
	return !slices.Contains(pool.all(), client.Client)
}

var Majority = pickBrokerListByMajority

type Brokers = brokerAddresses

// LoseTouch makes all later votes fail. Other requests still reach the brokers.
func (s *Store) LoseTouch() { s.clients.vote.Close() }

// LeaderIsGone acts as if the cached leader of the first partition had left the cluster.
func (s *Store) LeaderIsGone(name string) {
	s.topics.getIfLoadedAfter(name, time.Time{}).leaders[0].broker = 99
}

// LeaderIsBroken acts as if the cached leader of the first partition were alive, but failed with an unclear error.
func (s *Store) LeaderIsBroken(name string) {
	s.LeaderIsGone(name)
	last := *s.lastPing.Load()
	last.live = maps.Clone(last.live)
	last.live[99] = "broken"
	s.lastPing.Store(&last)
}

// JustLoaded acts as if the cached metadata of a topic were new.
func (s *Store) JustLoaded(name string) {
	s.topics.getIfLoadedAfter(name, time.Time{}).loadedAt = time.Now()
}

// Votes returns the results of votes on the leader, id and size of a topic and on a coordinator, after adding off to each.
func (s *Store) Votes(ctx context.Context, name string, off int32) ([]error, error) {
	t, errTopic := s.lookupTopic(ctx, name, 0)
	v, err := s.fetchGroupOffsetsSnapshot(ctx, name, "", false)
	if err := errors.Join(errTopic, err); err != nil {
		return nil, err
	}
	l, id := t.leaders[0], t.id
	l.epoch += off
	id[0] += byte(off)
	return []error{
		l.confirmLeadership(ctx), s.confirmTopicMetadata(ctx, name, id, t.Partitions),
		s.confirmTopicMetadata(ctx, name, t.id, t.Partitions+int(off)), s.confirmCoordinator(ctx, v.broker+off, name),
	}, nil
}

// FillLookUps is the same as FillRequests for look-ups of topics.
func (s *Store) FillLookUps(principal string) (release func()) {
	return fill(s.metadataGate, principal, "", maxRequestsPerPrincipal)
}

// FillLargeAnswers is the same for the large answers in the first partition of a topic.
func (s *Store) FillLargeAnswers(principal, name string) (release func()) {
	return fill(s.largeResponseGate, principal,
		strconv.Itoa(int(s.topics.getIfLoadedAfter(name, time.Time{}).leaders[0].broker)), maxLargeResponsesPerPrincipal)
}

// OpenVia is Open with other connections.
func OpenVia(
	ctx context.Context, o Options, dial func(ctx context.Context, network, address string) (net.Conn, error),
) (*Store, error) {
	return open(ctx, &o, kgo.Dialer(dial))
}

// CommitWithGroupOfKey stores a worker's transaction as 0.12 does, with its result in the group of its key.
func (s *Store) CommitWithGroupOfKey(ctx context.Context, u *store.Unit) error {
	write, err := s.prepareAppends(ctx, u)
	if err != nil {
		return err
	}
	if _, err := s.commitKeyedAppends(ctx, write); err != nil {
		return err
	}
	_, err = s.Commit(ctx, store.Unit{Positions: u.Positions})
	return err
}

// CountKeyWithLifetime shortens the lifetime of keys, counts one, and writes that count without deleting any.
func (s *Store) CountKeyWithLifetime(ctx context.Context, lifetime time.Duration) {
	s.keys.mu.Lock()
	clear(s.keys.counts)
	s.keys.lifetimes[keyAsProducer] = lifetime
	s.keys.mu.Unlock()

	s.keys.add(keyAsProducer, time.Now())
	s.shareKeyCounts(ctx)
}

// ShareKeyCounts does at once what a gateway does each minute.
func (s *Store) ShareKeyCounts(ctx context.Context) { s.shareKeyCounts(ctx) }

// QueuedJobs returns how many requests wait for a transaction, and in how many queues.
func (s *Store) QueuedJobs() (jobs, queues int) {
	s.transactions.mu.Lock()
	defer s.transactions.mu.Unlock()
	for _, waiting := range s.transactions.waiting {
		jobs += len(waiting)
	}
	return jobs, len(s.transactions.waiting)
}
