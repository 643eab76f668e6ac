package kafka

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker handles one request per connection at a time, and a kgo client has only one connection to each broker for
// each class of request. Concurrent requests therefore need several clients. These constants limit their number.
const (
	maxProduceClients       = 64 // many, because each Produce request also waits for the replicas
	maxSharedProduceClients = 32
	maxFetchClients         = 32
	maxLeaderQueryClients   = 32
	maxCoordinatorClients   = 8
)

// kafkaClients holds all of a Store's connections to the brokers.
//
// Each kind of traffic has its own clients. When a quota throttles a request, kgo holds back all later requests of
// that client to that broker. A quota for producers would otherwise also stall reads and lookups of topics.
type kafkaClients struct {
	produce, fetch clientPool
	sharedProduce  clientPool // separate, so that a failed shared request cannot break another append's connection
	leaderQueries  clientPool // for the other requests to partition leaders
	coordinators   clientPool // for group and transaction coordinators
	lookups        clientPool // for other short requests
	listings       clientPool // for requests about many topics or groups, which would delay short requests

	admin *kgo.Client // for requests that change topics
	poll  *kgo.Client // for the polling on behalf of waiting readers
	vote  *kgo.Client // for pings and broker quorum checks, so that other requests cannot delay them

	// seeds holds the addresses of the live brokers, which pingBrokers keeps up to date.
	seeds          atomic.Pointer[[]string]
	throttledNanos atomic.Int64
}

// open creates the clients that are not in a pool. It makes no connection yet. The caller must call close, even after
// an error.
func (c *kafkaClients) open(options []kgo.Opt) (err error) {
	c.seeds.Store(new([]string))
	options = append(slices.Clone(options), kgo.WithHooks(c))
	newClient := func() (*kgo.Client, error) { return c.newClient(options) }

	for pool, size := range c.poolSizes() {
		pool.maxClients, pool.newClient = size, newClient
	}

	patient := append(slices.Clone(options), kgo.RequestTimeoutOverhead(sharedResponseTimeout))
	c.sharedProduce.newClient = func() (*kgo.Client, error) { return c.newClient(patient) }

	for _, client := range []**kgo.Client{&c.admin, &c.poll, &c.vote} {
		if *client, err = newClient(); err != nil {
			return err
		}
	}
	return nil
}

func (c *kafkaClients) newClient(options []kgo.Opt) (*kgo.Client, error) {
	if seeds := *c.seeds.Load(); len(seeds) > 0 {
		options = append(slices.Clone(options), kgo.SeedBrokers(seeds...))
	}
	return kgo.NewClient(options...)
}

func (c *kafkaClients) poolSizes() map[*clientPool]int {
	return map[*clientPool]int{
		&c.produce:       maxProduceClients,
		&c.sharedProduce: maxSharedProduceClients,
		&c.fetch:         maxFetchClients,
		&c.leaderQueries: maxLeaderQueryClients,
		&c.coordinators:  maxCoordinatorClients,
		&c.lookups:       1,
		&c.listings:      1,
	}
}

func (c *kafkaClients) poolForLeaderRequest(req kmsg.Request) *clientPool {
	switch req.(type) {
	case *kmsg.ProduceRequest:
		return &c.produce
	case *kmsg.FetchRequest:
		return &c.fetch
	}
	return &c.leaderQueries
}

// A pooledBroker sends requests to one broker, each through the least busy client of a pool.
type pooledBroker struct {
	pool *clientPool
	id   int32
}

// Request implements [kmsg.Requestor].
func (b pooledBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	client, err := b.pool.acquire()
	if err != nil {
		return nil, err
	}
	defer client.release()

	client.discovery.Do(func() { discoverBrokers(ctx, client.Client) })
	return client.Broker(int(b.id)).Request(ctx, req)
}

// all returns the clients that exist now.
func (c *kafkaClients) all() []*kgo.Client {
	all := slices.DeleteFunc([]*kgo.Client{c.admin, c.poll, c.vote}, func(c *kgo.Client) bool { return c == nil })
	for pool := range c.poolSizes() {
		all = append(all, pool.all()...)
	}
	return all
}

func (c *kafkaClients) close() {
	for pool := range c.poolSizes() {
		pool.stopGrowing()
	}
	for _, client := range c.all() {
		client.Close()
	}
}

// OnBrokerThrottle implements [kgo.HookBrokerThrottle].
func (c *kafkaClients) OnBrokerThrottle(_ kgo.BrokerMetadata, throttle time.Duration, _ bool) {
	c.throttledNanos.Add(int64(throttle))
}

// A clientPool spreads requests over several kgo clients. It adds a client only while all others are busy, so a light
// load needs few connections.
type clientPool struct {
	mu         sync.Mutex
	maxClients int
	newClient  func() (*kgo.Client, error)
	clients    []*pooledClient
	uses       int64 // how often the current clients have been acquired
}

type pooledClient struct {
	*kgo.Client
	inFlight  atomic.Int64
	discovery sync.Once // see discoverBrokers
}

// acquire returns the client with the fewest requests in flight. The caller must release it after its request.
func (p *clientPool) acquire() (*pooledClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	isIdle := func(c *pooledClient) bool { return c.inFlight.Load() == 0 }
	if len(p.clients) < p.maxClients && !slices.ContainsFunc(p.clients, isIdle) {
		client, err := p.newClient()
		if err != nil {
			return nil, err
		}
		p.clients = append(p.clients, &pooledClient{Client: client})
	}
	if len(p.clients) == 0 {
		return nil, kgo.ErrClientClosed
	}

	best := slices.MinFunc(p.clients, func(a, b *pooledClient) int {
		return cmp.Compare(a.inFlight.Load(), b.inFlight.Load())
	})
	best.inFlight.Add(1)
	p.uses++
	return best, nil
}

func (c *pooledClient) release() { c.inFlight.Add(-1) }

func (p *clientPool) all() (all []*kgo.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		all = append(all, c.Client)
	}
	return all
}

// stopGrowing keeps the pool from creating clients that nobody would close.
func (p *clientPool) stopGrowing() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxClients = 0
}

// replaceAfter discards the pool's clients if they have been used at least this often.
func (p *clientPool) replaceAfter(uses int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uses < uses || p.maxClients == 0 {
		return
	}

	for _, old := range p.clients {
		time.AfterFunc(2*leaderTimeout, old.Close) // its requests in flight have ended by then
	}
	p.clients, p.uses = nil, 0
}
