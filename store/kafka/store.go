// Package kafka is the storage engine for a Kafka cluster. It keeps no data itself. An append
// becomes a produce request with the client's own producer id, epoch and sequence, so Kafka detects
// duplicates, replicates and fails over. Any number of servers can use the same cluster, and a
// client can send a retry to any of them.
//
// An append is acknowledged when all in-sync replicas have it. Unlike the embedded engine, this
// does not mean that it is synced to a disk.
package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
)

var _ interface {
	store.Engine
	store.Units
	store.Topics
	store.Defaults
	store.Clustered
	store.Partitions
	store.Producers
	store.Names
	store.Consumers
	store.Settings
	store.SharedSettings
} = (*Store)(nil)

// Options are the settings of the connection to a cluster.
type Options struct {
	Logger  *slog.Logger
	Brokers []string    // host:port of at least one broker
	TLS     *tls.Config // nil for no TLS
	// User and Password are for SASL with SCRAM or PLAIN. An empty user means no such login.
	User, Password string
	// Token returns the token for SASL with OAUTHBEARER; nil for no such login. It is called for each
	// connection, and again when a broker ends the session.
	Token func() (string, error)
	// Mechanism is the only SASL mechanism to use. If it is empty, Open takes the first one with which
	// the cluster accepts the login, but PLAIN only with TLS.
	Mechanism string
}

// Store is an engine in front of a cluster.
type Store struct {
	log       *slog.Logger
	clients   []*kgo.Client // each has one connection for batches to each broker, and one for reads
	client    shared        // the first one, for short requests
	lists     shared        // one of the last, for requests about many topics or groups, which would hold up the short ones
	admin     *kadm.Client  // of the first one, for requests that are never cancelled
	voters    *kgo.Client   // the last one, only for pings and votes, so that no other requests delay them
	order     order
	topics    topics
	waiters   waiters
	settings  settingsLog
	defaults  store.Config
	assuming  sync.Once // see warnOfDefaults
	clusterID string
	claims    sync.Map // the waiting claims of this server: how to end them, by member
	lastPing  atomic.Pointer[pong]

	options       []kgo.Opt
	configured    []string                   // the brokers of Options
	seeds         atomic.Pointer[[]string]   // see ping
	groups        atomic.Pointer[kgo.Client] // see coordinators
	groupRequests atomic.Int64

	asking       *fair.Gate // see requestsEach
	lookingUp    *fair.Gate // see topic
	voting       *fair.Gate // see vote
	largeAnswers *fair.Gate // see forLargeAnswer
	listing      *fair.Gate // see listProducers
	turns        *fair.Gate // see takeTurn

	sending  sync.Mutex                // guards requests
	requests [connectionsPerBroker]int // to leaders, without an answer yet, by client

	changes sync.RWMutex  // held for reading by calls that store something, and by Close for ever
	closed  chan struct{} // closed after the last of these calls
	close   func()
}

// Open connects to a cluster. If too few brokers answer, it tries again until ctx ends.
func Open(ctx context.Context, o Options) (*Store, error) { return open(ctx, &o) }

