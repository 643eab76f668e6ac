package replica

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/oncelog/oncelog/store"
)

// Gate is the engine of a writer. It carries out each call, and holds the result until it is safe in the bucket. Readers
// are not held, but see a partition end where the bucket's copy does.
//
// It has to be the outermost decorator, and it has no Unwrap, with which [store.As] would go around it. So a capability
// that it does not forward is missing, and not unsafe.
type Gate struct {
	// These have no context and tell nothing of what is stored, so they are not held.
	store.Units
	store.DoneLimit
	store.Statistics
	store.Measured
	store.Outcomes
	store.Holds
	store.Replica

	rounds *rounds
	close  func() error

	engine     store.Engine
	topics     store.Topics
	catalog    store.Catalog
	partitions store.Partitions
	rolls      store.Rolls
	producers  store.Producers
	expiry     store.Expiry
	snapshots  store.Snapshots
	keys       store.Keys
	names      store.Names
	consumers  store.Consumers
	settings   store.Settings
	backups    store.Backups
	eraser     store.Eraser
	tidier     store.Tidier
	streams    store.Streams
	writers    store.Writers
}

func newGate(e store.Engine, s *Server, r *rounds, u *upkeep) (*Gate, error) {
	g := &Gate{engine: e, Replica: s, rounds: r}
	g.close = sync.OnceValue(func() error {
		u.stop()
		defer u.running.Wait()
		return r.close(e.Close)
	})
	return g, errors.Join(
		find(e, &g.Units), find(e, &g.DoneLimit), find(e, &g.Statistics), find(e, &g.Measured), find(e, &g.Outcomes), find(e, &g.Holds),
		find(e, &g.topics), find(e, &g.catalog), find(e, &g.partitions), find(e, &g.rolls), find(e, &g.producers),
		find(e, &g.expiry), find(e, &g.snapshots), find(e, &g.keys), find(e, &g.names), find(e, &g.consumers),
		find(e, &g.eraser), find(e, &g.tidier),
		find(e, &g.settings), find(e, &g.backups), find(e, &g.streams), find(e, &g.writers),
	)
}

func find[C any](e store.Engine, capability *C) error {
	var ok bool
	if *capability, ok = store.As[C](e); !ok {
		return fmt.Errorf("the engine lacks %s", reflect.TypeFor[C]())
	}
	return nil
}

// do carries out a call and holds its result.
func (g *Gate) do(ctx context.Context, call func() error) error {
	t, err := g.rounds.enter()
	if err != nil {
		return err
	}
	return g.rounds.release(ctx, t, call())
}

// held is like Gate.do, for a call with a value.
func held[T any](ctx context.Context, g *Gate, call func() (T, error)) (T, error) {
	var value, none T
	if err := g.do(ctx, func() (err error) { value, err = call(); return err }); err != nil {
		return none, err
	}
	return value, nil
}

// described is like held, for a call that only describes, and so may peek.
func described[T any](ctx context.Context, g *Gate, call func() (T, error)) (T, error) {
	if store.Peeks(ctx) {
		return call()
	}
	return held(ctx, g, call)
}

// seen carries out a call that reads a partition from an offset on, and returns where its value has to be cut off.
func seen[T any](ctx context.Context, g *Gate, p store.Partition, offset int64, call func() (T, error)) (none T, end int64, err error) {
	t, err := g.rounds.enter()
	if err != nil {
		return none, 0, err
	}
	value, err := call()
	if end, err = g.rounds.reveal(ctx, t, p, offset, err); err != nil {
		return none, 0, err
	}
	return value, end, nil
}

// Confirm implements [store.Replicated].
func (g *Gate) Confirm(ctx context.Context) error { return g.do(ctx, func() error { return nil }) }

// Commit implements [store.Engine].
func (g *Gate) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	return held(ctx, g, func() ([]store.Ack, error) { return g.engine.Commit(ctx, u) })
}

