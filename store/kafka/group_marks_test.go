package kafka_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

func groupOfName(n *store.NamedProducer) string { return fmt.Sprintf("oncelog-name-%x", n.ID>>16) }

// deleteGroups deletes groups with Kafka's own request.
func deleteGroups(t *testing.T, s *kafka.Store, groups ...string) {
	t.Helper()
	awaitCondition(t, "the groups are deleted", func() bool {
		_, _ = s.Admin().DeleteGroups(t.Context(), groups...) // the last transaction may still be pending
		offsets := s.Admin().FetchManyOffsets(t.Context(), groups...)
		return len(offsets.CommittedPartitions()) == 0
	})
}

func (j *idleJob) forget() {
	j.t.Helper()
	deleteGroups(j.t, j.engine, j.consumer.Name, groupOfName(&j.producer))
}

func (j *idleJob) wantMarks(want int) (keys []string) {
	j.t.Helper()
	keys, err := j.engine.MarkKeysAbout(j.t.Context(), j.partition.Topic)
	if err != nil || len(keys) != want {
		j.t.Fatalf("got the marks %q, %v; want %d", keys, err, want)
	}
	return keys
}

func TestForgottenConsumerAndNameAreRefusedUntilTheyAreDeleted(t *testing.T) {
	t.Parallel()
	g := newHTTPGateway(t, open(t))
	job := newIdleJob(t, open(t))
	job.forget()

	name := job.partition.Topic
	consumer, producer := " /topics/"+name+"/consumers/"+name, " /producers/"+name
	advice := "oncelog consumers delete " + name + " " + name
	g.want("POST"+consumer+"/claim", `{"member":"m"}`, 422, advice)
	g.want("POST"+consumer+"/claim", `{"member":"m","from":"latest"}`, 422, advice)
	g.want("PUT"+consumer+"/partitions/0", `{"nextOffset":0}`, 422, advice)
	g.want("GET"+consumer, "", 404, advice)

	g.want("PUT"+producer, "", 422, "oncelog producers delete "+name)
	g.want("GET"+producer, "", 404, "oncelog producers delete "+name)

	for _, path := range []string{consumer, producer} {
		g.want("DELETE"+path, "", 204, "")
		g.want("DELETE"+path, "", 404, "")
	}
	g.want("POST"+consumer+"/claim", `{"member":"m"}`, 200, `"x"`)
	g.want("PUT"+producer, "", 201, `"epoch":0`)
}

func TestDeletedConsumerAndNameStartAgainAtEveryGateway(t *testing.T) {
	t.Parallel()
	job := newIdleJob(t, open(t))
	name := job.partition.Topic
	consumer, producer := " /topics/"+name+"/consumers/"+name, " /producers/"+name
	gateways := []httpGateway{newHTTPGateway(t, job.engine), newHTTPGateway(t, open(t))}

	for round := range 4 {
		deleting, creating := gateways[round%2], gateways[1-round%2]
		deleting.want("DELETE"+consumer, "", 204, "")
		creating.want("POST"+consumer+"/claim", `{"member":"m"}`, 200, `"x"`)

		deleting.want("DELETE"+producer, "", 204, "")
		deleteGroups(t, job.engine, groupOfName(&job.producer)) // as when the trace of the deletion expires
		creating.want("PUT"+producer, "", 201, "")
	}
	job.wantMarks(2)
}

func TestOnlyItsOwnerDeletesWhatKafkaHasForgotten(t *testing.T) {
	t.Parallel()
	s, ctx := open(t), t.Context()
	name := createTopic(t, s, 1)
	producer, _, errName := s.ClaimName(ctx, name, "owner")
	_, errConsumer := s.Claim(ctx, store.Claim{Topic: name, Consumer: name, Member: "m", Principal: "owner", TTL: time.Hour})
	if err := errors.Join(errName, errConsumer); err != nil {
		t.Fatal(err)
	}
	deleteGroups(t, s, name, groupOfName(&producer))

	_, errName = s.Name(ctx, name)
	_, errConsumer = s.Consumer(ctx, name, name)
	for _, err := range []error{errName, errConsumer} {
		if forgotten, ok := errors.AsType[*store.ForgottenError](err); !ok || forgotten.Owner != "owner" {
			t.Errorf("a lookup got %v, want it to name the owner", err)
		}
	}

	for _, err := range []error{s.DeleteName(ctx, name, "stranger"), s.DeleteConsumer(ctx, name, name, "stranger")} {
		if store.CodeOf(err) != store.CodeForbidden {
			t.Errorf("a stranger's deletion got %v, want forbidden", err)
		}
	}
	if err := errors.Join(s.DeleteName(ctx, name, "owner"), s.DeleteConsumer(ctx, name, name, "owner")); err != nil {
		t.Errorf("the owner's deletions got %v, want success", err)
	}
}

// Each append saves a name's identity, but its state only in the partitions that it writes to.
func TestNameThatHasLostSomeStatesIsRefused(t *testing.T) {
	t.Parallel()
	s, ctx := open(t), t.Context()
	job := newIdleJob(t, s)
	name := job.producer.Name
	lost := kadm.TopicsSet{}
	lost.Add(job.partition.Topic, int32(job.partition.Number))
	awaitCondition(t, "the state is deleted", func() bool {
		_, _ = s.Admin().DeleteOffsets(ctx, groupOfName(&job.producer), lost)
		n, _ := job.load() // that is also what deleting a topic does, so the name stays usable
		return len(n.States) == 0
	})

	late := open(t)
	late.SetOffsetsRetention(time.Millisecond)
	g := newHTTPGateway(t, late)
	g.want("PUT /producers/"+name, "", 422, "oncelog producers delete")
	g.want("DELETE /producers/"+name, "", 204, "")
	g.want("PUT /producers/"+name, "", 201, "")
	g.want("PUT /producers/"+name, "", 200, "")
}

// The renewal would disturb other tests, so this one is not parallel.
func TestRenewalAddsMissingMarksAndDeletesObsoleteOnes(t *testing.T) {
	s, ctx := open(t), t.Context()
	job := newIdleJob(t, s)
	name := job.partition.Topic
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	recreateTopic := func() {
		t.Helper()
		awaitCondition(t, "the topic exists again", func() bool {
			_, err := s.CreateTopic(ctx, name, 2, s.Info().Defaults)
			return err == nil
		})
	}

	must(s.DeleteMarks(ctx, job.wantMarks(2)...))
	must(s.RenewGroupsIdleFor(ctx, 1000*time.Hour))
	job.wantMarks(2)

	must(s.DeleteName(ctx, name, ""))
	job.wantMarks(1)
	must(s.DeleteTopic(ctx, name))
	job.wantMarks(0)

	recreateTopic()
	must(job.commit(0))
	s.WriteMarkOfName(ctx, name)
	_, err := s.Admin().DeleteTopic(ctx, name)
	must(err)
	recreateTopic()
	job.wantMarks(2)

	must(s.RenewGroupsIdleFor(ctx, 1000*time.Hour))
	job.wantMarks(0)
}
