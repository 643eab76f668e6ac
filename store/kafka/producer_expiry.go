package kafka

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// defaultProducerExpiry is Kafka's default for producer.id.expiration.ms.
	defaultProducerExpiry = 24 * time.Hour
	// expiryPollInterval is how often that setting is read again. Operators lower it on a running cluster to free the
	// brokers' heap.
	expiryPollInterval = time.Second
	// deniedExpiryPollInterval applies while an ACL is missing, because brokers log each denial.
	deniedExpiryPollInterval = time.Minute
)

// A producerExpiry says how long a partition's leader remembers a producer, counted from the timestamp of its last
// stored batch.
type producerExpiry struct {
	duration  time.Duration
	isAssumed bool // the setting is unreadable, so the real expiry may be much shorter
}

// isImminent reports whether a producer may expire before a request that is sent now reaches the leader. The margin
// also allows for differences between the clocks.
func (e producerExpiry) isImminent(lastStoredAt time.Time) bool {
	const maxMargin = 10 * time.Minute
	return ageOf(lastStoredAt) >= e.duration-min(e.duration/2, maxMargin)
}

// An expiryTracker follows the brokers' producer.id.expiration.ms. It reports the shortest value that any broker has
// had within maxTrustedAge, because brokers can differ, and because raising the setting again does not bring back the
// producers that a low value has expired. The zero value is ready to use.
type expiryTracker struct {
	mu           sync.Mutex
	shortest     time.Duration
	shortestAt   time.Time // when a broker last reported that value
	unreadableAt time.Time // zero if the latest response had the setting
}

// observe takes note of a broker's configs, which lack the setting if this server may not read it.
func (t *expiryTracker) observe(configs map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	ms, err := strconv.ParseInt(configs[producerIDExpiration], 10, 32)
	if err != nil {
		t.unreadableAt = time.Now()
		return
	}

	t.unreadableAt = time.Time{}
	if expiry := time.Duration(ms) * time.Millisecond; expiry <= t.shortest || ageOf(t.shortestAt) > maxTrustedAge {
		t.shortest, t.shortestAt = expiry, time.Now()
	}
}

func (t *expiryTracker) current() producerExpiry {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.shortestAt.IsZero() {
		return producerExpiry{duration: defaultProducerExpiry, isAssumed: true}
	}
	return producerExpiry{duration: t.shortest, isAssumed: !t.unreadableAt.IsZero()}
}

func (t *expiryTracker) isPollDue() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return ageOf(t.unreadableAt) >= deniedExpiryPollInterval
}

// pollProducerExpiry reads the expiry from a random broker. Errors are ignored, because the next poll tries again.
func (s *Store) pollProducerExpiry(ctx context.Context) {
	if !s.expiry.isPollDue() {
		return
	}

	brokers := slices.Collect(maps.Keys(s.lastPing.Load().live))
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: strconv.Itoa(int(brokers[rand.N(len(brokers))])),
		ConfigNames:  []string{producerIDExpiration},
	}}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil || len(resp.Resources) != 1 {
		return
	}

	if configs, err := configValues(&resp.Resources[0]); err == nil || isUnauthorized(err) {
		s.expiry.observe(configs)
	}
}
