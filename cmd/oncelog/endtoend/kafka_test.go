package endtoend

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest"
)

var stormTime = flag.Duration("storm.time", 10*time.Second, "how long TestKafkaStorm goes on")

// cluster is a Kafka cluster that .ci/kafka has started.
type cluster struct {
	t         *testing.T
	addresses string
	dir       string
	client    *kgo.Client
}

// testCluster finds the cluster, or skips the test. A test may be parallel if it has its own topic names, stops no broker,
// and sets no source or push, which all gateways would share.
func testCluster(t *testing.T) *cluster {
	t.Helper()
	k := &cluster{t: t, addresses: os.Getenv("ONCELOG_TEST_KAFKA"), dir: os.Getenv("ONCELOG_TEST_KAFKA_DIR")}
	if k.addresses == "" || k.dir == "" {
		t.Skip("this needs a Kafka cluster: run .ci/kafka start DIR 3, and set ONCELOG_TEST_KAFKA to what it prints and ONCELOG_TEST_KAFKA_DIR to DIR")
	}
	var err error
	if k.client, err = kgo.NewClient(kgo.SeedBrokers(strings.Split(k.addresses, ",")...)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.client.Close)
	return k
}

// gateway starts a gateway to the cluster.
func (k *cluster) gateway() *serverProcess {
	k.t.Helper()
	return newServerProcess(k.t, "--kafka", k.addresses)
}

// topics creates topics, which end with the test. All at once, as every broker has to know them.
func (k *cluster) topics(g *serverProcess, partitions int, names ...string) {
	k.t.Helper()
	each := func(do func(name string) error) {
		var all errgroup.Group
		for _, name := range names {
			all.Go(func() error { return do(name) })
		}
		if err := all.Wait(); err != nil {
			k.t.Fatal(err)
		}
	}
	each(func(name string) error {
		_, err := g.client.CreateTopic(context.Background(), openapi.CreateTopicRequest{Name: name, Partitions: &partitions})
		return err
	})
	k.t.Cleanup(func() { each(func(name string) error { return g.client.DeleteTopic(context.Background(), name) }) })
}

// partitions asks the cluster who leads and who follows.
func (k *cluster) partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	k.t.Helper()
	of := kmsg.NewMetadataRequestTopic()
	of.Topic = &topic
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = append(q.Topics, of)
	a, err := q.RequestWith(k.t.Context(), k.client)
	if err != nil {
		k.t.Fatal(err)
	}
	return a.Topics[0].Partitions
}

// killLeader kills the broker that leads a partition, and returns its number.
func (k *cluster) killLeader(topic string) string {
	k.t.Helper()
	return k.stopLeader(topic, syscall.SIGKILL)
}

// stopLeader ends the broker that leads a partition with a signal, and returns its number.
func (k *cluster) stopLeader(topic string, signal syscall.Signal) string {
	k.t.Helper()
	all := k.partitions(topic)
	broker := strconv.Itoa(int(all[rand.IntN(len(all))].Leader))
	text, err := os.ReadFile(filepath.Join(k.dir, broker+".pid"))
	if err != nil {
		k.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	var process *os.Process
	if err == nil {
		process, err = os.FindProcess(pid)
	}
	if err == nil {
		err = process.Signal(signal)
	}
	if err != nil {
		k.t.Fatal(err)
	}
	for deadline := time.Now().Add(patience); process.Signal(syscall.Signal(0)) == nil && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	return broker
}

// restart starts a broker again, and waits until every broker has every record.
func (k *cluster) restart(topic, broker string) {
	k.t.Helper()
	if out, err := exec.Command("bash", "../../../.ci/kafka", "broker", k.dir, broker).CombinedOutput(); err != nil {
		k.t.Fatalf("%v\n%s", err, out)
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		behind := 0
		for _, p := range k.partitions(topic) {
			behind += len(p.Replicas) - len(p.ISR)
		}
		if behind == 0 {
			return
		}
		if time.Now().After(deadline) {
			k.t.Fatalf("%d replicas are still behind", behind)
		}
	}
}

// consume reads topic t as any program does that speaks Kafka, up to so many records.
func (k *cluster) consume(records int) *logReader {
	k.t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(k.addresses, ",")...), kgo.ConsumeTopics("t"))
	if err != nil {
		k.t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(k.t.Context(), startTimeout)
	defer cancel()
	whole := newLogReader()
	for len(whole.found) < records {
		got := c.PollFetches(ctx)
		if err := got.Err(); err != nil {
			k.t.Fatalf("after %d of %d records: %v", len(whole.found), records, err)
		}
		got.EachRecord(func(r *kgo.Record) { whole.take(k.t, int(r.Partition), r.Offset, string(r.Value)) })
	}
	return whole
}

