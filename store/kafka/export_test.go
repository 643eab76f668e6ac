package kafka

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/internal/position"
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

	job := &transactionJob{unit: &store.Unit{}, decide: decide, alone: true}
	return s.runTransaction(ctx, groupIDForNamedProducer(id), job)
}

// SeedCount returns the number of seed brokers that a coordinator client has.
func (s *Store) SeedCount() int {
	client, _ := s.clients.coordinators.acquire()
	defer client.release()
	return len(client.SeedBrokers())
}

// fillGate takes a principal's whole capacity at a gate, until release is called.
func fillGate(g *fair.Gate, principal, lane string, size int64) (release func()) {
	pass, _ := g.EnterLane(context.Background(), principal, lane, size)
	return pass.Leave
}

// BlockRequests makes the requests of a principal wait until release is called.
func (s *Store) BlockRequests(principal string) (release func()) {
	return fillGate(s.requestGate, principal, "", maxRequestsPerPrincipal)
}

// AgeCoordinatorClients acts as if the coordinator clients had sent n more requests, and reports whether they were
// replaced.
func (s *Store) AgeCoordinatorClients(ctx context.Context, n int64) bool {
	pool := &s.clients.coordinators
	client, _ := pool.acquire()
	client.release()

	pool.mu.Lock()
	pool.uses += n
	pool.mu.Unlock()

	s.recycleCoordinatorClients(ctx)
	return !slices.Contains(pool.all(), client.Client)
}

// PickBrokerListByMajority returns the list of brokers that the majority reports.
var PickBrokerListByMajority = pickBrokerListByMajority

// Brokers maps the IDs of brokers to their addresses.
type Brokers = brokerAddresses

// FailVotes makes all later votes of the brokers fail. Other requests still reach them.
func (s *Store) FailVotes() { s.clients.vote.Close() }

// SimulateDepartedLeader acts as if the cached leader of the first partition had left the cluster.
func (s *Store) SimulateDepartedLeader(name string) {
	s.topics.getIfLoadedAfter(name, time.Time{}).leaders[0].broker = 99
}

// SimulateBrokenLeader acts as if the cached leader of the first partition were alive, but failed with an unclear
// error.
func (s *Store) SimulateBrokenLeader(name string) {
	s.SimulateDepartedLeader(name)
	last := *s.lastPing.Load()
	last.live = maps.Clone(last.live)
	last.live[99] = "broken"
	s.lastPing.Store(&last)
}

// MarkMetadataFresh acts as if the cached metadata of a topic had just been loaded.
func (s *Store) MarkMetadataFresh(name string) {
	s.topics.getIfLoadedAfter(name, time.Time{}).loadedAt = time.Now()
}

// ConfirmSkewedMetadata asks the brokers to confirm a topic's leader epoch, ID and partition count, and the coordinator
// of the group with its name, after adding skew to each. It returns the four results.
func (s *Store) ConfirmSkewedMetadata(ctx context.Context, name string, skew int32) ([]error, error) {
	topic, errTopic := s.lookupTopic(ctx, name, 0)
	group, err := s.fetchGroupOffsetsSnapshot(ctx, name, "", false)
	if err := errors.Join(errTopic, err); err != nil {
		return nil, err
	}

	leader, id := topic.leaders[0], topic.id
	leader.epoch += skew
	id[0] += byte(skew)
	return []error{
		leader.confirmLeadership(ctx),
		s.confirmTopicMetadata(ctx, name, id, topic.Partitions),
		s.confirmTopicMetadata(ctx, name, topic.id, topic.Partitions+int(skew)),
		s.confirmCoordinator(ctx, group.broker+skew, name),
	}, nil
}

// BlockTopicLookups makes a principal's lookups of topics wait until release is called.
func (s *Store) BlockTopicLookups(principal string) (release func()) {
	return fillGate(s.metadataGate, principal, "", maxRequestsPerPrincipal)
}

// BlockLargeResponses makes a principal's requests for large responses wait until release is called, if they go
// to the leader of the topic's first partition.
func (s *Store) BlockLargeResponses(principal, name string) (release func()) {
	broker := s.topics.getIfLoadedAfter(name, time.Time{}).leaders[0].broker
	return fillGate(s.largeResponseGate, principal, strconv.Itoa(int(broker)), maxLargeResponsesPerPrincipal)
}

