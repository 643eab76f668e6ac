package kafka_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// These tests need the three brokers of .ci/kafka. They disturb the whole cluster, so none may be parallel.

// failingBroker is the ID of the broker that the tests pause or kill.
const failingBroker = "2"

// clusterDir returns the directory of the three brokers, or skips the test.
func clusterDir(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("ONCELOG_TEST_KAFKA_DIR")
	if len(brokers(t)) != 3 || dir == "" {
		t.Skip("this needs three brokers: run .ci/kafka start DIR 3, and set ONCELOG_TEST_KAFKA_DIR to DIR")
	}
	return dir
}

func signalFailingBroker(t *testing.T, signal syscall.Signal) (pid int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(clusterDir(t), failingBroker+".pid"))
	if err != nil {
		t.Fatal(err)
	}

	pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
	if err == nil {
		err = syscall.Kill(pid, signal)
	}
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

// A clusterFault disturbs the cluster, and returns a function that repairs it.
type clusterFault func(*sharingGateway) (repair func())

func pauseBroker(g *sharingGateway) (resume func()) {
	pid := signalFailingBroker(g.t, syscall.SIGSTOP)
	awaitCondition(g.t, "the broker has stopped", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		return strings.Contains(string(status), "(stopped)")
	})
	return g.repairAtTheLatestInCleanup(func() { signalFailingBroker(g.t, syscall.SIGCONT) })
}

func killBroker(g *sharingGateway) (restart func()) {
	signalFailingBroker(g.t, syscall.SIGKILL)
	return g.repairAtTheLatestInCleanup(func() {
		start := exec.Command("bash", "../../.ci/kafka", "broker", clusterDir(g.t), failingBroker)
		if out, err := start.CombinedOutput(); err != nil {
			g.t.Errorf("start the broker: %v\n%s", err, out)
		}
	})
}

// repairAtTheLatestInCleanup returns a function that calls repair once, and then waits until the cluster has recovered.
func (g *sharingGateway) repairAtTheLatestInCleanup(repair func()) func() {
	once := sync.OnceFunc(func() {
		repair()
		admin := g.observer.Admin()
		awaitCondition(g.t, "all replicas are in sync", func() bool { return areAllReplicasInSync(g.t, admin) })
	})
	g.t.Cleanup(once)
	return once
}

func areAllReplicasInSync(t *testing.T, admin *kadm.Client) bool {
	t.Helper()
	metadata, err := admin.Metadata(context.WithoutCancel(t.Context()))
	outOfSync := 0
	metadata.Topics.EachPartition(func(p kadm.PartitionDetail) { outOfSync += len(p.Replicas) - len(p.ISR) })
	return err == nil && outOfSync == 0 && len(metadata.Brokers) == 3
}

// moveLeader makes the first of the replicas lead the partition, and waits until the old leader has given way.
func (g *sharingGateway) moveLeader(partition int32, replicas ...int32) {
	g.t.Helper()
	var assignment kadm.AlterPartitionAssignmentsReq
	assignment.Assign(g.topic, partition, replicas)
	results, err := g.Admin().AlterPartitionAssignments(g.t.Context(), assignment)
	if err != nil || results.Error() != nil {
		g.t.Fatalf("reordering the replicas got %+v, %v; want success", results, err)
	}

	moving := kadm.TopicsSet{g.topic: {partition: {}}}
	awaitCondition(g.t, "all brokers know the new leader", func() bool {
		_, _ = g.Admin().ElectLeaders(g.t.Context(), kadm.ElectPreferredReplica, moving)
		return g.DoAllBrokersReportLeader(g.t.Context(), g.partition(int(partition)), replicas[0])
	})
}

func TestLeaderThatMovesAffectsOnlyItsBatchOfASharedRequest(t *testing.T) {
	clusterDir(t)
	g := openSharing(t, nil)
	g.createTopicOn(slices.Repeat([][]int32{{0, 1, 2}}, 3)...)

	outcomes, release := g.hold(g.sequenced(0, 1), g.sequenced(1, 1), g.keyed(2, "a", "1"))
	g.moveLeader(0, 1, 0, 2)
	release()

	g.wantNew(1, outcomes...)
	g.wantShared([]int32{0, 1, 2})
	for partition := range outcomes {
		g.wantStored(partition, "0", "1")
	}
}

// hideFollowers makes all partitions of a leader seem to have the same in-sync replicas.
func hideFollowers(response kmsg.Response) {
	metadata, ok := response.(*kmsg.MetadataResponse)
	if !ok {
		return
	}

	for _, topic := range metadata.Topics {
		for i, p := range topic.Partitions {
			topic.Partitions[i].ISR = []int32{p.Leader}
		}
	}
}

// A follower cannot be stalled in only one of its partitions. So the partitions have different followers, which the
// gateway does not know.
func TestLaggingFollowerDelaysOnlyItsOwnPartition(t *testing.T) {
	clusterDir(t)
	g := openSharing(t, func(c net.Conn) net.Conn { return &editingConn{Conn: c, edit: hideFollowers} })
	g.createTopicOn([]int32{0, 2}, []int32{0, 1})

	var hasTimedOut atomic.Bool
	g.editResults(func(results []kmsg.ProduceResponseTopicPartition) {
		for _, r := range results {
			if r.Partition == 0 && r.ErrorCode == kerr.RequestTimedOut.Code {
				hasTimedOut.Store(true)
			}
		}
	})

	outcomes, release := g.hold(g.sequenced(0, 1), g.sequenced(1, 1))
	resume := pauseBroker(g)
	release()

	g.wantNew(1, outcomes[1])
	if !hasTimedOut.Load() {
		t.Error("the healthy partition's result came only when the other was replicated, want it before")
	}
	resume()

	g.wantNew(1, outcomes[0])
	g.wantShared([]int32{0, 1})
	g.wantStored(0, "0", "1")
}

