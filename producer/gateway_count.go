package producer

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"
)

// This file keeps the partition counts of a gateway's topics current. A gateway cannot refuse a batch whose count is
// outdated, as a single server does. Instead, a client uses a count for only a second, and the gateway lets that time
// pass before it responds to a request that changes one.
//
// A record that finds its count half a second old starts a lookup in the background, so a busy topic never waits, and an
// idle one causes no requests. A record that finds the count expired waits for that lookup, but for at most a second.

const (
	// gatewayCountMaxAge is how long a count routes records, from the start of its lookup. It is also the longest wait
	// for the next lookup.
	gatewayCountMaxAge = time.Second
	// lateCountMaxAge is how long a count is used that has expired on its way. On such a slow link, a busy topic would
	// otherwise keep waiting in vain.
	lateCountMaxAge = 2 * time.Second
	// unconfirmedCountMaxAge is how long the old count is used after a lookup has failed. The records of that time cause
	// further lookups, so only the first record of an outage waits, unless the program pauses for longer.
	unconfirmedCountMaxAge = 10 * time.Second
)

// A countValidity says for how long a gateway's partition count may be used. Each lookup replaces it. Timers set its
// flags, because reading the clock costs Send as much as encoding a small record.
type countValidity struct {
	isDue, isExpired atomic.Bool

	// renewal is nil until the next lookup begins. It is closed when that has ended, or has taken too long to wait for.
	// Producer.mu guards it.
	renewal <-chan struct{}
}

func newCountValidity(from time.Time, maxAge time.Duration) *countValidity {
	v := new(countValidity)
	time.AfterFunc(time.Until(from.Add(gatewayCountMaxAge/2)), func() { v.isDue.Store(true) })
	time.AfterFunc(time.Until(from.Add(maxAge)), func() { v.isExpired.Store(true) })
	return v
}

// needsRenewal reports whether it is time for the next lookup. A nil v stands for a count that does not expire.
func (v *countValidity) needsRenewal() bool {
	return v != nil && (v.isDue.Load() || v.isExpired.Load())
}

// startCountValidity takes note of a successful lookup that began at askedAt. The caller must hold p.mu.
func (p *Producer) startCountValidity(t *topicMetadata, askedAt time.Time) {
	isGateway := t.isOnKafka || t.missing && p.autoCreate.isGateway
	if !isGateway || p.cfg.resume {
		t.validity = nil
		return
	}

	p.hasExpiringCounts.Store(true)
	if time.Since(askedAt) > gatewayCountMaxAge {
		t.validity = newCountValidity(time.Now(), lateCountMaxAge)
		return
	}
	t.validity = newCountValidity(askedAt, gatewayCountMaxAge)
}

// renewCountIfDue starts the lookup of a gateway's partition count if it is time. If the count has expired, it returns a
// channel for which a record must wait before it is routed, and otherwise nil.
func (p *Producer) renewCountIfDue(topic string) <-chan struct{} {
	if !p.hasExpiringCounts.Load() {
		return nil
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	t := p.topics[topic]
	if t == nil || !t.validity.needsRenewal() {
		return nil
	}
	if _, isPinned := p.pinnedPartitions[topic]; isPinned || p.ctx.Err() != nil {
		return nil
	}

	v := t.validity
	if v.renewal == nil {
		v.renewal = p.startCountRenewal(strings.Clone(topic), t)
	}
	if !v.isExpired.Load() {
		return nil
	}

	select {
	case <-v.renewal:
		return nil
	default:
		return v.renewal
	}
}

// awaitCurrentCount returns when the cached partition count of a topic may route a record, or when ctx ends.
func (p *Producer) awaitCurrentCount(ctx context.Context, topic string) {
	renewal := p.renewCountIfDue(topic)
	if renewal == nil {
		return
	}

	select {
	case <-renewal:
	case <-ctx.Done():
	}
}

// startCountRenewal returns the value for [countValidity.renewal]. The caller must hold p.mu.
func (p *Producer) startCountRenewal(topic string, t *topicMetadata) <-chan struct{} {
	wait, endWait := context.WithTimeout(p.ctx, gatewayCountMaxAge)
	p.goroutines.Go(func() {
		defer endWait()
		p.renewCount(topic, t)
	})
	return wait.Done()
}

// renewCount makes one request. It does not retry, because the topic may no longer be in use.
func (p *Producer) renewCount(topic string, t *topicMetadata) {
	if p.metadataPermits.Acquire(p.ctx, 1) != nil {
		return
	}
	defer p.metadataPermits.Release(1)

	askedAt := time.Now()
	d, err := p.client.Topic(p.ctx, topic)
	if errors.Is(err, CodeUnknownTopic) {
		p.dropMetadataThatIncludes(topicPartition{topic, 0}) // a full lookup finds out whether an append creates it
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		t.validity = newCountValidity(time.Now(), unconfirmedCountMaxAge)
		return
	}
	p.useDescription(topic, t, &d, false, askedAt)
}

// lookUpForQueuedRecords returns the metadata with which a rerouter routes the records that wait. That is the result of
// a new lookup, except with a gateway's count, which Send has already begun to renew.
func (p *Producer) lookUpForQueuedRecords(topic string) (*topicMetadata, *Error) {
	p.awaitCurrentCount(p.ctx, topic)

	p.mu.Lock()
	t := p.topics[topic]
	isRenewed := t != nil && t.validity != nil
	p.mu.Unlock()

	if isRenewed {
		return t, nil
	}
	return p.lookUpTopicAgain(p.ctx, topic)
}