// open is Open with more options for its clients.
func open(ctx context.Context, o *Options, options ...kgo.Opt) (*Store, error) {
	options = append(options,
		kgo.SeedBrokers(o.Brokers...), kgo.ClientID("oncelog"), kgo.MetadataMaxAge(30*time.Second),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DisableIdempotentWrite(), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return maxPause }),
		kgo.BrokerMaxReadBytes(1<<30), // DescribeProducers returns each idempotency key, with 37 bytes
	)
	if o.TLS != nil {
		options = append(options, kgo.DialTLSConfig(o.TLS))
	}
	var login kgo.Opt
	if err := untilAnswered(ctx, o.Logger, func() (err error) { login, err = o.logIn(ctx, options); return err }); err != nil {
		return nil, err
	}
	options = append(options, login)
	groups, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	s := &Store{
		log: o.Logger, options: options, configured: o.Brokers, closed: make(chan struct{}),
		asking:       fair.NewGate(fair.Limits{Each: requestsEach}),
		lookingUp:    fair.NewGate(fair.Limits{Each: requestsEach}),
		voting:       fair.NewGate(fair.Limits{Each: requestsEach, Anonymous: requestsEach}),
		largeAnswers: fair.NewGate(fair.Limits{Each: largeAnswersEach, Anonymous: largeAnswersEach}),
		listing:      fair.NewGate(fair.Limits{Each: 1, Anonymous: 1}),
		turns:        fair.NewGate(fair.Limits{Each: 1, Anonymous: 1}),
	}
	s.groups.Store(groups)
	s.seeds.Store(new([]string))
	s.topics.byName, s.order.all = map[string]*topic{}, map[producerKey]*progress{}
	s.waiters.byPartition = map[store.Partition]map[chan error]int64{}
	s.close = sync.OnceFunc(func() {
		s.changes.Lock()
		close(s.closed)
		s.settings.table.Close()
		for _, c := range s.allClients() {
			c.Close()
		}
	})
	for range connectionsPerBroker + 1 {
		c, err := kgo.NewClient(options...)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.clients = append(s.clients, c)
	}
	s.client, s.lists, s.admin = shared{s.clients[0], s.asking}, shared{s.clients[connectionsPerBroker-1], s.asking}, kadm.NewClient(s.clients[0])
	s.voters = s.clients[connectionsPerBroker]
	if err := untilAnswered(ctx, s.log, func() error { return s.connect(ctx) }); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	go s.every(time.Second, s.ping)      //nolint:contextcheck,gosec // it ends with Close, not with ctx
	go s.every(pollInterval, s.pollEnds) //nolint:contextcheck,gosec // like ping
	go s.every(time.Second, s.renew)     //nolint:contextcheck,gosec // like ping
	if err := untilAnswered(ctx, s.log, func() error { return optional(s.readSettings(ctx, 0)) }); err != nil {
		return nil, errors.Join(fmt.Errorf("read the topic %s: %w", settingsTopic, err), s.Close())
	}
	go s.every(followInterval, s.followSettings) //nolint:contextcheck,gosec // like ping
	return s, nil
}

// untilAnswered calls try again while the cluster is not available, until ctx ends.
func untilAnswered(ctx context.Context, log *slog.Logger, try func() error) error {
	for {
		err := try()
		if store.CodeOf(err) != store.CodeNotReady || ctx.Err() != nil {
			return err
		}
		log.WarnContext(ctx, "the cluster does not answer", slog.Any("error", err))
		time.Sleep(time.Second)
	}
}

func (s *Store) connect(ctx context.Context) error {
	if err := s.readClusterSettings(ctx); err != nil {
		return err
	}
	_, _ = onlyBrokers().RequestWith(ctx, s.voters)
	s.ping(ctx)
	return s.inTouch()
}

// every calls do until the store is closed.
func (s *Store) every(d time.Duration, do func(context.Context)) {
	for tick := time.Tick(d); ; {
		select {
		case <-tick:
			ctx, cancel := context.WithTimeout(context.Background(), pingTimeout)
			do(ctx)
			cancel()
		case <-s.closed:
			return
		}
	}
}

func (s *Store) allClients() []*kgo.Client {
	return append([]*kgo.Client{s.groups.Load()}, s.clients...)
}

// Ready fails unless most brokers answer.
func (s *Store) Ready() error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	return s.inTouch()
}

// ClusterID returns the id that Kafka gave the cluster.
func (s *Store) ClusterID() string { return s.clusterID }

// Close waits for the calls that store something, and ends the others.
func (s *Store) Close() error {
	s.close()
	return nil
}

// enter makes Close wait until leave is called. It fails when Close was called.
func (s *Store) enter() error {
	if !s.changes.TryRLock() {
		return draining()
	}
	return nil
}

func (s *Store) leave() { s.changes.RUnlock() }