// OpenWithDialer is like Open, but connects to the brokers with dial.
func OpenWithDialer(
	ctx context.Context, o Options, dial func(ctx context.Context, network, address string) (net.Conn, error),
) (*Store, error) {
	return open(ctx, &o, kgo.Dialer(dial))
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

// ProducerExpiry returns the brokers' expiry of producers, as the engine knows it now.
func (s *Store) ProducerExpiry() time.Duration { return s.producerExpiry() }

// SimulateUnreadableConfigs acts as if the cached metadata of a topic had been loaded without DescribeConfigs.
func (s *Store) SimulateUnreadableConfigs(name string) {
	topic := s.topics.getIfLoadedAfter(name, time.Time{})
	topic.configErr, topic.brokerTime = errors.New("not authorized"), false
}

// SetOffsetsRetention acts as if the brokers had this offsets.retention.minutes.
func (s *Store) SetOffsetsRetention(retention time.Duration) { s.offsetsRetention = retention }

// AwaitConfigReplaced waits until no broker reports the outdated value for a config of the topic.
func (s *Store) AwaitConfigReplaced(ctx context.Context, topic, config, outdated string) error {
	_, err := s.awaitTopicPropagation(ctx, topic, 1, map[string]string{config: outdated})
	return err
}

// HoldSharedRequests keeps the Produce requests that batches can share open until release is called. No append may be
// running when it is called.
func (s *Store) HoldSharedRequests() (release func()) {
	s.sharingPauses.mu.Lock()
	defer s.sharingPauses.mu.Unlock()
	clear(s.sharingPauses.byReplicas) // on a busy machine, any earlier request may have timed out

	released := make(chan struct{})
	s.sharedProduces.yield = func() { <-released }
	return sync.OnceFunc(func() { close(released) })
}

// HasPausedSharing reports whether a shared Produce request has timed out during the last minute.
func (s *Store) HasPausedSharing() bool {
	s.sharingPauses.mu.Lock()
	defer s.sharingPauses.mu.Unlock()
	return len(s.sharingPauses.byReplicas) > 0
}

// HeldBatches returns the number of batches in the open Produce requests.
func (s *Store) HeldBatches() (batches int) {
	s.sharedProduces.mu.Lock()
	defer s.sharedProduces.mu.Unlock()
	for _, r := range s.sharedProduces.byReplicas {
		batches += len(r.batches)
	}
	return batches
}

// DelaySharedRequests gives batches more time to join a Produce request. No append may be running when it is called.
func (s *Store) DelaySharedRequests(d time.Duration) {
	s.sharedProduces.yield = func() { time.Sleep(d) }
}

// CreateAssignedTopic creates a topic with these replicas for each partition, of which one is enough for an append.
func (s *Store) CreateAssignedTopic(ctx context.Context, name string, replicas [][]int32) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: minInSyncReplicas, Value: new("1")}}
	for n, brokers := range replicas {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(n), Replicas: brokers}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}

	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, s.clients.admin)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return err
	}

	_, err = s.awaitTopicPropagation(ctx, name, len(replicas), nil)
	return err
}

// ProduceDamagedBatch sends a batch with this many bytes of records, and a wrong checksum. It returns the refusal.
func (s *Store) ProduceDamagedBatch(ctx context.Context, p store.Partition, size int) error {
	topic, err := s.lookupTopic(ctx, p.Topic, 0)
	if err != nil {
		return err
	}

	batch := encodedRecords{bytes: make([]byte, size), count: 1}.withHeader(noProducer, 0, time.Now())
	batch[crcPos]++
	return topic.leaders[p.Number].produceAlone(ctx, batch).err
}

// DoAllBrokersReportLeader reports whether each live broker names this leader for the partition.
func (s *Store) DoAllBrokersReportLeader(ctx context.Context, p store.Partition, leader int32) bool {
	isLedByOther := func(m kmsg.MetadataResponseTopicPartition) bool {
		return int(m.Partition) == p.Number && m.Leader != leader
	}

	for id := range s.lastPing.Load().live {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &p.Topic}}}
		resp, err := req.RequestWith(ctx, s.clients.admin.Broker(int(id)))
		if err != nil || slices.ContainsFunc(resp.Topics[0].Partitions, isLedByOther) {
			return false
		}
	}
	return true
}

// ReplaceProduceClients makes the next Produce request use a new client.
func (s *Store) ReplaceProduceClients() { s.clients.produce.replaceAfter(0) }

// SetAttemptClock replaces the clock for the timestamps of batches.
func (s *Store) SetAttemptClock(now func() time.Time) {
	s.attemptClock.mu.Lock()
	defer s.attemptClock.mu.Unlock()
	s.attemptClock.now = now
}

