package kafka_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// Kafka itself refuses these batches, because the gateway cannot tell in advance.
func TestBatchesOfASharedRequestGetTheirOwnResults(t *testing.T) {
	t.Parallel()
	g := openSharing(t, nil)
	g.createTopicOnSameBrokers(6)
	g.wantNew(1, g.sendTogether(g.keyed(2, "reused", "a"), g.keyed(3, "retried", "a"))...)
	g.wantShared([]int32{2, 3})

	outcomes, release := g.hold(
		g.keyed(0, "large", strings.Repeat("x", 2000)),
		g.sequenced(1, 5),
		g.keyed(2, "reused", "a", "b"),
		g.keyed(3, "retried", "a"),
		g.sequenced(4, 1),
		g.keyed(5, "new", "a"),
	)
	g.lowerMaxMessageBytes("1000")
	release()

	g.wantRefused(store.CodeTooLarge, outcomes[0])
	g.wantRefused(store.CodeOutOfOrderSequence, outcomes[1])
	g.wantRefused(store.CodeKeyReused, outcomes[2])
	if got := <-outcomes[3]; got.err != nil || !got.ack.Duplicate || got.ack.BaseOffset != 1 {
		t.Errorf("the retry got %+v, %v; want a duplicate at offset 1", got.ack, got.err)
	}
	g.wantNew(1, outcomes[4:]...)

	g.wantShared([]int32{0, 1, 2, 3, 4, 5})
	for partition, want := range [][]string{{"0"}, {"0"}, {"0", "a"}, {"0", "a"}, {"0", "1"}, {"0", "a"}} {
		g.wantStored(partition, want...)
	}
}

func (g *sharingGateway) lowerMaxMessageBytes(to string) {
	g.t.Helper()
	change := []kadm.AlterConfig{{Name: "max.message.bytes", Value: &to}}
	results, err := g.Admin().AlterTopicConfigs(g.t.Context(), change, g.topic)
	if err != nil || results[0].Err != nil {
		g.t.Fatalf("changing the topic got %+v, %v; want success", results, err)
	}

	// A broker reports the new value a moment before it applies it.
	awaitCondition(g.t, "the leader applies the limit", func() bool {
		return errors.Is(g.observer.ProduceDamagedBatch(g.t.Context(), g.partition(0), 2000), kerr.MessageTooLarge)
	})
}

// Kafka would accept the forgotten producer's batch, so it must stay out of the request.
func TestForgottenProducerIsRefusedWhileOthersShareARequest(t *testing.T) {
	if testing.Short() {
		t.Skip("this waits for a producer to expire")
	}
	g := openSharing(t, nil)
	g.createTopicOnSameBrokers(3)
	shortenProducerExpiry(t, g.Store, time.Second)
	(&numberingProducer{t, g.Store, g.partition(0), g.producer}).awaitExpiry()

	outcomes, release := g.hold(g.keyed(1, "a", "a"), g.keyed(2, "b", "b"))
	if _, err := g.sequenced(0, 1)(t.Context()); store.CodeOf(err) != store.CodeOutOfOrderSequence {
		t.Errorf("the forgotten producer got %v, want an out-of-order error", err)
	}
	release()

	g.wantNew(1, outcomes...)
	g.wantShared([]int32{1, 2})
	g.wantStored(0, "0")
}

// The first caller is the one that sends the request.
func TestCallersThatGiveUpDoNotAffectASharedRequest(t *testing.T) {
	t.Parallel()
	stall := &requestStall{kind: kmsg.Produce}
	g := openSharing(t, func(c net.Conn) net.Conn { return stallingConn{c, stall} })
	g.createTopicOnSameBrokers(4)

	impatient := func(ctx context.Context) (store.Ack, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return g.keyed(0, "impatient", "a")(ctx)
	}
	connected, disconnect := context.WithCancel(t.Context())
	disconnecting := func(context.Context) (store.Ack, error) { return g.keyed(1, "disconnecting", "a")(connected) }

	endStall := stall.begin(t)
	outcomes, release := g.hold(impatient, disconnecting, g.keyed(2, "patient", "a"), g.sequenced(3, 1))
	disconnect()
	release()
	if got := <-outcomes[0]; got.err == nil {
		t.Errorf("the impatient caller got %+v before the broker had the request, want an error", got.ack)
	}
	endStall()

	g.wantNew(1, outcomes[2:]...)
	<-outcomes[1]
	g.wantShared([]int32{0, 1, 2, 3})
}

