package kafka_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

// A growingTopic begins with one partition and one record. Its consumer has the same name.
type growingTopic struct {
	store.Topic
	t *testing.T
	s *kafka.Store
}

func newGrowingTopic(t *testing.T, s *kafka.Store) growingTopic {
	t.Helper()
	g := growingTopic{createDescribedTopic(t, s, 1), t, s}
	g.append(0, "old")
	return g
}

func (g growingTopic) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g growingTopic) partition(n int) store.Partition {
	return store.Partition{Topic: g.Name, Number: n}
}

func (g growingTopic) append(partition int, value string) {
	g.t.Helper()
	_, err := storetest.Append(g.t.Context(), g.s, "", store.Append{Partition: g.partition(partition), Batch: storetest.Texts(value)})
	g.must(err)
}

func (g growingTopic) grow(partitions int) error {
	_, err := g.s.UpdateTopic(g.t.Context(), g.Name, func(t store.Topic) (store.Topic, error) {
		t.Partitions = partitions
		return t, nil
	})
	return err
}

// addPartitionInKafka adds partition 1 with one record, and notes nothing in the settings topic.
func (g growingTopic) addPartitionInKafka() {
	g.t.Helper()
	_, err := g.s.Admin().UpdatePartitions(g.t.Context(), 2, g.Name)
	g.must(err)
	awaitCondition(g.t, "the partition exists", func() bool {
		t, err := g.s.Topic(store.WithFreshMetadata(g.t.Context()), g.Name)
		return err == nil && t.Partitions == 2
	})
	g.append(1, "new")
}

func (g growingTopic) seek(partition int, offset int64) {
	g.t.Helper()
	commit := store.PositionCommit{Partition: g.partition(partition), Consumer: g.Name, NextOffset: offset}
	_, err := g.s.Commit(g.t.Context(), store.Unit{Positions: []store.PositionCommit{commit}})
	g.must(err)
}

// wantLeases claims the consumer's partitions through a gateway, without waiting.
func (g growingTopic) wantLeases(s *kafka.Store, want ...int) {
	g.t.Helper()
	ctx, cancel := context.WithDeadline(g.t.Context(), time.Now())
	defer cancel()
	leases, err := s.Claim(ctx, store.Claim{Topic: g.Name, Consumer: g.Name, Member: "m", MaxPartitions: 9, TTL: time.Minute})
	g.must(err)

	var got []int
	for _, l := range leases {
		got = append(got, l.Partition)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		g.t.Errorf("got leases on the partitions %v, want %v", got, want)
	}
}

func (g growingTopic) wantGrowths(want int) {
	g.t.Helper()
	if got := g.s.CountGrowths(g.Topic); got != want {
		g.t.Errorf("the settings topic has %d growths of the topic, want %d", got, want)
	}
}

func TestAnnouncedGrowthHoldsItsPartitionsBackUntilAnyGatewayFinishesIt(t *testing.T) {
	t.Parallel()
	g, other := newGrowingTopic(t, open(t)), open(t)
	reader := newHTTPGateway(t, g.s)
	read := func() string {
		_, page := reader.do("GET /topics/"+g.Name+"/records", "")
		return page
	}
	g.seek(0, 1)
	g.must(g.s.WriteGrowth(t.Context(), g.Topic))
	g.addPartitionInKafka()

	g.wantLeases(g.s)
	c, err := g.s.Consumer(t.Context(), g.Name, g.Name)
	if want := (store.GrowthWait{Parent: 0, Before: 1}); err != nil || c.Partitions[1].WaitsFor != want {
		t.Fatalf("got %+v and %v, want partition 1 to wait for %+v", c, err, want)
	}
	if page := read(); strings.Contains(page, `"new"`) || !strings.Contains(page, `"endOfTopic":false`) {
		t.Errorf("got the page %s, want one that lacks the added partition, and is not the last", page)
	}

	g.append(0, "late")
	other.SkipDelays()
	g.must(other.MaintainGrowths(t.Context(), g.Topic))

	g.wantLeases(other, 0)
	g.seek(0, 2)
	g.wantLeases(other, 1)
	awaitCondition(t, "a read has the added partition", func() bool { return strings.Contains(read(), `"new"`) })
	reader.want("GET /topics/"+g.Name+"/records", "", http.StatusOK, `"endOfTopic":true`)
}

func TestAnnouncementIsWithdrawnIfNoPartitionsAreAdded(t *testing.T) {
	t.Parallel()
	g := newGrowingTopic(t, open(t))
	g.must(g.s.WriteGrowth(t.Context(), g.Topic))

	g.must(g.s.MaintainGrowths(t.Context(), g.Topic))

	g.wantGrowths(0)
}

