package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
)

// healthyShare is the share of the release's speed that oncelog must reach when its data is in memory.
const healthyShare = 0.95

// runHealthyPart alternates between oncelog and the release. Each run has a new server, so that no background work
// of an earlier one disturbs it.
func (c *comparison) runHealthyPart(ctx context.Context) error {
	if ctx.Err() != nil || !slices.Contains(c.parts, "healthy") {
		return nil
	}

	names := intersection(c.servers, []string{oncelogName, releaseName})
	for round := range c.rounds {
		for _, name := range names {
			server := &oncelogServer{program: c.programOf(name), dir: filepath.Join(c.dir, name), partitions: 1}
			run := &healthyRun{comparison: c, name: name, server: server}
			if err := errors.Join(run.measure(ctx), server.remove(ctx)); err != nil {
				return fmt.Errorf("%s, healthy: %w", name, err)
			}
			printProgress("%s, healthy, round %d: %v", name, round+1, run.reported)
		}
		slices.Reverse(names)
	}
	return nil
}

// A healthyRun measures one server in one round.
type healthyRun struct {
	*comparison
	name     string
	server   *oncelogServer
	reported []string
}

func (r *healthyRun) measure(ctx context.Context) error {
	sizes := topicSizes{retention: unlimitedRetention, segment: defaultSegmentBytes}
	if err := r.server.create(ctx, sizes); err != nil {
		return err
	}
	if err := connect(ctx, r.server, r.json.values); err != nil {
		return err
	}

	for _, step := range []func(context.Context) error{r.appendSingly, r.readAtEnd, r.writeAndReadBurst} {
		runtime.GC()
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *healthyRun) report(label string, value float64, goal target) {
	r.results.add("healthy: "+label, r.name, value, goal)
	r.reported = append(r.reported, formatValue(value))
}

// appendSingly gives each caller a producer of its own, so that every record is a request.
func (r *healthyRun) appendSingly(ctx context.Context) error {
	for _, callers := range []int{1, 16} {
		var stored atomic.Int64
		start := time.Now()
		err := inParallel(ctx, callers, func(ctx context.Context, caller int) error {
			p, err := producer.New(r.server.url)
			if err != nil {
				return err
			}
			defer oncelogSender{p}.abandon(ctx)

			for n := caller; time.Since(start) < r.healthyFor; n += callers {
				record := producer.Record{Topic: topic, Value: r.json.values[n%len(r.json.values)]}
				if _, err := p.Send(ctx, record).Wait(ctx); err != nil {
					return err
				}
				stored.Add(1)
			}
			return nil
		})
		if err != nil {
			return err
		}

		rate := float64(stored.Load()) / time.Since(start).Seconds()
		label := fmt.Sprintf("single appends, %d at a time, per second", callers)
		r.report(label, rate, atLeast(healthyShare, releaseName))
	}
	return nil
}

// readAtEnd measures the time from when a record is due to be sent until a waiting reader has it.
func (r *healthyRun) readAtEnd(ctx context.Context) error {
	before, err := r.server.count(ctx)
	if err != nil {
		return err
	}

	var delay histogram
	steady := newLoad(r.json.values, r.rate/2)
	records := max(int(3*r.healthyFor.Seconds()*float64(steady.rate)), 1)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return steady.sendCount(ctx, r.server, records) })
	group.Go(func() error {
		from := producer.Read{Offset: strconv.FormatInt(before.appended, 10), Wait: time.Second}
		for record, err := range r.server.client.Read(ctx, topic, 0, from) {
			if err != nil {
				return err
			}
			n := int(record.Offset - before.appended)
			delay.add(time.Since(steady.dueAt(n)))
			if n == records-1 {
				break
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}

	r.report("reader at the end, median delay, ms", delay.percentile(50), atMost(1/healthyShare, releaseName))
	r.report("reader at the end, 99th percentile, ms", delay.percentile(99), target{})
	return nil
}

func (r *healthyRun) writeAndReadBurst(ctx context.Context) error {
	before, err := r.server.count(ctx)
	if err != nil {
		return err
	}

	burst := newLoad(r.json.values, 0)
	if err := burst.sendCount(ctx, r.server, r.burstMiB*mib/recordBytes); err != nil {
		return err
	}
	r.report("burst at full speed, MiB/s", burst.mibPerSecond(), atLeast(healthyShare, releaseName))

	from := producer.Read{Offset: strconv.FormatInt(before.appended, 10)}
	if err := r.readBurst("Read", r.server.client.Read(ctx, topic, 0, from)); err != nil {
		return err
	}
	return r.readBurst("Scan", r.server.client.Scan(ctx, topic, 0, from))
}

func (r *healthyRun) readBurst(method string, records iter.Seq2[producer.Stored, error]) error {
	var bytes atomic.Int64
	start := time.Now()
	if err := countBytes(records, &bytes); err != nil {
		return err
	}
	if bytes.Load() != int64(r.burstMiB)*mib {
		return fmt.Errorf("%s returned %d bytes of a burst of %d MiB", method, bytes.Load(), r.burstMiB)
	}

	rate := float64(r.burstMiB) / time.Since(start).Seconds()
	r.report(method+" of that burst, MiB/s", rate, atLeast(healthyShare, releaseName))
	return nil
}