// either sends each request to any of several gateways, and loses some of the answers.
type either struct {
	gateways []*serverProcess
	http.RoundTripper
}

func (e *either) RoundTrip(r *http.Request) (*http.Response, error) {
	const lost = 0.02
	r = r.Clone(r.Context())
	r.URL.Host = e.gateways[rand.IntN(len(e.gateways))].listen
	resp, err := e.RoundTripper.RoundTrip(r)
	if err == nil && rand.Float64() < lost {
		resp.Body.Close()
		return nil, errors.New("the answer is lost")
	}
	return resp, err
}

// TestKafkaStorm appends through two gateways while brokers and gateways are killed. What is sent
// again goes to either of them. In the end an ordinary consumer must find each record once, in
// order, and at the offset that was acknowledged.
func TestKafkaStorm(t *testing.T) {
	k := testCluster(t)
	gateways := k.stormGateways()
	k.topics(gateways[0], crashPartitions, "t")
	transport := &http.Transport{MaxIdleConnsPerHost: 100}
	defer transport.CloseIdleConnections()
	front := &serverProcess{
		url: gateways[0].url, client: gateways[0].client,
		options: []producer.ClientOption{producer.WithTransport(&either{gateways, transport})},
	}
	h := &history{forgetful: true, acked: map[string]int64{}}
	overtake(t, front, h)
	l := startWorkers(t, front, h, 8, 30*time.Second)
	kills := 0
	for start := time.Now(); time.Since(start) < *stormTime; kills++ {
		l.progress(t, 50)
		broker, gateway := k.killLeader("t"), gateways[kills%2]
		gateway.kill()
		l.progress(t, 50) // without them
		gateway.start()
		k.restart("t", broker)
	}
	l.end(t)
	h.check(t, k.consume(len(h.acked)).found)
	t.Logf("%d leaders and gateways killed", kills)
}

// TestKafkaLeaderless stops a broker that alone has a topic while transactions write there. Kafka 4.3 and 4.4.0 take that
// topic for a deleted one, and then nobody can read the records (KAFKA-20734).
func TestKafkaLeaderless(t *testing.T) {
	k := testCluster(t)
	g := k.gateway()
	if _, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, 1, nil, "alone"); err != nil {
		t.Fatal(err)
	}
	k.topics(g, 1, "t")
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
	k.restart("t", k.stopLeader("alone", syscall.SIGTERM))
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
			t.Errorf("%d of %d records can be read from %s", len(seen), clients*each, topic)
		}
	}
	if err := g.client.DeleteTopic(t.Context(), "alone"); err != nil {
		t.Error(err)
	}
}

// TestKafkaRenewals renews a lease by one gateway while the worker's results are being stored by another.
func TestKafkaRenewals(t *testing.T) {
	k := testCluster(t)
	a, b := k.gateway(), k.gateway()
	k.topics(a, 1, "in")
	k.topics(a, 100, "out")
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
	is(t, renewing.Wait(), producer.CodeOffsetBehind)
}

// TestKafkaForgottenProducer restarts a broker with an empty partition, which makes it forget the producers. Then a batch
// must not overtake the one before it, which would count as a duplicate and never be stored.
func TestKafkaForgottenProducer(t *testing.T) {
	k := testCluster(t)
	g := k.gateway()
	if _, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, 1, nil, "alone"); err != nil {
		t.Fatal(err)
	}
	p, err := g.client.AllocateProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	send := func(seq int64) error {
		_, err := g.client.AppendBatch(t.Context(), "alone", 0, &producer.Sequence{PID: p.PID, BaseSeq: seq}, storetest.Texts("x").Bytes)
		return err
	}
	if err := send(0); err != nil {
		t.Fatal(err)
	}
	if _, err := g.client.Trim(t.Context(), "alone", 0, 1); err != nil {
		t.Fatal(err)
	}
	k.restart("alone", k.stopLeader("alone", syscall.SIGTERM))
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
		t.Errorf("%d records were acknowledged and are not stored", stored)
	}
	if err := g.client.DeleteTopic(t.Context(), "alone"); err != nil {
		t.Error(err)
	}
}

// overtake lets the first batches of many new producers overtake each other.
func overtake(t *testing.T, g *serverProcess, h *history) {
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