// Another program adds the partitions first, so Kafka refuses the gateway's request.
func TestRefusedGrowthLeavesNoAnnouncement(t *testing.T) {
	t.Parallel()
	g := newGrowingTopic(t, open(t))
	g.seek(0, 1)

	_, err := g.s.UpdateTopic(t.Context(), g.Name, func(t store.Topic) (store.Topic, error) {
		g.addPartitionInKafka()
		t.Partitions = 2
		return t, nil
	})

	if err == nil {
		t.Error("the growth has succeeded")
	}
	g.wantLeases(g.s, 1)
}

func TestGatewayThatCannotReadTheSettingsLeasesNoNewPartition(t *testing.T) {
	t.Parallel()
	g, stalled := newGrowingTopic(t, open(t)), open(t)
	g.s.SkipDelays()
	g.wantLeases(stalled, 0)

	resume := stalled.StallSettings()
	defer resume()
	g.must(g.grow(2))
	g.append(1, "new")
	_, err := stalled.Topic(store.WithFreshMetadata(t.Context()), g.Name)
	g.must(err)

	g.wantLeases(stalled, 0)
}

func TestGrowthWaitsForTheRecordsOfAnOpenTransaction(t *testing.T) {
	t.Parallel()
	s, grower := open(t), open(t)
	grower.SkipDelays()
	g := growingTopic{createDescribedTopic(t, s, 2), t, grower}

	u := transaction(g.Name, g.Name, 0, 1)
	u.Caller = beforeCommit(func() error { return g.grow(4) })
	_, err := s.Commit(t.Context(), u)
	g.must(err)

	grown, err := grower.Topic(t.Context(), g.Name)
	g.must(err)
	if grown.Growths == nil || slices.Min((*grown.Growths)[0]) < 2 {
		t.Errorf("got the growths %v, want ends behind the transaction's two records", grown.Growths)
	}
}

func TestEndBeyondAPartitionIsLowered(t *testing.T) {
	t.Parallel()
	g := newGrowingTopic(t, open(t))
	g.seek(0, 1)
	g.must(g.s.WriteGrowth(t.Context(), g.Topic, 50)) // as if Kafka had lost 49 records
	g.addPartitionInKafka()
	g.wantLeases(g.s)

	g.must(g.s.MaintainGrowths(t.Context(), g.Topic))

	g.wantLeases(g.s, 1)
}

func TestGrowthsAreDeletedWithTheirTopic(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.SkipDelays()
	for name, remove := range map[string]func(growingTopic){
		"gateway": func(g growingTopic) { g.must(s.DeleteTopic(t.Context(), g.Name)) },
		"kafka": func(g growingTopic) {
			_, err := s.Admin().DeleteTopic(t.Context(), g.Name)
			g.must(err)
			awaitCondition(t, "the growth is gone", func() bool {
				return s.MaintainGrowths(t.Context(), g.Topic) == nil && s.CountGrowths(g.Topic) == 0
			})
		},
	} {
		topic, err := s.CreateTopic(t.Context(), "growth-deleted-by-"+name, 1, s.Info().Defaults)
		g := growingTopic{topic, t, s}
		g.must(err)
		g.must(g.grow(2))
		g.wantGrowths(1)

		remove(g)

		g.wantGrowths(0)
	}
}

// The other gateway would otherwise route such appends with its cached count for a minute.
func TestOtherGatewayRoutesByTheNewCountOnceAGrowthHasReturned(t *testing.T) {
	t.Parallel()
	g, other := newGrowingTopic(t, open(t)), open(t)
	g.s.UseRealDelays()
	t.Cleanup(g.s.SkipDelays)
	key := []byte("a")
	for batch.KeyPartition(key, 2) != 1 {
		key[0]++
	}
	appendByKey := func(idempotencyKey string) {
		a := store.Append{Partition: g.partition(0), Batch: storetest.Texts(idempotencyKey)}
		_, err := other.Commit(t.Context(), store.Unit{Key: &store.Key{Text: idempotencyKey}, RouteBy: key, Appends: []store.Append{a}})
		g.must(err)
	}
	appendByKey("before")

	g.must(g.grow(2))
	appendByKey("after")

	if got := readValues(t, g.s, g.partition(1)); !slices.Equal(got, []string{"after"}) {
		t.Errorf("the added partition has %q", got)
	}
}
