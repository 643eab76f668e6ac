package kafka_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

// A sharingGateway is an engine with which a test puts chosen batches of one topic into the same Produce request.
type sharingGateway struct {
	*kafka.Store
	t        *testing.T
	observer *kafka.Store // another engine, whose connections are left alone
	topic    string
	producer int64

	mu     sync.Mutex
	shared [][]int32 // the sorted partitions of each Produce response that has several
	edit   func([]kmsg.ProduceResponseTopicPartition)
}

// openSharing opens an engine whose connections go through wrap, unless that is nil.
func openSharing(t *testing.T, wrap func(net.Conn) net.Conn) *sharingGateway {
	t.Helper()
	g := &sharingGateway{t: t, observer: open(t)}
	g.Store = openWrapped(t, func(c net.Conn) net.Conn {
		if wrap != nil {
			c = wrap(c)
		}
		return &editingConn{Conn: c, edit: g.noteResponse}
	})

	id, err := g.InitProducer(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	g.producer = id.ID
	return g
}

func (g *sharingGateway) noteResponse(response kmsg.Response) {
	produced, ok := response.(*kmsg.ProduceResponse)
	if !ok {
		return
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	partitions := produced.Topics[0].Partitions
	if g.edit != nil {
		g.edit(partitions)
	}

	var numbers []int32
	for _, p := range partitions {
		numbers = append(numbers, p.Partition)
	}
	if slices.Sort(numbers); len(numbers) > 1 {
		g.shared = append(g.shared, numbers)
	}
}

// editResults passes the results of each later Produce response to edit, one response at a time.
func (g *sharingGateway) editResults(edit func([]kmsg.ProduceResponseTopicPartition)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.edit = edit
}

// takeShared returns the partitions of each shared request that got a response since the previous call, sorted.
func (g *sharingGateway) takeShared() (shared [][]int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	shared, g.shared = g.shared, nil
	slices.SortFunc(shared, slices.Compare)
	return shared
}

func (g *sharingGateway) wantShared(want ...[]int32) {
	g.t.Helper()
	if got := g.takeShared(); !slices.EqualFunc(got, want, slices.Equal) {
		g.t.Errorf("the partitions %v have shared requests, want %v", got, want)
	}
}

// createTopicOnSameBrokers creates the topic with partitions that all have the same leader and followers.
func (g *sharingGateway) createTopicOnSameBrokers(partitions int) {
	g.t.Helper()
	metadata, err := g.Admin().BrokerMetadata(g.t.Context())
	if err != nil {
		g.t.Fatal(err)
	}
	g.createTopicOn(slices.Repeat([][]int32{metadata.Brokers.NodeIDs()}, partitions)...)
}

// createTopicOn creates the topic with these replicas for each partition, leader first. It stores the producer's
// sequence 0 in each, so that all leaders are ready.
func (g *sharingGateway) createTopicOn(replicas ...[]int32) {
	g.t.Helper()
	g.topic = fmt.Sprintf("test-%x", rand.Uint64())
	if err := g.CreateAssignedTopic(g.t.Context(), g.topic, replicas); err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() {
		if err := g.DeleteTopic(context.WithoutCancel(g.t.Context()), g.topic); err != nil {
			g.t.Error(err)
		}
	})

	prepareForKeys(g.t, g.topic, g.Store)
	for n := range replicas {
		if _, err := g.sequenced(n, 0)(g.t.Context()); err != nil {
			g.t.Fatal(err)
		}
	}
}

func (g *sharingGateway) partition(n int) store.Partition {
	return store.Partition{Topic: g.topic, Number: n}
}

// An appendCall makes one append.
type appendCall func(context.Context) (store.Ack, error)

// sequenced returns an append of the gateway's producer, whose value is its sequence number.
func (g *sharingGateway) sequenced(partition int, seq int64) appendCall {
	return func(ctx context.Context) (store.Ack, error) {
		return appendSequenced(ctx, g, g.partition(partition), g.producer, seq, fmt.Sprint(seq))
	}
}

func (g *sharingGateway) keyed(partition int, key string, values ...string) appendCall {
	return func(ctx context.Context) (store.Ack, error) {
		a := store.Append{Partition: g.partition(partition), Batch: storetest.Texts(values...)}
		acks, err := g.Commit(ctx, store.Unit{Key: &store.Key{Text: key}, Appends: []store.Append{a}})
		if err != nil {
			return store.Ack{}, err
		}
		return acks[0], nil
	}
}

type appendOutcome struct {
	ack store.Ack
	err error
}

// hold starts the appends in this order, and returns when all have joined a request. release lets the requests go.
func (g *sharingGateway) hold(calls ...appendCall) (outcomes []chan appendOutcome, release func()) {
	g.t.Helper()
	release = g.HoldSharedRequests()
	g.t.Cleanup(release)

	for i, call := range calls {
		outcome := make(chan appendOutcome, 1)
		outcomes = append(outcomes, outcome)
		go func() {
			ack, err := call(g.t.Context())
			outcome <- appendOutcome{ack, err}
		}()

		awaitCondition(g.t, "the batch is in a request", func() bool { return g.HeldBatches() > i || len(outcome) > 0 })
		if len(outcome) > 0 {
			g.t.Fatalf("append %d got %+v, want it to wait in a shared request", i, <-outcome)
		}
	}
	return outcomes, release
}

func (g *sharingGateway) sendTogether(calls ...appendCall) []chan appendOutcome {
	g.t.Helper()
	outcomes, release := g.hold(calls...)
	release()
	return outcomes
}

// wantNew expects that each append is acknowledged at this offset, and not as a duplicate.
func (g *sharingGateway) wantNew(offset int64, outcomes ...chan appendOutcome) {
	g.t.Helper()
	for _, outcome := range outcomes {
		if got := <-outcome; got.err != nil || got.ack.BaseOffset != offset || got.ack.Duplicate {
			g.t.Errorf("an append got %+v, %v; want offset %d and no duplicate", got.ack, got.err, offset)
		}
	}
}

func (g *sharingGateway) wantRefused(code store.Code, outcome chan appendOutcome) {
	g.t.Helper()
	if got := <-outcome; store.CodeOf(got.err) != code {
		g.t.Errorf("an append got %+v, %v; want %v", got.ack, got.err, code)
	}
}

func (g *sharingGateway) wantStored(partition int, want ...string) {
	g.t.Helper()
	if got := readValues(g.t, g, g.partition(partition)); !slices.Equal(got, want) {
		g.t.Errorf("partition %d has %q, want %q", partition, got, want)
	}
}
