package endtoend

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest"
)

// casesThatDifferInKafka maps each case whose correct result differs in Kafka to the reason.
func casesThatDifferInKafka() map[string]string {
	different := map[string]string{
		"epoch-jump-far": "epochs end at 32767",
		"epoch-max":      "epochs end at 32767",
	}
	for _, name := range []string{
		"seq-step-is-record-count-not-batch-count", "seq-overlap-suffix", "seq-one-batch-split-is-not-a-duplicate",
		"trim-into-batch-then-restarts", "overlap-inside-a-batch", "overlap-two-batches-merged", "overlap-after-crash",
		"overlap-beats-payload", "big-and-small-batches",
	} {
		different[name] = "Kafka does not tell where stored batches ended, so a part of one counts as a duplicate"
	}
	for _, name := range []string{
		"roll-trim-crash-keeps-window", "forgotten-over-crash", "forgotten-over-roll-trim-crash",
		"forgotten-range-need-not-be-a-batch", "forgotten-payload-is-not-compared-once-trimmed",
	} {
		different[name] = "a gateway refuses an old batch whose records are deleted, because it cannot compare them"
	}
	return different
}

// TestKafkaCases plays the cases of the append rule against a gateway.
func TestKafkaCases(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	var cases []storetest.Case
	var names []string
	for _, file := range storetest.CaseFiles() {
		for _, c := range storetest.LoadCases(t, file) {
			cases, names = append(cases, c), append(names, c.Name)
		}
	}

	k.createTopics(g, 1, names...)
	different := casesThatDifferInKafka()
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			if why, ok := different[c.Name]; ok {
				t.Skip(why)
			}
			for _, s := range c.Steps { // Kafka does not tell which batches it remembers
				delete(s.Expect, "firstSeq")
				delete(s.Expect, "recent")
			}
			storetest.PlayCase(t, c, &kafkaCase{caseTarget{tb: t, g: g, topic: c.Name}})
		})
	}
}

// kafkaCase runs a case against a topic in a cluster.
type kafkaCase struct{ caseTarget }

// Roll and Snapshot only report success: brokers do both on their own, and a client cannot request them.
func (c *kafkaCase) Roll() storetest.CaseResult { return storetest.CaseResult{Status: http.StatusOK} }

func (c *kafkaCase) Snapshot() storetest.CaseResult {
	return storetest.CaseResult{Status: http.StatusCreated}
}

func (c *kafkaCase) Expire(int64) storetest.CaseResult {
	c.tb.Skip("nobody can make Kafka forget a producer")
	return storetest.CaseResult{}
}

// Kafka's console consumer reads what was written over HTTP, and the gateway reads what the console producer wrote.
func TestKafkaConsole(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "console")

	text, blob := "text", "AP8="
	if _, err := g.client.Append(t.Context(), "console", 0, openapi.AppendRequest{Records: []openapi.AppendRecord{
		{Value: []byte(`{"order":17}`), Key: &text, Headers: []openapi.Header{{Name: "trace", Value: "é"}}},
		{ValueText: &text},
		{ValueBase64: &blob},
		{Value: []byte("42")},
	}}); err != nil {
		t.Fatal(err)
	}

	out := k.tool("", "consumer.ConsoleConsumer", "--bootstrap-server", k.addresses, "--topic", "console",
		"--from-beginning", "--max-messages", "4",
		"--formatter-property", "print.key=true", "--formatter-property", "print.headers=true")
	want := "trace:é\ttext\t{\"order\":17}\nNO_HEADERS\tnull\ttext\nNO_HEADERS\tnull\t\x00\xff\ncontent-type:application/json\tnull\t42\n"
	if out != want {
		t.Errorf("Kafka's consumer prints\n%q, want\n%q", out, want)
	}

	k.tool("a:{\"order\":18}\nb:{no JSON\n", "ConsoleProducer", "--bootstrap-server", k.addresses, "--topic", "console",
		"--reader-property", "parse.key=true", "--reader-property", "key.separator=:")

	var got []string
	for r, err := range g.client.Read(t.Context(), "console", 0, producer.Read{}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%d %s %s %d", r.Offset, r.Key, r.Value, r.ValueFormat))
	}

	json, plain, raw := producer.FormatJSON, producer.FormatText, producer.FormatBytes
	for i, want := range []string{
		fmt.Sprintf("0 text {\"order\":17} %d", json), fmt.Sprintf("1  text %d", plain), fmt.Sprintf("2  \x00\xff %d", raw),
		fmt.Sprintf("3  42 %d", json), fmt.Sprintf("4 a {\"order\":18} %d", json), fmt.Sprintf("5 b {no JSON %d", plain),
	} {
		if i >= len(got) || got[i] != want {
			t.Fatalf("got the records %q, want %q at index %d", got, want, i)
		}
	}
}

