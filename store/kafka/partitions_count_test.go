package kafka_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// manyPartitions is far more than the requests that wantFewRequests allows.
const manyPartitions = 100

// wantFewRequests expects that call causes a few requests about the topic for each broker.
func (g *topicGateway) wantFewRequests(what string, call func()) {
	g.t.Helper()
	limit := 10 + 10*len(brokers(g.t))

	g.takeRequestNames()
	call()
	if got := g.takeRequestNames(); len(got) > limit {
		g.t.Errorf("%s took the %d requests %v, want at most %d", what, len(got), got, limit)
	}
}

func TestPartitionsAreListedWithFewRequests(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createDescribedTopic(t, s, manyPartitions)
	appendToAll(t, s, topic, "key", "x")
	producer, err := s.InitProducer(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	withProducer := store.Partition{Topic: topic.Name, Number: 41}
	if _, err := appendSequenced(t.Context(), s, withProducer, producer.ID, 0, "y"); err != nil {
		t.Fatal(err)
	}

	g := newTopicGateway(t, topic, 0)
	var listed []openapi.Partition
	for query := "limit=40"; query != ""; {
		var page openapi.PartitionList
		g.wantFewRequests("a page", func() { g.decode("/partitions?"+query, &page) })

		listed, query = append(listed, page.Items...), ""
		if page.NextPageToken != nil {
			query = "limit=40&pageToken=" + *page.NextPageToken
		}
	}

	if len(listed) != manyPartitions || listed[41].Producers != 1 || listed[41].Bytes == 0 {
		t.Fatalf("got %+v, want %d partitions, of which number 41 has a size and a producer", listed, manyPartitions)
	}
	for _, n := range []int{0, 39, 40, 41, manyPartitions - 1} {
		var alone openapi.Partition
		if g.decode(fmt.Sprint("/partitions/", n), &alone); !reflect.DeepEqual(listed[n], alone) {
			t.Errorf("the list has %+v, want %+v", listed[n], alone)
		}
	}
}

func TestLaggingConsumerIsDescribedWithFewRequests(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createDescribedTopic(t, s, manyPartitions)
	commitToAll(t, s, topic, "x")
	writer := newTopicGateway(t, topic, 0)
	writer.send(http.MethodPut, "/partitions/0", `{"nextOffset":0}`)

	var c openapi.Consumer
	g := newTopicGateway(t, topic, 0)
	g.wantFewRequests("a lag of records", func() { g.decode("/consumers/"+topic.Name, &c) })
	if c.OldestWaitingAt == nil {
		t.Errorf("got %+v, want the time of the oldest record", c.ConsumerSummary)
	}

	// What is left after each record is its transaction's marker.
	var u store.Unit
	for n := range topic.Partitions {
		p := store.Partition{Topic: topic.Name, Number: n}
		u.Positions = append(u.Positions, store.PositionCommit{Partition: p, Consumer: topic.Name, NextOffset: 1})
	}
	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Fatal(err)
	}

	c, g = openapi.Consumer{}, newTopicGateway(t, topic, 0)
	g.wantFewRequests("a lag of markers", func() { g.decode("/consumers/"+topic.Name, &c) })
	if c.OldestWaitingAt != nil {
		t.Errorf("got %+v, want no oldest record", c.ConsumerSummary)
	}
}

func TestBoundsLookupTakesFewRequests(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createDescribedTopic(t, s, manyPartitions)
	appendToAll(t, s, topic, "key", "x")

	g := newTopicGateway(t, topic, 0)
	g.wantFewRequests("the lookups", func() {
		lookup := store.NewBoundsLookup(g.engine, topic.Name)
		for n := range topic.Partitions {
			if b, err := lookup.Of(t.Context(), n); err != nil || b.HighWatermark != 1 {
				t.Errorf("partition %d has %+v, %v; want it to end at 1", n, b, err)
			}
		}
	})
}

func (g *topicGateway) decode(path string, into any) {
	g.t.Helper()
	if err := json.Unmarshal(g.get(path, http.StatusOK), into); err != nil {
		g.t.Fatal(err)
	}
}