// InitProducer implements [store.Engine].
func (g *Gate) InitProducer(ctx context.Context, owner string) (store.ProducerID, error) {
	return held(ctx, g, func() (store.ProducerID, error) { return g.engine.InitProducer(ctx, owner) })
}

// Read implements [store.Engine].
func (g *Gate) Read(ctx context.Context, r store.Read) (store.Records, error) {
	out, end, err := seen(ctx, g, r.Partition, r.Offset, func() (store.Records, error) { return g.engine.Read(ctx, r) })
	out.Batches = slices.DeleteFunc(out.Batches, func(b store.StoredBatch) bool { return b.BaseOffset >= end })
	out.Bounds.HighWatermark, out.Next = min(out.Bounds.HighWatermark, end), min(out.Next, end)
	return out, err
}

// Headers implements [store.Partitions].
func (g *Gate) Headers(ctx context.Context, p store.Partition, offset int64, limit int) ([]store.BatchHeader, error) {
	out, end, err := seen(ctx, g, p, offset, func() ([]store.BatchHeader, error) { return g.partitions.Headers(ctx, p, offset, limit) })
	return slices.DeleteFunc(out, func(h store.BatchHeader) bool { return h.BaseOffset >= end }), err
}

// Bounds implements [store.Engine].
func (g *Gate) Bounds(ctx context.Context, p store.Partition) (store.Bounds, error) {
	if store.Peeks(ctx) {
		return g.engine.Bounds(ctx, p)
	}
	out, end, err := seen(ctx, g, p, 0, func() (store.Bounds, error) { return g.engine.Bounds(ctx, p) })
	out.HighWatermark = min(out.HighWatermark, end)
	return out, err
}

// Wait implements [store.Engine].
func (g *Gate) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	t, err := g.rounds.enter()
	if err != nil {
		return err
	}
	if err := g.engine.Wait(ctx, p, offsets...); err != nil {
		return g.rounds.release(ctx, t, err)
	}
	return g.rounds.revealGrowth(ctx, t, p, offsets)
}

// Topic implements [store.Engine].
func (g *Gate) Topic(ctx context.Context, name string) (store.Topic, error) {
	if store.Peeks(ctx) {
		return g.engine.Topic(ctx, name)
	}
	out, _, err := seen(ctx, g, store.Partition{}, 0, func() (store.Topic, error) { return g.engine.Topic(ctx, name) })
	return out, err
}

// MayUse implements [store.Producers].
func (g *Gate) MayUse(ctx context.Context, id int64, principal string) error {
	_, _, err := seen(ctx, g, store.Partition{}, 0, func() (struct{}, error) { return struct{}{}, g.producers.MayUse(ctx, id, principal) })
	return err
}

// Claim implements [store.Consumers]. It is held even if ctx has expired, or nobody would know about the leases.
func (g *Gate) Claim(ctx context.Context, c store.Claim) ([]store.Lease, error) {
	return held(context.WithoutCancel(ctx), g, func() ([]store.Lease, error) { return g.consumers.Claim(ctx, c) })
}

// Backup implements [store.Backups].
func (g *Gate) Backup(ctx context.Context) (*store.Backup, error) {
	var b *store.Backup
	err := g.do(ctx, func() (err error) { b, err = g.backups.Backup(ctx); return err })
	if err != nil && b != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, err
}

// Ready implements [store.Engine].
func (g *Gate) Ready() error {
	if _, err := g.rounds.enter(); err != nil {
		return err
	}
	return g.engine.Ready()
}

// Done is closed when the server is not the writer any more: it is fenced, its disk has failed, or it is closed. Close
// returns the reason.
func (g *Gate) Done() <-chan struct{} { return g.rounds.life.Done() }

// Close implements [store.Engine]. It tells standbys that they can take over. In an outage it gives up and fails, and the
// directory is as after a crash.
func (g *Gate) Close() error { return g.close() }
