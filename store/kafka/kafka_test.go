package kafka_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/reorder"
	"github.com/oncelog/oncelog/store/storetest"
)

// brokers are those of a real cluster, all topics of which the tests may delete.
func brokers(t testing.TB) []string {
	t.Helper()
	given := os.Getenv("ONCELOG_TEST_KAFKA")
	if given == "" {
		t.Skip("this needs a Kafka cluster without data that matters: set ONCELOG_TEST_KAFKA to its host:port")
	}
	return strings.Split(given, ",")
}

// open gives an engine of its own, as another server would have it.
func open(t testing.TB) *kafka.Store {
	t.Helper()
	s, err := kafka.Open(t.Context(), kafka.Options{Logger: slog.New(slog.DiscardHandler), Brokers: brokers(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// openWrapped opens an engine whose connections to the brokers go through wrap.
func openWrapped(t *testing.T, wrap func(net.Conn) net.Conn) *kafka.Store {
	t.Helper()
	o := kafka.Options{Logger: slog.New(slog.DiscardHandler), Brokers: brokers(t)}
	s, err := kafka.OpenVia(t.Context(), o, func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return wrap(c), err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// A requestCounter counts the requests that an engine sends to the brokers, and the bytes that it exchanges.
type requestCounter struct {
	byKind         [kmsg.MaxKey + 1]atomic.Int64
	sent, received atomic.Int64
}

// take returns the number of requests of one kind since the previous call.
func (c *requestCounter) take(kind kmsg.Key) int64 { return c.byKind[kind].Swap(0) }

type countingConn struct {
	net.Conn
	counter *requestCounter
}

func (c countingConn) Write(request []byte) (int, error) {
	c.counter.byKind[binary.BigEndian.Uint16(request[4:])].Add(1)
	c.counter.sent.Add(int64(len(request)))
	return c.Conn.Write(request)
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.counter.received.Add(int64(n))
	return n, err
}

func openCounted(t *testing.T) (*kafka.Store, *requestCounter) {
	t.Helper()
	var counter requestCounter
	return openWrapped(t, func(c net.Conn) net.Conn { return countingConn{c, &counter} }), &counter
}

// create makes a topic that no other test has.
func create(t testing.TB, s *kafka.Store, partitions int) string {
	t.Helper()
	name := fmt.Sprintf("test-%x", rand.Uint64())
	if _, err := s.CreateTopic(t.Context(), name, partitions, s.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.DeleteTopic(context.WithoutCancel(t.Context()), name); err != nil {
			t.Error(err)
		}
	})
	return name
}

func commit(ctx context.Context, e store.Engine, p store.Partition, pid, seq int64, values ...string) (store.Ack, error) {
	return storetest.Append(ctx, e, "", store.Append{
		Partition: p, Producer: &store.ProducerSeq{ID: pid, BaseSeq: seq}, Batch: storetest.Texts(values...),
	})
}

// Batches of new producers overtake each other on their way through two servers, and all are
// sent blindly again until there is an answer. Kafka alone would lose those that were overtaken.
func TestOvertaking(t *testing.T) {
	first := open(t)
	servers := []store.Engine{reorder.New(first, 5*time.Second), reorder.New(open(t), 5*time.Second)}
	const producers, batches = 100, 4
	p := store.Partition{Topic: create(t, first, 1)}
	var all sync.WaitGroup
	for range producers {
		id, err := first.InitProducer(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		for seq := range int64(batches) {
			all.Go(func() {
				for range 2 { // the second time it is a duplicate
					time.Sleep(rand.N(5 * time.Millisecond))
					if _, err := commit(t.Context(), servers[rand.N(2)], p, id.ID, seq, fmt.Sprint(id.ID, seq)); err != nil {
						t.Errorf("sequence %d: %v", seq, err)
					}
				}
			})
		}
	}
	all.Wait()
	stored := map[string]int{}
	for _, v := range values(t, first, p) {
		stored[v]++
	}
	if len(stored) != producers*batches {
		t.Errorf("%d records are stored, %d were acknowledged", len(stored), producers*batches)
	}
	for v, n := range stored {
		if n != 1 {
			t.Errorf("record %s is stored %d times", v, n)
		}
	}
}

func withKey(t testing.TB, e store.Engine, p store.Partition, key string, values ...string) (store.Ack, error) {
	t.Helper()
	acks, err := e.Commit(t.Context(), store.Unit{
		Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: p, Batch: storetest.Texts(values...)}},
	})
	if err != nil {
		return store.Ack{}, err
	}
	return acks[0], nil
}

// After a topic has grown, clients may send to the new partitions through any server.
func TestNewPartitions(t *testing.T) {
	s, other := open(t), open(t)
	name := create(t, s, 1)
	if _, err := other.Topic(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	if _, err := s.UpdateTopic(t.Context(), name, func(t store.Topic) (store.Topic, error) {
		t.Partitions = 2
		return t, nil
	}); err != nil {
		t.Fatal(err)
	}
	if got, err := other.Topic(t.Context(), name); err != nil || got.Partitions != 2 {
		t.Errorf("another server knows %d partitions, %v", got.Partitions, err)
	}
}