// TestKafkaLastRecords reads the last records of a partition in which Kafka has put a marker after each of them.
func TestKafkaLastRecords(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 2, "last")

	for i := range 5 {
		records := []openapi.AppendRecord{{Value: fmt.Append(nil, i)}}
		request := openapi.TransactionRequest{Appends: []openapi.TransactionAppend{
			{Topic: "last", Partition: 0, Records: records}, {Topic: "last", Partition: 1, Records: records},
		}}
		if _, err := g.client.Transaction(t.Context(), fmt.Sprint("last-", i), request); err != nil {
			t.Fatal(err)
		}
	}

	for offset, want := range map[string]string{
		"-1": "4", "-2": "34", "-5": "01234", "-9": "01234", "-99": "01234", "latest": "",
	} {
		got, err := g.client.Records(t.Context(), "last", 0, producer.Read{Offset: offset})
		values := ""
		for _, r := range got.Records {
			values += string(r.Value)
		}
		if err != nil || values != want {
			t.Errorf("from offset %s: got the values %q, %v; want %q", offset, values, err, want)
		}
	}
}

// A read can start at a time, even if a Kafka client has written timestamps that are out of order.
func TestKafkaRecordsFromATime(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "times")

	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	for i, hours := range []int{0, -9, -9, -9, -1} {
		r := kgo.Record{Topic: "times", Value: fmt.Append(nil, i), Timestamp: start.Add(time.Duration(hours) * time.Hour)}
		if err := k.client.ProduceSync(t.Context(), &r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	for hours, want := range map[int]int{-10: 5, -8: 5, -1: 5, 0: 5, 1: 0} {
		from := start.Add(time.Duration(hours) * time.Hour).Format(time.RFC3339)
		got, err := g.client.Records(t.Context(), "times", 0, producer.Read{Offset: from})
		if err != nil || len(got.Records) != want {
			t.Errorf("from %+d hours: got %d records, %v; want %d", hours, len(got.Records), err, want)
		}
	}
}

// The version and the metrics name the gateway that responded and the cluster that has the records.
func TestKafkaGatewayNamesItself(t *testing.T) {
	t.Parallel()
	g := testCluster(t).startGateway()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}

	v, err := g.client.Version(t.Context())
	if err != nil || v.Gateway.Gateway != host || v.Cluster == "" {
		t.Fatalf("Version = %+v, %v; want the gateway %s and a cluster", v, err, host)
	}

	metrics, err := g.client.Metrics(t.Context())
	if want := fmt.Sprintf("oncelog_cluster_info{cluster=%q,gateway=%q} 1", v.Cluster, host); err != nil ||
		!strings.Contains(string(metrics), want) {
		t.Errorf("the metrics lack %s, %v", want, err)
	}
}

// TestKafkaUnknownOffset: Kafka does not tell where the last record of a producer is. An offset of -1 would mean the last
// record of the partition.
func TestKafkaUnknownOffset(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "unknown")
	p, err := g.client.AllocateProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	sequence := &producer.Sequence{PID: p.PID}
	if _, err := g.client.AppendBatch(t.Context(), "unknown", 0, producer.BatchOptions{Sequence: sequence}, storetest.Batch("x", 1).Bytes); err != nil {
		t.Fatal(err)
	}

	got, err := g.client.PartitionProducer(t.Context(), "unknown", 0, p.PID)
	if err != nil || got.LastSeq != 0 || got.LastOffset != nil {
		t.Errorf("PartitionProducer = %+v, %v; want the last sequence 0 and no last offset", got, err)
	}
}

// tool runs one of Kafka's own programs and returns what it prints.
func (k *cluster) tool(in, class string, args ...string) string {
	k.t.Helper()
	cmd := exec.CommandContext(k.t.Context(), "bash",
		append([]string{"../../../.ci/kafka", "tool", "org.apache.kafka.tools." + class}, args...)...)
	cmd.Stdin = strings.NewReader(in)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		k.t.Fatalf("%s: %v\n%s", class, err, &stderr)
	}
	return string(out)
}

// TestKafkaCopy moves a topic from a server to a cluster while both are killed, and back.
func TestKafkaCopy(t *testing.T) {
	t.Parallel()
	from, through, back := newServerProcess(t), testCluster(t).startGateway(), newServerProcess(t)

	copyThroughKills(t, from, through)
	back.oncelog("copy", through.url, back.url, "mixed")
	expectCopy(t, from, back, "mixed")
	if err := through.client.DeleteTopic(t.Context(), "mixed"); err != nil {
		t.Error(err)
	}
}