// ForgetCachedProducers makes the next attempt of each producer look it up. All running appends must be waiting for a
// response.
func (s *Store) ForgetCachedProducers() {
	s.sequencer.mu.Lock()
	defer s.sequencer.mu.Unlock()
	for _, queue := range s.sequencer.recent {
		queue.cached = cachedProducerState{}
	}
}

// BeginTransactionOf begins a transaction with each transactional ID that the other engine is using, without waiting.
func (s *Store) BeginTransactionOf(ctx context.Context, other *Store) (err error) {
	other.transactions.mu.Lock()
	keys := slices.Collect(maps.Keys(other.transactions.waiting))
	other.transactions.mu.Unlock()

	for _, key := range keys {
		err = errors.Join(err, s.retryWhileUnavailable(ctx, newTransaction(s, key.transactionalID, nil).begin))
	}
	return err
}

// LockConsumer makes the transactions of a consumer wait until unlock is called.
func (s *Store) LockConsumer(topic, name string) (unlock func()) {
	return s.lockTransactionalID(context.Background(), "", consumerTransactionalID(topic, name))
}

// RenewGroupsIdleFor does at once what a gateway does periodically.
func (s *Store) RenewGroupsIdleFor(ctx context.Context, age time.Duration) error {
	return s.renewIdleGroups(ctx, age)
}

// PollBrokerVersions does at once what a gateway does every few seconds.
func (s *Store) PollBrokerVersions(ctx context.Context) { s.pollBrokerVersions(ctx) }

// SaveConsumerWithoutOffers saves a consumer as a gateway of 0.26 does, which drops the fields that it does not know.
func (s *Store) SaveConsumerWithoutOffers(ctx context.Context, topic, name string) error {
	decide := func(ctx context.Context, t *transaction) error {
		c, err := t.loadConsumer(ctx, topic, name)
		if err != nil {
			return err
		}
		for i := range c.positions {
			c.positions[i].Offer, c.positions[i].MayOffer = position.Offer{}, false
		}
		return t.stageConsumer(ctx, c)
	}
	return s.runTransaction(ctx, consumerTransactionalID(topic, name), &transactionJob{unit: &store.Unit{}, decide: decide})
}

// MarkKeysAbout returns the keys of the marks of a topic's consumers, and of the producer that is named after it.
func (s *Store) MarkKeysAbout(ctx context.Context, topic string) (keys []string, err error) {
	err = s.readSettingsNow(ctx)
	for _, mark := range s.marks.all() {
		if mark.Topic == topic || mark.key == producerMarkKey(topic) {
			keys = append(keys, mark.key)
		}
	}
	return keys, err
}

// DeleteMarks leaves consumers and names as a gateway of 0.26 has created them.
func (s *Store) DeleteMarks(ctx context.Context, keys ...string) error {
	return s.deleteMarks(ctx, keys...)
}

// WriteMarkOfName leaves the mark that a deletion through a gateway of 0.26 does.
func (s *Store) WriteMarkOfName(ctx context.Context, name string) {
	s.ensureMark(ctx, groupMark{key: producerMarkKey(name)})
}

// WriteMarkOfConsumer does the last step of a consumer's commit.
func (s *Store) WriteMarkOfConsumer(ctx context.Context, topic, name string) error {
	c, err := s.loadConsumer(ctx, topic, name)
	if err != nil {
		return err
	}
	return s.writeInternalRecords(ctx, c.mark().toRecord())
}

// SaveBookmarks acts as if a named producer had stored one record with this bookmark in each of a topic's partitions.
func (s *Store) SaveBookmarks(ctx context.Context, id int64, topic string, partitions int, bookmark string) error {
	decide := func(ctx context.Context, t *transaction) error {
		n, err := s.loadNamedProducer(ctx, id)
		for number := range partitions {
			p := store.Partition{Topic: topic, Number: number}
			n.states[p] = new(sequence.State).Apply(sequence.Attempt{Count: 1}, 0, 1)
			n.bookmarks[p] = storedBookmark{NextSeq: 1, Text: bookmark}
		}
		t.stageState(func(ctx context.Context) error { return t.saveNamedProducer(ctx, &n) })
		return err
	}
	return s.runTransaction(ctx, groupIDForNamedProducer(id), &transactionJob{unit: &store.Unit{}, decide: decide})
}

// ShareLayout does what the first append with an idempotency key does, before it sends its own batch.
func (s *Store) ShareLayout(ctx context.Context, topic string) error {
	t, err := s.lookupTopic(ctx, topic, time.Minute)
	if err != nil {
		return err
	}
	return s.shareLayout(ctx, t)
}
