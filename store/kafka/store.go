// Package kafka is the storage engine for a Kafka cluster. It keeps no data itself. An append
// becomes a produce request with the client's own producer id, epoch and sequence, so Kafka detects
// duplicates, replicates and fails over. Any number of servers can use the same cluster, and a
// client can send a retry to any of them.
//
// An append is acknowledged when all in-sync replicas have it. Unlike the embedded engine, this
// does not mean that it is synced to a disk.
package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncelog/oncelog/store"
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
} = (*Store)(nil)

// Options are the settings of the connection to a cluster.
type Options struct {
	Logger  *slog.Logger
	Brokers []string    // host:port of at least one broker
	TLS     *tls.Config // nil for no TLS
	// User and Password are for SASL with SCRAM, and with TLS also for PLAIN. An empty user means
	// no authentication.
	User, Password string
}

// Store is an engine in front of a cluster.
type Store struct {
	log       *slog.Logger
	clients   []*kgo.Client // each has one connection for batches to each broker, and one for reads
	client    shared        // the first one, for short requests
	lists     shared        // the last one, for requests about many topics or groups, which would hold up the short ones
	admin     *kadm.Client  // of the first one, for requests that are never cancelled
	order     order
	topics    topics
	waiters   waiters
	defaults  store.Config
	clusterID string
	turns     store.Turns[turn]   // see takeTurn
	asking    store.Turns[string] // see share
	claims    sync.Map            // the waiting claims of this server: how to end them, by member
	lastPing  atomic.Int64        // the time of the last answer of a broker, in milliseconds since 1970

	options       []kgo.Opt
	configured    []string                   // the brokers of Options
	seeds         atomic.Pointer[[]string]   // see ping
	groups        atomic.Pointer[kgo.Client] // see coordinators
	groupRequests atomic.Int64

	sending  sync.Mutex                // guards requests
	requests [connectionsPerBroker]int // to leaders, without an answer yet, by client

	changes sync.RWMutex  // held for reading by calls that store something, and by Close for ever
	closed  chan struct{} // closed after the last of these calls
	close   func()
}

// Open connects to a cluster. If no broker answers, it tries again until ctx ends.
func Open(ctx context.Context, o Options) (*Store, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(o.Brokers...), kgo.ClientID("oncelog"), kgo.MetadataMaxAge(30 * time.Second),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DisableIdempotentWrite(), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return maxPause }),
		kgo.BrokerMaxReadBytes(1 << 30), // DescribeProducers returns each idempotency key, with 37 bytes
	}
	if o.TLS != nil {
		options = append(options, kgo.DialTLSConfig(o.TLS))
	}
	if o.User != "" {
		user := scram.Auth{User: o.User, Pass: o.Password}
		options = append(options, kgo.SASL(user.AsSha512Mechanism(), user.AsSha256Mechanism()))
		if o.TLS != nil { // PLAIN sends the password as it is
			options = append(options, kgo.SASL(plain.Auth{User: o.User, Pass: o.Password}.AsMechanism()))
		}
	}
	groups, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	s := &Store{log: o.Logger, options: options, configured: o.Brokers, closed: make(chan struct{})}
	s.groups.Store(groups)
	s.seeds.Store(&o.Brokers)
	s.topics.byName, s.order.all = map[string]*topic{}, map[producerKey]*progress{}
	s.waiters.byPartition = map[store.Partition]map[chan error]int64{}
	s.close = sync.OnceFunc(func() {
		s.changes.Lock()
		close(s.closed)
		for _, c := range s.allClients() {
			c.Close()
		}
	})
	for range connectionsPerBroker {
		c, err := kgo.NewClient(options...)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.clients = append(s.clients, c)
	}
	s.client, s.lists, s.admin = shared{s.clients[0], &s.asking}, shared{s.clients[connectionsPerBroker-1], &s.asking}, kadm.NewClient(s.clients[0])
	for err := s.readClusterSettings(ctx); err != nil; err = s.readClusterSettings(ctx) {
		if store.CodeOf(err) != store.CodeNotReady || ctx.Err() != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.log.WarnContext(ctx, "no broker of the cluster answers", slog.Any("error", err))
		time.Sleep(time.Second)
	}
	for _, c := range s.allClients() {
		go func() { _ = c.Ping(context.WithoutCancel(ctx)) }() // it must know the brokers before one of them fails
	}
	s.lastPing.Store(time.Now().UnixMilli())
	go s.every(time.Second, s.ping)      //nolint:contextcheck,gosec // it ends with Close, not with ctx
	go s.every(pollInterval, s.pollEnds) //nolint:contextcheck,gosec // like ping
	go s.every(time.Second, s.renew)     //nolint:contextcheck,gosec // like ping
	return s, nil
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

// pingTimeout is how long the brokers may be silent before the engine is not ready.
const pingTimeout = 5 * time.Second

// ping finds out which brokers are alive, and makes them the seeds of all clients. Package kgo keeps sending some requests
// to each seed, and waits for seconds if that is silent. If none answers, the brokers may have moved, and it starts over.
func (s *Store) ping(ctx context.Context) {
	seeds := s.liveBrokers(ctx)
	alive := len(seeds) > 0
	if alive {
		s.lastPing.Store(time.Now().UnixMilli())
	} else {
		seeds = s.configured
	}
	changed := !slices.Equal(seeds, *s.seeds.Swap(&seeds))
	for _, c := range s.allClients() {
		if changed {
			_ = c.UpdateSeedBrokers(seeds...) // fails only for invalid addresses
		}
		if changed || alive && len(c.DiscoveredBrokers()) > len(seeds) { // last time, the broker that is cut off may have answered
			go func() { _, _ = onlyBrokers().RequestWith(context.WithoutCancel(ctx), c) }() // so that it forgets the others
		}
	}
}

func (s *Store) allClients() []*kgo.Client {
	return append([]*kgo.Client{s.groups.Load()}, s.clients...)
}

// liveBrokers asks all known brokers at once, and returns the sorted addresses that most of them name; nil if none answers.
// A broker that is cut off from the others still names itself.
func (s *Store) liveBrokers(ctx context.Context) []string {
	known := append(s.client.unguarded.SeedBrokers(), s.client.unguarded.DiscoveredBrokers()...)
	answers := make(chan []string, len(known))
	for _, b := range known {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout) // see shared
			defer cancel()
			var addresses []string
			if resp, err := onlyBrokers().RequestWith(ctx, b); err == nil {
				for _, b := range resp.Brokers {
					addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
				}
			}
			slices.Sort(addresses)
			answers <- addresses
		}()
	}
	return mostCommon(answers, len(known))
}

// mostCommon receives n answers, and returns the most common one that is not nil. After the first of those, it waits only
// a moment for the others.
func mostCommon(answers <-chan []string, n int) (best []string) {
	votes := map[string]int{}
	var late <-chan time.Time
	for range n {
		select {
		case a := <-answers:
			if a == nil {
				continue
			}
			if votes[fmt.Sprint(a)]++; votes[fmt.Sprint(a)] > votes[fmt.Sprint(best)] {
				best = a
			}
			late = cmp.Or(late, time.After(maxPause))
		case <-late:
			return best
		}
	}
	return best
}

func onlyBrokers() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would ask for all topics
}

// Ready fails if no broker answers.
func (s *Store) Ready() error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if silent := time.Since(time.UnixMilli(s.lastPing.Load())); silent > pingTimeout {
		return store.Errorf(store.CodeNotReady, "no broker of the cluster has answered for %s", silent.Round(time.Second))
	}
	return nil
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
