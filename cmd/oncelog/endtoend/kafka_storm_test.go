package endtoend

import (
	"flag"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest"
)

var stormTime = flag.Duration("storm.time", 10*time.Second, "how long TestKafkaStorm goes on")

// TestKafkaStorm appends through two gateways while brokers and gateways are killed. A retry goes to either gateway.
// In the end an ordinary consumer must find each record once, in order, and at the offset that was acknowledged. The
// test fails if a gateway sends Kafka a batch with a sequence above 0 for a producer that the partition does not know.
func TestKafkaStorm(t *testing.T) {
	k := testCluster(t)
	gateways := k.stormGateways()
	k.createTopics(gateways[0], crashPartitions, "t")
	transport := &http.Transport{MaxIdleConnsPerHost: 100}
	defer transport.CloseIdleConnections()

	front := &serverProcess{
		url: gateways[0].url, client: gateways[0].client,
		options: []producer.ClientOption{producer.WithTransport(&randomGatewayTransport{gateways, transport})},
	}

	h := &history{mayForgetOffsets: true, acked: map[string]int64{}}
	sendOvertakingFirstBatches(t, front, h)
	l := startWorkers(t, front, h, 8, 30*time.Second)

	kills := 0
	for start := time.Now(); time.Since(start) < *stormTime; kills++ {
		l.awaitBatches(t, 50)
		broker, gateway := k.killLeader("t"), gateways[kills%2]
		gateway.kill()
		l.awaitBatches(t, 50) // while both are down
		gateway.start()
		k.restartBroker("t", broker)
	}

	l.stopAndCheck(t)
	h.check(t, k.consume(len(h.acked)).found)
	t.Logf("%d leaders and gateways killed", kills)
}

// TestKafkaLeaderless stops the broker with the only replica of a topic while transactions write to it. Kafka 4.3 and
// 4.4.0 take that topic for a deleted one, and then nobody can read the records (KAFKA-20734). Each transaction must be
// stored once, and be readable.
func TestKafkaLeaderless(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	if _, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, 1, nil, "alone"); err != nil {
		t.Fatal(err)
	}

	k.createTopics(g, 1, "t")
	const clients, each = 8, 10
	stored := make(chan struct{}, clients*each)
	var all errgroup.Group
	for c := range clients {
		all.Go(func() error {
			for i := range each {
				key := fmt.Sprint(c, "-", i)
				records := []openapi.AppendRecord{{ValueText: &key}}
				if err := producer.Retry(t.Context(), func() error {
					_, err := g.client.Transaction(t.Context(), key, openapi.TransactionRequest{
						Appends: []openapi.TransactionAppend{{Topic: "t", Records: records}, {Topic: "alone", Records: records}},
					})
					return err
				}); err != nil {
					return err
				}
				stored <- struct{}{}
			}
			return nil
		})
	}

	for range clients {
		<-stored
	}
	k.restartBroker("t", k.stopLeader("alone", syscall.SIGTERM))
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}

	for _, topic := range []string{"t", "alone"} {
		seen := map[string]int{}
		for r, err := range g.client.Read(t.Context(), topic, 0, producer.Read{}) {
			if err != nil {
				t.Fatal(err)
			}
			if seen[string(r.Value)]++; seen[string(r.Value)] > 1 {
				t.Errorf("%s has record %s twice", topic, r.Value)
			}
		}
		if len(seen) != clients*each {
			t.Errorf("read %d distinct records from %s, want %d", len(seen), topic, clients*each)
		}
	}

	if err := g.client.DeleteTopic(t.Context(), "alone"); err != nil {
		t.Error(err)
	}
}

// TestKafkaRenewals renews a lease through one gateway while another gateway stores the worker's results.
func TestKafkaRenewals(t *testing.T) {
	k := testCluster(t)
	a, b := k.startGateway(), k.startGateway()
	k.createTopics(a, 1, "in")
	k.createTopics(a, 100, "out")

	one := []openapi.AppendRecord{{ValueText: new("x")}}
	_, err := a.client.Append(t.Context(), "in", 0, openapi.AppendRequest{Records: one})
	must(t, err)
	claims, err := a.client.Claim(t.Context(), "in", "c", openapi.ClaimRequest{Member: "m"})
	must(t, err)
	renewal := openapi.CommitRequest{Generation: &claims[0].Generation}

	results := openapi.TransactionRequest{Commits: []openapi.TransactionCommit{
		{Topic: "in", Consumer: "c", NextOffset: claims[0].NextOffset, Generation: claims[0].Generation},
	}}
	for n := range int64(100) {
		results.Appends = append(results.Appends, openapi.TransactionAppend{Topic: "out", Partition: n, Records: one})
	}

	var renewing errgroup.Group
	renewing.Go(func() error {
		for {
			_, err := b.client.CommitPosition(t.Context(), "in", "c", 0, renewal)
			if err != nil {
				return err
			}
			time.Sleep(50 * time.Millisecond)
		}
	})

	_, err = a.client.Transaction(t.Context(), "results", results)
	must(t, err)
	wantErrorCode(t, renewing.Wait(), producer.CodeOffsetBehind)
}

// TestKafkaForgottenProducer restarts a broker with an empty partition, which makes it forget the producers. Then a batch
// must not overtake the one before it, which would count as a duplicate and never be stored.
func TestKafkaForgottenProducer(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	if _, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, 1, nil, "alone"); err != nil {
		t.Fatal(err)
	}

	p, err := g.client.AllocateProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	send := func(seq int64) error {
		_, err := g.client.AppendBatch(t.Context(), "alone", 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: p.PID, BaseSeq: seq}},
			storetest.Texts("x").Bytes)

		return err
	}

	if err := send(0); err != nil {
		t.Fatal(err)
	}
	if _, err := g.client.Trim(t.Context(), "alone", 0, 1); err != nil {
		t.Fatal(err)
	}

	k.restartBroker("alone", k.stopLeader("alone", syscall.SIGTERM))

	stored := 0
	for _, seq := range []int64{2, 1} {
		if err := send(seq); err == nil {
			stored++
		}
	}

	for _, err := range g.client.Read(t.Context(), "alone", 0, producer.Read{}) {
		if err != nil {
			t.Fatal(err)
		}
		stored--
	}
	if stored != 0 {
		t.Errorf("acknowledged records minus stored records = %d, want 0", stored)
	}
	if err := g.client.DeleteTopic(t.Context(), "alone"); err != nil {
		t.Error(err)
	}
}

// sendOvertakingFirstBatches lets the first batches of many new producers overtake each other.
func sendOvertakingFirstBatches(t *testing.T, g *serverProcess, h *history) {
	t.Helper()
	const producers, batches, parallel = 100, 4, 8
	var all errgroup.Group
	all.SetLimit(parallel)

	for i := range producers {
		w, err := newCrashWorker(t, g, h, i, 30*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		all.Go(func() error {
			var window errgroup.Group
			for seq := range int64(batches) {
				window.Go(func() error { return w.send(i%crashPartitions, seq, []string{w.payload(i%crashPartitions, seq)}) })
			}
			return window.Wait()
		})
	}

	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
}
