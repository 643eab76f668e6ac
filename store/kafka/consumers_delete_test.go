package kafka_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"
)

// deleteConsumerBeforeLateMark deletes the job's consumer, and then writes its mark as a slow commit would.
func (j *idleJob) deleteConsumerBeforeLateMark() {
	j.t.Helper()
	name := j.partition.Topic
	if err := open(j.t).DeleteConsumer(j.t.Context(), name, name, ""); err != nil {
		j.t.Fatal(err)
	}
	if err := j.engine.WriteMarkOfConsumer(j.t.Context(), name, name); err != nil {
		j.t.Fatal(err)
	}
}

func TestDeletedConsumerStartsAgainAlthoughItsMarkLandsLate(t *testing.T) {
	t.Parallel()
	job := newIdleJob(t, open(t))
	job.deleteConsumerBeforeLateMark()

	g := newHTTPGateway(t, job.engine)
	name := job.partition.Topic
	consumer := " /topics/" + name + "/consumers/" + name
	g.want("GET"+consumer, "", 404, "has no consumer")
	g.want("POST"+consumer+"/claim", `{"member":"m"}`, 200, `"x"`)

	// The deletion does not excuse a later loss of the new consumer.
	job.forget()
	g.want("POST"+consumer+"/claim", `{"member":"m"}`, 422, "Kafka no longer has the positions")
}

// A gateway that lacks deletion notes refuses the consumer, and advises deleting it again.
func TestLateMarkCanBeDeleted(t *testing.T) {
	t.Parallel()
	job := newIdleJob(t, open(t))
	job.deleteConsumerBeforeLateMark()

	g := newHTTPGateway(t, job.engine)
	name := job.partition.Topic
	g.want("DELETE /topics/"+name+"/consumers/"+name, "", 204, "")
	job.wantMarks(2) // the name's mark, and the deletion note
}

// The renewal would disturb other tests, so this one is not parallel.
func TestRenewalRemovesOldDeletionNotesAndLateMarks(t *testing.T) {
	job := newIdleJob(t, open(t))
	job.deleteConsumerBeforeLateMark()

	renew := func(age time.Duration) {
		t.Helper()
		if err := job.engine.RenewGroupsIdleFor(t.Context(), age); err != nil {
			t.Fatal(err)
		}
	}

	renew(time.Hour)
	job.wantMarks(3) // the name's mark, the late mark, and the deletion note
	renew(0)
	job.wantMarks(1)

	if err := job.commit(0); err != nil {
		t.Errorf("a commit for the deleted consumer got %v, want it to create the consumer", err)
	}
}

func TestWorkerKeepsClaimingWhileAnotherGatewayDeletesItsConsumer(t *testing.T) {
	t.Parallel()
	job := newIdleJob(t, open(t))
	name := job.partition.Topic
	consumer := " /topics/" + name + "/consumers/" + name
	claiming, deleting := newHTTPGateway(t, job.engine), newHTTPGateway(t, open(t))

	ctx, stop := context.WithCancel(t.Context())
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			status, response := claiming.do("POST"+consumer+"/claim", `{"member":"m"}`)
			if status == http.StatusUnprocessableEntity {
				t.Errorf("a claim got %d %s, want it to create the consumer again", status, response)
				stop()
			}
		}
	})

	for range 10 {
		awaitCondition(t, "the consumer has been created and deleted again", func() bool {
			status, _ := deleting.do("DELETE"+consumer, "")
			return status == http.StatusNoContent || ctx.Err() != nil
		})
	}
}
