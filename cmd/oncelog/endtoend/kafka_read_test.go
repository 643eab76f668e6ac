package endtoend

import (
	"fmt"
	"iter"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// A pageCounter is a transport that counts responses by their media type. It serves one request at a time.
type pageCounter map[string]int

func (c pageCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		c[response.Header.Get("Content-Type")]++
	}
	return response, err
}

// TestKafkaBacklogInBatches checks that Read and Scan get the same records from a gateway's batches as from its JSON.
func TestKafkaBacklogInBatches(t *testing.T) {
	t.Parallel()
	const topic = "backlog-in-batches"
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 2, topic)
	total := k.writeMixedBacklog(g, topic)

	pages := pageCounter{}
	c, err := producer.NewClient(g.url, producer.WithTransport(pages))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)

	collect := func(records iter.Seq2[producer.Stored, error]) (all []producer.Stored) {
		clear(pages)
		for r, err := range records {
			if err != nil {
				t.Fatal(err)
			}
			if all = append(all, r); len(all) == total {
				break
			}
		}
		return all
	}

	// This read waits, because Kafka makes a transaction readable shortly after it has confirmed the commit.
	want := collect(c.Read(t.Context(), topic, 0, producer.Read{Limit: 10_000, Wait: time.Second}))
	expect := func(name string, got []producer.Stored) {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s got %d records, want the same %d as in JSON", name, len(got), total)
		}
		if pages[batch.ContentType] < 2 {
			t.Errorf("%s got the pages %v, want at least 2 of the type %s", name, pages, batch.ContentType)
		}
	}

	expect("Read", collect(c.Read(t.Context(), topic, 0, producer.Read{})))
	for i := range want {
		want[i].JSON = nil
	}
	expect("Scan", collect(c.Scan(t.Context(), topic, 0, producer.Read{})))
}

// writeMixedBacklog fills partition 0 with the records of a Kafka client, and with transactions, whose markers leave gaps
// in the offsets. It returns the number of records.
func (k *cluster) writeMixedBacklog(g *serverProcess, topic string) (total int) {
	k.t.Helper()
	native, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(k.addresses, ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		k.t.Fatal(err)
	}
	defer native.Close()

	contents := [][]byte{nil, {}, {0xff}, []byte("text é"), []byte(`{"order": 17} `), []byte("\ufeff[1]"), []byte("null")}
	contentTypes := []string{"", "application/json", "text/csv", "image/png"}
	for round := range 12 {
		records := make([]*kgo.Record, 1000)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Key: contents[i%5], Value: contents[i%len(contents)]}
			if contentType := contentTypes[i%len(contentTypes)]; contentType != "" {
				records[i].Headers = []kgo.RecordHeader{
					{Key: "content-type", Value: []byte(contentType)}, {Key: "trace", Value: contents[i%3]},
				}
			}
		}

		if err := native.ProduceSync(k.t.Context(), records...).FirstErr(); err != nil {
			k.t.Fatal(err)
		}
		one := []openapi.AppendRecord{{Value: fmt.Append(nil, round)}}
		request := openapi.TransactionRequest{Appends: []openapi.TransactionAppend{
			{Topic: topic, Partition: 0, Records: one}, {Topic: topic, Partition: 1, Records: one},
		}}
		if _, err := g.client.Transaction(k.t.Context(), fmt.Sprint(topic, round), request); err != nil {
			k.t.Fatal(err)
		}
		total += len(records) + len(one)
	}

	return total
}
