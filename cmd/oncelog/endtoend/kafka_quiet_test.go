package endtoend

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// shortenProducerExpiry changes the setting of the running cluster until the test ends. The test must not be parallel.
// It must have created a topic before, whose deletion waits until all brokers have restored the setting.
func (k *cluster) shortenProducerExpiry(expiry time.Duration) {
	k.t.Helper()
	change := kadm.AlterConfig{Name: "producer.id.expiration.ms", Value: new(fmt.Sprint(expiry.Milliseconds()))}
	apply := func() {
		results, err := kadm.NewClient(k.client).AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{change})
		must(k.t, err)
		must(k.t, results[0].Err)
	}

	apply()
	change.Op = kadm.DeleteConfig
	k.t.Cleanup(apply)
}

// awaitProducersExpired waits until the leaders have forgotten all producers of a topic.
func (k *cluster) awaitProducersExpired(topic string) {
	k.t.Helper()
	partitions := kadm.TopicsSet{}
	for _, p := range k.partitions(topic) {
		partitions.Add(topic, p.Partition)
	}

	waitUntil(k.t, time.Minute, "the producers have expired", func() bool {
		described, err := kadm.NewClient(k.client).DescribeProducers(k.t.Context(), partitions)
		return err == nil && len(described.SortedProducers()) == 0
	})
}

// A pausingStorm has Go producers that send bursts of small batches, which overtake each other.
type pausingStorm struct {
	t          *testing.T
	topic      string
	partitions int
	producers  []*producer.Producer
	resets     atomic.Int64

	mu       sync.Mutex
	outcomes map[string]error // by the record's value
	// mayRepeat has the value of each record that has reached a gateway, and says whether the manual lets Kafka store it
	// again; see [stallWatcher].
	mayRepeat map[string]bool
}

const stormExpiry = 4 * time.Second

var (
	stormValue    = regexp.MustCompile(`\d/\d\d-\d\d`)
	combinedBatch = regexp.MustCompile(`"batchBase64":"([^"]*)"`)
)

// A stallWatcher finds the requests whose records may be stored twice. A gateway sends a batch only while half of the
// expiry is left, so those are the requests that take at least that long to reach the log.
type stallWatcher struct {
	http.RoundTripper
	storm *pausingStorm
	// isExpiryHidden means that the gateways may not read the expiry, and so cannot tell that a first batch is late.
	isExpiryHidden bool
}

func (w stallWatcher) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		return w.RoundTripper.RoundTrip(r)
	}

	var sent, received bytes.Buffer
	began := time.Now()
	if _, err := sent.ReadFrom(r.Body); err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(sent.Bytes()))

	response, err := w.RoundTripper.RoundTrip(r)
	if err == nil {
		_, err = received.ReadFrom(response.Body)
		response.Body.Close()
		response.Body = io.NopCloser(&received)
	}

	delay := time.Since(began)
	if age, _ := strconv.Atoi(r.Header.Get("Oncelog-Retry-Age")); w.isExpiryHidden {
		delay += time.Duration(age) * time.Millisecond
	}
	mayStillLand := err != nil || bytes.Contains(received.Bytes(), []byte("commit-timeout"))
	w.storm.noteRequest(sent.String(), mayStillLand || delay >= stormExpiry/2)
	return response, err
}

