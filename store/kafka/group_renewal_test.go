package kafka_test

import (
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// An idleJob has a consumer and a producer name, both named after its topic.
type idleJob struct {
	t         *testing.T
	engine    *kafka.Store
	partition store.Partition
	producer  store.NamedProducer
	consumer  store.Consumer
}

// newIdleJob stores a record under the job's name, and commits it as the job's consumer.
func newIdleJob(t *testing.T, s *kafka.Store) *idleJob {
	t.Helper()
	j := &idleJob{t: t, engine: s, partition: store.Partition{Topic: createTopic(t, s, 2), Number: 1}}
	if _, err := appendSequenced(t.Context(), s, j.partition, claimName(t, s, j.partition.Topic).ID, 0, "x"); err != nil {
		t.Fatal(err)
	}
	if err := j.commit(1); err != nil {
		t.Fatal(err)
	}

	j.producer, j.consumer = j.load()
	return j
}

func (j *idleJob) commit(next int64) error {
	position := store.PositionCommit{Partition: j.partition, Consumer: j.partition.Topic, NextOffset: next}
	_, err := j.engine.Commit(j.t.Context(), store.Unit{Positions: []store.PositionCommit{position}})
	return err
}

func (j *idleJob) load() (store.NamedProducer, store.Consumer) {
	j.t.Helper()
	producer, errProducer := j.engine.Name(j.t.Context(), j.partition.Topic)
	consumer, errConsumer := j.engine.Consumer(j.t.Context(), j.partition.Topic, j.partition.Topic)
	if errProducer != nil || errConsumer != nil {
		j.t.Fatalf("the name got %v, and the consumer %v; want both to exist", errProducer, errConsumer)
	}
	return producer, consumer
}

func (j *idleJob) wantUnchanged() {
	j.t.Helper()
	if producer, consumer := j.load(); !reflect.DeepEqual(producer, j.producer) || !reflect.DeepEqual(consumer, j.consumer) {
		j.t.Errorf("got %+v and %+v,\nwant %+v and %+v", producer, consumer, j.producer, j.consumer)
	}
}

// commitAsKafkaClient commits an offset for a group of another application.
func commitAsKafkaClient(t *testing.T, s *kafka.Store, group, topic string) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	if err := s.Admin().CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// offsetsOfGroup returns a group's offsets with their metadata, which says when a gateway has saved them.
func offsetsOfGroup(t *testing.T, s *kafka.Store, group string) string {
	t.Helper()
	offsets, err := s.Admin().FetchOffsets(t.Context(), group)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(offsets.Sorted())
}

// The renewal would disturb other tests, so this one is not parallel.
func TestRenewalSavesOnlyOwnGroupsAndChangesNothing(t *testing.T) {
	s := open(t)
	job := newIdleJob(t, s)
	topic := job.partition.Topic

	commitAsKafkaClient(t, s, topic+"-foreign", topic)
	deleted := claimName(t, s, topic+"-deleted")
	if err := s.DeleteName(t.Context(), deleted.Name, ""); err != nil {
		t.Fatal(err)
	}

	wantRenewed := map[string]bool{
		topic: true, groupOfName(&job.producer): true, topic + "-foreign": false, groupOfName(&deleted): false,
	}
	before := map[string]string{}
	for group := range wantRenewed {
		before[group] = offsetsOfGroup(t, s, group)
	}

	if err := open(t).RenewGroupsIdleFor(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	for group, want := range wantRenewed {
		if got := offsetsOfGroup(t, s, group) != before[group]; got != want {
			t.Errorf("the group %s was renewed: %t, want %t", group, got, want)
		}
	}
	job.wantUnchanged()
}

// startOwnBroker starts a broker with these settings, and makes it the test's cluster.
func startOwnBroker(t *testing.T, settings ...string) {
	t.Helper()
	brokers(t) // without a cluster, Java may be missing too
	const script = "../../.ci/kafka"
	dir := t.TempDir()
	t.Cleanup(func() { _ = exec.Command("bash", script, "stop", dir).Run() })

	address, err := exec.CommandContext(t.Context(), "bash", append([]string{script, "synced", dir}, settings...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("ONCELOG_TEST_KAFKA", strings.TrimSpace(string(address)))
}

func TestIdleConsumerAndNameOutliveTheRetentionOfOffsets(t *testing.T) {
	testrun.Long(t)
	startOwnBroker(t, "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000")
	s := open(t)
	idle, busy := newIdleJob(t, s), newIdleJob(t, s)
	open(t) // a second gateway renews the same groups

	// When Kafka has forgotten this younger group, it would have forgotten the others.
	commitAsKafkaClient(t, s, "control", idle.partition.Topic)
	for seq := int64(1); offsetsOfGroup(t, s, "control") != "[]"; seq++ {
		time.Sleep(20 * time.Second) // long enough for a renewal to be due

		ack, err := appendSequenced(t.Context(), s, busy.partition, busy.producer.ID, seq, "x")
		if err == nil {
			err = busy.commit(ack.LastOffset + 1)
		}
		if err != nil || ack.Duplicate {
			t.Fatalf("between renewals, sequence %d got %+v, %v; want it stored and committed", seq, ack, err)
		}
	}
	idle.wantUnchanged()
}
