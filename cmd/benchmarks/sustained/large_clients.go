package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// writeDuring runs producers, appends with idempotency keys and a consumer until work returns, and prints what they
// achieved. A rate of 0 means full speed.
func (l *largeStore) writeDuring(
	ctx context.Context, p *phase, mibPerSecond int, work func(context.Context) error,
) error {
	ratePerProducer := 0
	if mibPerSecond > 0 {
		ratePerProducer = max(mibPerSecond*kib/l.recordKiB/l.producers, 1)
	}
	writes := newLoad(l.values, ratePerProducer)
	p.writes.Store(writes)

	var isOver atomic.Bool
	var keys int
	group, ctx := errgroup.WithContext(ctx)
	for range l.producers {
		group.Go(func() error {
			own, err := producer.New(l.server.url)
			if err != nil {
				return err
			}
			defer oncelogSender{own}.abandon(ctx)
			return writes.sendWhile(ctx, oncelogSender{own}, func(int) bool { return !isOver.Load() })
		})
	}
	group.Go(func() error {
		return poll(ctx, 100*time.Millisecond, func() (bool, error) {
			keys += keysPerRequest
			return isOver.Load(), l.appendWithKeys(ctx)
		})
	})
	group.Go(func() error {
		return poll(ctx, 250*time.Millisecond, func() (bool, error) { return isOver.Load(), l.consumeNewest(ctx) })
	})
	group.Go(func() error {
		defer isOver.Store(true)
		return work(ctx)
	})
	if err := group.Wait(); err != nil {
		return err
	}

	p.print("appended %.0f MiB at %.1f MiB/s, and %d idempotency keys",
		inMiB(p.appended()), writes.mibPerSecond(), keys)
	if mibPerSecond > 0 {
		p.print("append latency: median %.1f ms, 99th percentile %.1f ms, highest %.0f ms",
			writes.latency.percentile(50), writes.latency.percentile(99), writes.latency.percentile(100))
	}
	return nil
}

const keysPerRequest = 100

func (l *largeStore) appendWithKeys(ctx context.Context) error {
	request := producer.EachRequest{IdempotencyKeyFrom: "each:/id"}
	for range keysPerRequest {
		request.Values = append(request.Values, fmt.Appendf(nil, `{"id":%q}`, rand.Text()))
	}

	return producer.Retry(ctx, func() error {
		_, err := l.server.client.AppendEach(ctx, topic, request)
		return err
	})
}

// consumeNewest reads the last record of each partition, and commits that position. Reading every record would slow
// the filling down without changing what the store holds.
func (l *largeStore) consumeNewest(ctx context.Context) error {
	client := l.server.client
	return producer.Retry(ctx, func() error {
		for partition := range l.server.partitions {
			page, err := client.Records(ctx, topic, partition, producer.Read{Offset: "-1", Limit: 1})
			if err != nil {
				return err
			}

			commit := openapi.CommitRequest{NextOffset: page.NextOffset, Handled: true}
			if _, err := client.CommitPosition(ctx, topic, "reader", partition, commit); err != nil {
				return err
			}
		}
		return nil
	})
}