func (s *pausingStorm) noteRequest(body string, hasStalled bool) {
	batches := []string{body}
	for _, match := range combinedBatch.FindAllStringSubmatch(body, -1) {
		decoded, _ := base64.StdEncoding.DecodeString(match[1]) // readInOrder notices a missing value
		batches = append(batches, string(decoded))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, value := range stormValue.FindAllString(strings.Join(batches, " "), -1) {
		s.mayRepeat[value] = s.mayRepeat[value] || hasStalled
	}
}

// runPausingStorm sends each request to a random gateway, and loses some responses. Every second pause lasts until the
// brokers have forgotten the producers, and the others end about when they do.
func runPausingStorm(
	t *testing.T, k *cluster, topic string, partitions int, isExpiryHidden bool, gateways ...*serverProcess,
) {
	t.Helper()
	const producers, bursts = 8, 6
	k.createTopics(k.startGateway(), partitions, topic)
	k.shortenProducerExpiry(stormExpiry)

	lostResponses := 0.02
	if partitions == widePartitions {
		lostResponses = 0.01 // a forgotten producer's batch is refused twice: together with others, and then alone
	}

	s := &pausingStorm{t: t, topic: topic, partitions: partitions, outcomes: map[string]error{}, mayRepeat: map[string]bool{}}
	watch := func(next http.RoundTripper) http.RoundTripper { return stallWatcher{next, s, isExpiryHidden} }
	front := startBalancer(t, balancerOptions{gateways: gateways, lostResponses: lostResponses, wrap: watch})
	for range producers {
		p, err := producer.New(front.url, producer.WithBatchBytes(100), producer.WithHook(s.countReset))
		must(t, err)
		t.Cleanup(func() { _ = p.Close(context.Background()) })
		s.producers = append(s.producers, p)
	}

	s.sendBurst(0)
	for burst := 1; burst < bursts; burst++ {
		if burst%2 == 1 {
			k.awaitProducersExpired(topic)
		} else {
			time.Sleep(stormExpiry)
		}
		s.sendBurst(burst)
	}

	s.checkOutcomes(s.readInOrder(gateways[0]))
	if partitions == widePartitions && front.combinedFailed.Load() == 0 {
		t.Error("no combined request was refused, want some from the forgotten producers")
	}
}

func (s *pausingStorm) countReset(event any) {
	if _, isReset := event.(producer.Reset); isReset {
		s.resets.Add(1)
	}
}

func (s *pausingStorm) sendBurst(burst int) {
	runConcurrently(len(s.producers), func(sender int) {
		for n := range 90 {
			value := fmt.Sprintf("%d/%02d-%02d", sender, burst, n)
			r := producer.Record{Topic: s.topic, Partition: new(n % s.partitions), Value: []byte(value)}
			s.producers[sender].SendFunc(s.t.Context(), r, func(_ producer.Ack, err error) {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.outcomes[value] = err
			})
		}
		_ = s.producers[sender].Flush(s.t.Context()) // the callbacks have the failures
	})
}

// readInOrder returns the stored values, and checks that each sender's ascend within a partition. Only the records of a
// stalled request may come again.
func (s *pausingStorm) readInOrder(g *serverProcess) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	stored := map[string]bool{}
	for partition := range s.partitions {
		latest := map[string]string{}
		for r, err := range g.client.Read(s.t.Context(), s.topic, partition, producer.Read{}) {
			must(s.t, err)
			value := string(r.Value)
			sender, _, _ := strings.Cut(value, "/")
			mayRepeat, wasSeen := s.mayRepeat[value]

			switch {
			case !wasSeen:
				s.t.Fatalf("record %s is stored, but the test has not found it in any request", value)
			case stored[value] && mayRepeat:
				s.t.Logf("record %s is stored again, after a request with it has stalled", value)
				continue
			case value <= latest[sender]:
				s.t.Errorf("record %s follows %s, want each once and in order", value, latest[sender])
			}
			latest[sender], stored[value] = value, true
		}
	}
	return stored
}

func (s *pausingStorm) checkOutcomes(stored map[string]bool) {
	lost, unknown := 0, 0
	for value, err := range s.outcomes {
		switch {
		case err == nil && !stored[value]:
			lost++
		case err == nil:
		case producer.OutcomeOf(err) == openapi.Unknown: // a response was lost when the producer had expired
			unknown++
		default:
			s.t.Errorf("record %s got %v, want success", value, err)
		}
	}

	summary := fmt.Sprintf("of %d records, %d are acknowledged but lost, and %d have an unknown outcome, after %d resets",
		len(s.outcomes), lost, unknown, s.resets.Load())
	if lost > 0 || unknown > len(s.outcomes)/10 || s.resets.Load() == 0 {
		s.t.Fatalf("%s; want none lost, few unknown, and some resets", summary)
	}
	s.t.Log(summary)
}

func TestKafkaStormWithPauses(t *testing.T) {
	k := testCluster(t)
	runPausingStorm(t, k, "pauses", 3, false, k.startGateway(), k.startGateway())
}

func TestKafkaStormWithPausesAndManyPartitions(t *testing.T) {
	k := testCluster(t)
	runPausingStorm(t, k, "wide-pauses", widePartitions, false, k.startGateway(), k.startGateway())
}

// These gateways may not read the brokers' expiry.
func TestSecureKafkaStormWithPauses(t *testing.T) {
	k := testSecureCluster(t)
	flags := k.addUser(kadm.ScramSha512)
	k.grant(k.name, literalACLs().Topics(k.name), kadm.OpRead, kadm.OpWrite)
	runPausingStorm(t, k.cluster, k.name, 3, true, newServerProcess(t, flags...), newServerProcess(t, flags...))
}

func TestKafkaProduceOnAQuietPipe(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "quiet", "recreated")
	k.shortenProducerExpiry(3 * time.Second)

	quiet, recreated := g.startCommand("produce", "quiet"), g.startCommand("produce", "recreated")
	for topic, c := range map[string]*commandProcess{"quiet": quiet, "recreated": recreated} {
		fmt.Fprintln(c.in, "before")
		waitUntil(t, time.Minute, "the first line is stored", func() bool { return countAppended(t, g, topic) == 1 })
	}

	k.awaitProducersExpired("quiet")
	fmt.Fprintln(quiet.in, "after")
	quiet.wait(exitOK)
	if got := g.oncelog("consume", "quiet"); got != "before\nafter\n" {
		t.Errorf("the topic has %q, want both lines", got)
	}

	must(t, g.client.DeleteTopic(t.Context(), "recreated"))
	g.createTopic("recreated", 1, openapi.TopicConfig{})
	g.appendTexts("recreated", "from", "others")
	fmt.Fprintln(recreated.in, "after")
	if output := recreated.wait(exitFailure); !strings.Contains(output, "the server has lost records") {
		t.Errorf("for the recreated topic, produce printed %q, want it to report lost records", output)
	}
}
