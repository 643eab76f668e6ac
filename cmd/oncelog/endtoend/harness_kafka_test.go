package endtoend

import (
	"context"
	"errors"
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

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
)

// widePartitions is enough partitions for the clients to combine their batches.
const widePartitions = 64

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

// startGateway starts a gateway to the cluster.
func (k *cluster) startGateway() *serverProcess {
	k.t.Helper()
	return newServerProcess(k.t, "--kafka", k.addresses)
}

// createTopics creates topics and deletes them when the test ends. It does so concurrently, because each request waits
// until every broker knows of the change.
func (k *cluster) createTopics(g *serverProcess, partitions int, names ...string) {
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

// partitions returns the leader and the replicas of each partition of a topic.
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

// killLeader kills the leader of a random partition of the topic, and returns the broker's id.
func (k *cluster) killLeader(topic string) string {
	k.t.Helper()
	return k.stopLeader(topic, syscall.SIGKILL)
}

// stopLeader sends a signal to the leader of a random partition of the topic, waits for it to exit, and returns the
// broker's id.
func (k *cluster) stopLeader(topic string, signal syscall.Signal) string {
	k.t.Helper()
	all := k.partitions(topic)
	broker := strconv.Itoa(int(all[rand.IntN(len(all))].Leader))
	k.stopBroker(broker, signal)
	return broker
}

// stopBroker sends a signal to a broker, and waits for it to exit.
func (k *cluster) stopBroker(broker string, signal syscall.Signal) {
	k.t.Helper()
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

	for deadline := time.Now().Add(longTimeout); process.Signal(syscall.Signal(0)) == nil && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
}

// restartBroker starts a broker again, and waits until all replicas of the topic are in sync.
func (k *cluster) restartBroker(topic, broker string) {
	k.t.Helper()
	if out, err := exec.Command("bash", "../../../.ci/kafka", "broker", k.dir, broker).CombinedOutput(); err != nil {
		k.t.Fatalf("%v\n%s", err, out)
	}

	must(k.t, poll(longTimeout, func() error {
		behind := 0
		for _, p := range k.partitions(topic) {
			behind += len(p.Replicas) - len(p.ISR)
		}
		return errorUnless(behind == 0, "got %d replicas that are out of sync, want none", behind)
	}))
}

// consume reads at least the given number of records from topic t with an ordinary Kafka client.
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
		got.EachRecord(func(r *kgo.Record) { whole.checkNext(k.t, int(r.Partition), r.Offset, string(r.Value)) })
	}

	return whole
}

// randomGatewayTransport sends each request to a random gateway, and drops 2% of the responses.
type randomGatewayTransport struct {
	gateways []*serverProcess
	http.RoundTripper
}

func (e *randomGatewayTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	const lost = 0.02
	r = r.Clone(r.Context())
	r.URL.Host = e.gateways[rand.IntN(len(e.gateways))].listen
	resp, err := e.RoundTripper.RoundTrip(r)
	if err == nil && rand.Float64() < lost {
		resp.Body.Close()
		return nil, errors.New("the response was dropped")
	}
	return resp, err
}
