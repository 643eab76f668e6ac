package main

import (
	"context"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// This file measures how long a worker takes for records that reach all partitions at once.

const (
	pauseBeforeBurst = 6 * time.Second // a worker counts as idle after five
	abandonedLease   = time.Second
)

// measureBurstAfterPause sends the burst to a worker that has been busy, and then idle.
func (t *liveTurn) measureBurstAfterPause(ctx context.Context) (map[string]float64, error) {
	if err := t.startConsumers(ctx); err != nil {
		return nil, err
	}

	first := t.recordsIn(t.warmUp)
	if err := t.sendSteadily(ctx, first); err != nil {
		return nil, err
	}
	time.Sleep(pauseBeforeBurst)

	if err := t.send(ctx, first, t.load.perSecond, 0); err != nil {
		return nil, err
	}
	return t.awaitBurst(first)
}

// measureTakeover leases all partitions of the burst, and lets the leases expire, as a killed worker does. It then
// starts a worker. The time includes the lease.
func (t *liveTurn) measureTakeover(ctx context.Context) (map[string]float64, error) {
	if err := t.send(ctx, 0, t.load.perSecond, 0); err != nil {
		return nil, err
	}

	own, _ := t.producer.(oncelogClient)
	if _, err := own.Client().Claim(ctx, topic, liveConsumerName, openapi.ClaimRequest{
		Member:        "killed",
		MaxPartitions: &t.partitions,
		Limit:         &t.load.perSecond,
		TTLMs:         new(abandonedLease.Milliseconds()),
	}); err != nil {
		return nil, fmt.Errorf("lease the partitions: %w", err)
	}
	time.Sleep(abandonedLease)

	if err := t.startConsumers(ctx); err != nil {
		return nil, err
	}
	return t.awaitBurst(0)
}

// awaitBurst returns the longest latency in the burst whose records are numbered from first.
func (t *liveTurn) awaitBurst(first int) (map[string]float64, error) {
	end := first + t.load.perSecond
	if err := t.collectArrivals(end + 1); err != nil { // with the probe
		return nil, err
	}

	latencies := t.sortedMicroseconds(first, end)
	return map[string]float64{burstTime: latencies[len(latencies)-1] / 1000}, nil
}