// A breakingConn closes itself at each Produce request above a size, either before or after sending it.
type breakingConn struct {
	net.Conn
	maxBytes   int
	sendsFirst bool
	breaks     *atomic.Int64
}

func (c breakingConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.Produce || len(request) <= c.maxBytes {
		return c.Conn.Write(request)
	}

	c.breaks.Add(1)
	defer c.Close()
	if c.sendsFirst {
		return c.Conn.Write(request)
	}
	return len(request), nil
}

// A broker closes the connection if a request exceeds its socket.request.max.bytes.
func TestBrokenSharedRequestFailsNoAppend(t *testing.T) {
	t.Parallel()
	for name, sendsFirst := range map[string]bool{"the request is too large": false, "the response is lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var breaks atomic.Int64
			g := openSharing(t, func(c net.Conn) net.Conn { return breakingConn{c, 1500, sendsFirst, &breaks} })
			g.createTopicOnSameBrokers(4)
			value := strings.Repeat("x", 1000)

			outcomes, release := g.hold(g.keyed(0, "a", value), g.keyed(1, "b", value), g.sequenced(2, 1))
			appendBatches(t, g.Store, g.partition(3), "cannot be retried") // so it does not wait for the others
			release()

			for _, outcome := range outcomes {
				if got := <-outcome; got.err != nil || got.ack.BaseOffset != 1 {
					t.Errorf("an append got %+v, %v; want offset 1", got.ack, got.err)
				}
			}
			if got := breaks.Load(); got != 1 {
				t.Errorf("the connection broke %d times, want once", got)
			}
			for partition, want := range []string{value, value, "1", "cannot be retried"} {
				g.wantStored(partition, "0", want)
			}
		})
	}
}

// timeOutSharedResults imitates a follower that lags in partition 0. TestLaggingFollowerDelaysOnlyItsOwnPartition has a
// real one.
func timeOutSharedResults(results []kmsg.ProduceResponseTopicPartition) {
	for i := range results {
		if len(results) > 1 && results[i].Partition == 0 {
			results[i].ErrorCode = kerr.RequestTimedOut.Code
		}
	}
}

func TestBatchThatOutlastsItsSharedRequestIsADuplicateOnlyIfItWasSentTwice(t *testing.T) {
	t.Parallel()
	g := openSharing(t, nil)
	g.createTopicOnSameBrokers(2)
	g.editResults(timeOutSharedResults)

	g.wantNew(1, g.sendTogether(g.keyed(0, "a", "a"), g.sequenced(1, 1))...)
	if !g.HasPausedSharing() {
		t.Error("sharing goes on after a timeout, want a pause")
	}

	outcomes := g.sendTogether(g.keyed(0, "a", "a"), g.sequenced(1, 2))
	if got := <-outcomes[0]; got.err != nil || !got.ack.Duplicate {
		t.Errorf("the retry got %+v, %v; want a duplicate", got.ack, got.err)
	}
	g.wantNew(2, outcomes[1])
	g.wantStored(0, "0", "a")
}

// The leader has appended the batch, and then says that it is no longer the leader. That alone would mean "not stored".
func TestBatchThatOutlastsItsSharedRequestIsNotReportedAsRefused(t *testing.T) {
	t.Parallel()
	g := openSharing(t, nil)
	g.createTopicOnSameBrokers(2)

	var isRevoked atomic.Bool
	g.editResults(func(results []kmsg.ProduceResponseTopicPartition) {
		timeOutSharedResults(results)
		if len(results) == 1 {
			results[0].ErrorCode, results[0].BaseOffset = kerr.NotLeaderForPartition.Code, -1
			isRevoked.Store(true)
		}
	})
	revocable := func(ctx context.Context) (store.Ack, error) {
		u := transaction("revocable", g.topic, 0)
		u.Caller = caller(func() error {
			if isRevoked.Load() {
				return errors.New("revoked")
			}
			return nil
		})
		_, err := g.Commit(ctx, u)
		return store.Ack{}, err
	}

	outcomes := g.sendTogether(revocable, g.sequenced(1, 1))
	g.wantRefused(store.CodeCommitTimeout, outcomes[0])
	g.wantNew(1, outcomes[1])
}