// A silentConn drops its requests once its broker is the silent one.
type silentConn struct {
	net.Conn
	silentAddress *atomic.Value
}

func (c silentConn) Write(request []byte) (int, error) {
	if c.silentAddress.Load() == any(c.RemoteAddr().String()) {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

// A new client begins with a random seed, and would wait ten seconds for the silent one.
func TestNewClientDoesNotWaitForAStalledSeed(t *testing.T) {
	clusterDir(t)
	var silentAddress atomic.Value
	g := openSharing(t, func(c net.Conn) net.Conn { return silentConn{c, &silentAddress} })
	g.createTopicOn([]int32{0, 1})
	silentAddress.Store(brokers(t)[2])
	defer silentAddress.Store("")

	for n := range 15 {
		g.ReplaceProduceClients()
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
		_, err := g.keyed(0, fmt.Sprint(n), "a")(ctx)
		cancel()
		if err != nil {
			t.Fatalf("an append through a new client got %v, want success", err)
		}
	}
}

// twoOfThreeBrokers has each choice of a leader and a follower twice. Only the first four partitions do not need
// failingBroker.
var twoOfThreeBrokers = [][]int32{
	{0, 1}, {0, 1}, {1, 0}, {1, 0}, {0, 2}, {0, 2}, {1, 2}, {1, 2}, {2, 0}, {2, 0}, {2, 1}, {2, 1},
}

func TestFailedBrokerHoldsUpOnlyTheSharedRequestsThatNeedIt(t *testing.T) {
	clusterDir(t)
	g := openSharing(t, nil)
	g.createTopicOn(twoOfThreeBrokers...)

	var calls []appendCall
	for partition := range twoOfThreeBrokers {
		calls = append(calls, g.sequenced(partition, 1))
	}
	outcomes, release := g.hold(calls...)
	resume := pauseBroker(g)
	release()

	g.wantNew(1, outcomes[:4]...)
	for _, partitions := range g.takeShared() {
		if len(partitions) != 2 || partitions[0]/2 != partitions[1]/2 {
			t.Errorf("the partitions %v have shared a request, want only pairs with the same replicas", partitions)
		}
	}
	resume()

	for _, outcome := range outcomes[4:] {
		if got := <-outcome; got.err != nil || got.ack.BaseOffset != 1 {
			t.Errorf("an append that needed the broker got %+v, %v; want offset 1", got.ack, got.err)
		}
	}
}

func TestSharedRequestsStoreEachRecordOnceAndInOrderThroughFaults(t *testing.T) {
	clusterDir(t)
	moveLeaders := func(g *sharingGateway) (moveBack func()) {
		g.moveLeader(0, 1, 0)
		g.moveLeader(4, 2, 0)
		return func() { g.moveLeader(0, 0, 1) }
	}

	for name, fault := range map[string]clusterFault{"kill": killBroker, "pause": pauseBroker, "move": moveLeaders} {
		t.Run(name, func(t *testing.T) {
			g := openSharing(t, nil)
			g.createTopicOn(twoOfThreeBrokers...)
			g.DelaySharedRequests(10 * time.Millisecond)
			senders := startSenders(g)

			senders.awaitProgress()
			repair := fault(g)
			senders.awaitProgress()
			repair()
			senders.awaitProgress()
			senders.stop()

			if len(g.takeShared()) == 0 {
				t.Error("no request was shared, want many")
			}
			for partition := range senders.next {
				var want []string
				for n := range senders.next[partition].Load() {
					want = append(want, fmt.Sprint(n))
				}
				g.wantStored(partition, want...)
			}
		})
	}
}

// countingSenders append the numbers from 1 on to each partition of twoOfThreeBrokers, one at a time. The even
// partitions get sequence numbers, and the odd ones idempotency keys.
type countingSenders struct {
	gateway *sharingGateway
	next    []atomic.Int64 // by partition
	stop    func()
}

func startSenders(g *sharingGateway) *countingSenders {
	var running sync.WaitGroup
	var isStopping atomic.Bool
	s := &countingSenders{gateway: g, next: make([]atomic.Int64, len(twoOfThreeBrokers))}
	s.stop = func() {
		isStopping.Store(true)
		running.Wait()
	}
	g.t.Cleanup(s.stop)

	for partition := range s.next {
		s.next[partition].Store(1)
		running.Go(func() {
			for !isStopping.Load() && s.sendNext(partition) {
				s.next[partition].Add(1)
			}
		})
	}
	return s
}

// sendNext retries as a client does, and reports whether the partition's next number was acknowledged.
func (s *countingSenders) sendNext(partition int) bool {
	g, n := s.gateway, s.next[partition].Load()
	call := g.sequenced(partition, n)
	if partition%2 == 1 {
		call = g.keyed(partition, fmt.Sprint(n), fmt.Sprint(n))
	}

	ack, err := call(g.t.Context())
	for store.CodeOf(err) == store.CodeNotReady || store.CodeOf(err) == store.CodeCommitTimeout {
		time.Sleep(50 * time.Millisecond)
		ack, err = call(g.t.Context())
	}

	if err != nil || ack.BaseOffset != n {
		g.t.Errorf("number %d in partition %d got %+v, %v; want that offset", n, partition, ack, err)
		return false
	}
	return true
}

func (s *countingSenders) awaitProgress() {
	for partition := range s.next {
		goal := s.next[partition].Load() + 3
		awaitCondition(s.gateway.t, fmt.Sprint("there are more records in partition ", partition), func() bool {
			return s.next[partition].Load() >= goal || s.gateway.t.Failed()
		})
	}
}