// TestKafkaCopyTrimmed trims a cluster inside a batch that was copied but not committed. Its offsets can have gaps, so the
// command does not guess where that batch has ended.
func TestKafkaCopyTrimmed(t *testing.T) {
	t.Parallel()
	from, to := testCluster(t).startGateway(), newServerProcess(t)
	from.createTopic("trimmed", 1, openapi.TopicConfig{})
	appendForms(t, from, "trimmed", 0)

	c := transfer.Copier{Source: from.client, Target: to.client}
	work, err := c.Plan(t.Context(), "trimmed")
	must(t, err)
	_, err = c.Next(t.Context(), &work[0])
	must(t, err)

	// As if the run had been killed between its append and its commit.
	_, err = from.client.CommitPosition(t.Context(), "trimmed", work[0].Consumer, 0, openapi.CommitRequest{Rewind: true})
	must(t, err)
	_, err = from.client.Trim(t.Context(), "trimmed", 0, 2)
	must(t, err)

	output := to.startCommand("copy", from.url, to.url, "trimmed").wait(exitFailure)
	if !strings.Contains(output, "oncelog consumers seek") {
		t.Errorf("copy printed %q, want advice to run oncelog consumers seek", output)
	}
	if got := countAppended(t, to, "trimmed"); got != 5 {
		t.Errorf("the target has %d records, want 5", got)
	}

	must(t, from.client.DeleteTopic(t.Context(), "trimmed"))
}

// TestKafkaCopyOfOldRecords copies records that need much framing in a cluster: old timestamps, and
// text that looks like JSON.
func TestKafkaCopyOfOldRecords(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), testCluster(t).startGateway()
	from.createTopic("old", 1, openapi.TopicConfig{})

	text, records := "{"+strings.Repeat("x", 39), make([]openapi.AppendRecord, 10_000)
	for i := range records {
		records[i] = openapi.AppendRecord{ValueText: &text, Timestamp: []byte(`"2001-02-03T04:05:06.789Z"`)}
	}
	if _, err := from.client.Append(t.Context(), "old", 0, openapi.AppendRequest{Records: records}); err != nil {
		t.Fatal(err)
	}

	to.oncelog("copy", from.url, to.url, "old")
	expectCopy(t, from, to, "old")
	if err := to.client.DeleteTopic(t.Context(), "old"); err != nil {
		t.Error(err)
	}
}

// TestKafkaWithoutABroker kills the broker that has the only replica of one topic. Other topics can still be read to
// their ends, long-polled, and created with all their replicas.
func TestKafkaWithoutABroker(t *testing.T) {
	k := testCluster(t)
	reader, writer := k.startGateway(), k.startGateway()
	if _, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, 1, nil, "alone"); err != nil {
		t.Fatal(err)
	}

	k.createTopics(reader, 6, "t") // once this returns, every broker also knows the topic "alone"
	var waiting errgroup.Group
	waiting.Go(func() error {
		_, err := reader.client.Records(t.Context(), "alone", 0, producer.Read{Offset: producer.Latest, Wait: 10 * time.Second})
		return err
	})

	next := make([]int64, 6)
	round := func(i int) {
		for p := range next {
			var got openapi.RecordList
			var poll errgroup.Group
			at := producer.Read{Offset: strconv.FormatInt(next[p], 10), Wait: 30 * time.Second}
			poll.Go(func() (err error) {
				got, err = reader.client.Records(t.Context(), "t", p, at)
				return err
			})

			if _, err := writer.client.AppendBatch(t.Context(), "t", p, producer.BatchOptions{IdempotencyKey: fmt.Sprint("key", i)}, storetest.Texts("x").Bytes); err != nil {
				t.Fatal(err)
			}
			if err := poll.Wait(); err != nil || len(got.Records) != 1 {
				t.Fatalf("round %d: got %d records, %v from offset %s of partition %d; want 1",
					i, len(got.Records), err, at.Offset, p)
			}
			next[p] = got.NextOffset
		}
	}

	round(0)
	broker := k.killLeader("alone")
	for i := range 5 {
		round(i + 1)
	}

	k.createTopics(reader, 1, "made")
	if got := k.partitions("made")[0].Replicas; len(got) != 3 {
		t.Errorf("a topic created without broker %s has the replicas %v, want 3", broker, got)
	}

	k.restartBroker("t", broker)
	if err := waiting.Wait(); err != nil {
		t.Errorf("waiting for the topic without a leader: %v", err)
	}
	if err := reader.client.DeleteTopic(t.Context(), "alone"); err != nil {
		t.Error(err)
	}
}
