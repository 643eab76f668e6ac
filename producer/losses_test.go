package producer_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// sendToTwoPartitions stores n records in each of the partitions 0 and 1, which have their requests in flight together.
func sendToTwoPartitions(tb testing.TB, p *producer.Producer, n int) {
	tb.Helper()
	for range n {
		other := p.Send(tb.Context(), recTo(1, "r"))
		noError(tb, writeBySend(tb.Context(), p, rec("r")))
		must[producer.Ack](tb)(other.Wait(tb.Context()))
	}
}

// rollBackTo replaces the store with one in which producer 0 has only its first records, as in an old backup.
func (w *world) rollBackTo(records int) {
	w.t.Helper()
	w.replaceStore()
	p := w.producer()
	noError(w.t, writeBySend(w.t.Context(), p, recTo(2, "allocates the ID")))
	sendToTwoPartitions(w.t, p, records)
	closeProducer(w.t, p)
}

func (w *world) expireInTwoPartitions() {
	w.t.Helper()
	for partition := range 2 {
		noError(w.t, w.store.ExpireProducer(w.t.Context(), w.partition(partition), 0))
	}
}

// describeTopicAsAGateway makes the server say that the topic is in Kafka.
func (w *world) describeTopicAsAGateway() {
	mux := http.NewServeMux()
	mux.Handle("/", w.handler)
	mux.HandleFunc("GET /topics/t", func(out http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(out, `{"name":"t","partitions":3,"isGateway":true}`)
	})
	w.serve(mux)
}

func TestProducerWarnsOnceOfLostRecords(t *testing.T) {
	type step = func(*world)
	keepThree := func(w *world) { w.rollBackTo(3) }
	keepNone := func(w *world) { w.rollBackTo(0) }
	emptyDisk := (*world).replaceStore
	loseMetadata := func(w *world) { w.loseRequestsFor("topic", time.Hour) }
	var p *producer.Producer
	goOn := func(w *world) { sendToTwoPartitions(w.t, p, 2) }
	expire, gateway := (*world).expireInTwoPartitions, (*world).describeTopicAsAGateway

	for name, c := range map[string]struct {
		steps []step
		want  []string
	}{
		"rollback":               {[]step{keepThree}, []string{"records=24"}},
		"rollback to the start":  {[]step{keepNone}, []string{"has lost acknowledged records"}},
		"rollback and expiry":    {[]step{keepThree, expire}, []string{"records=24"}},
		"empty disk":             {[]step{emptyDisk}, []string{"records=27"}},
		"loss in Kafka":          {[]step{keepThree, gateway}, []string{"records=24"}},
		"unknown kind of server": {[]step{keepNone, loseMetadata}, []string{"could not be checked"}},
		"restart":                {[]step{(*world).restart}, nil},
		"expiry":                 {[]step{expire}, nil},
		"Kafka forgets":          {[]step{keepNone, gateway}, nil},
		"ID of another token":    {[]step{emptyDisk, gateway}, nil},

		// Each loss is under a new epoch or ID, so an earlier warning or gateway check does not cover it.
		"two rollbacks":          {[]step{keepThree, goOn, keepThree}, []string{"records=24", "records=2"}},
		"two empty disks":        {[]step{emptyDisk, goOn, (*world).replaceStore}, []string{"records=27", "records=2"}},
		"rollback after gateway": {[]step{keepNone, gateway, goOn, keepNone}, []string{"records=2"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				p = w.producer()
				defer closeProducer(t, p)
				sendToTwoPartitions(t, p, 27)

				for _, apply := range c.steps {
					apply(w)
				}
				sendToTwoPartitions(t, p, 2)
				log.Want(c.want...)
			})
		})
	}
}

// Another partition count must not hide the gap in the producer's sequence.
func TestProducerWarnsOfATopicThatReturnsWithAnotherCount(t *testing.T) {
	for _, partitions := range []int{1, 6} {
		inWorld(t, func(t *testing.T, w *world) {
			log := logtest.Capture(t)
			p := w.producer()
			defer closeProducer(t, p)
			noError(t, writeBySend(t.Context(), p, keyedRecord(0, 3)))

			w.recreateTopic(partitions)
			noError(t, writeBySend(t.Context(), p, keyedRecord(0, 3)))

			log.Want("has lost acknowledged records")
		})
	}
}

func TestUnknownIDShowsALossInAnotherPartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.producer()
		defer closeProducer(t, p)

		p.SetIdentity(4711, 0) // unknown too, but nothing was acknowledged under it
		noError(t, writeBySend(t.Context(), p, rec("lost")))
		log.Want()

		w.replaceStore()
		noError(t, writeBySend(t.Context(), p, recTo(1, "next")))
		log.Want("has lost acknowledged records")
	})
}

// The reason makes oncelog produce fail. The tombstone proves that the lost request has stored nothing, so its batch
// can be sent again.
func TestExpiryAfterARollbackIsAGap(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &hookRecorder{}
		p := w.producer(producer.WithHook(h.hook))
		defer closeProducer(t, p)
		sendToTwoPartitions(t, p, 3)

		w.rollBackTo(2)
		w.expireInTwoPartitions()
		w.setFaults(faultsInOrder(fault{loseRequest: true}))
		wantOffset(t, p.Send(t.Context(), rec("next")), 2, false)

		if got := h.reasons(); !slices.Equal(got, []producer.ResetReason{producer.ResetGap}) {
			t.Errorf("got resets for %v, want one for a gap", got)
		}
	})
}

// A record times out behind a proxy, so the producer learns of its expiry from a probe instead of an append.
func TestProbeAfterAnExpiryReportsOnlyRealLosses(t *testing.T) {
	for name, c := range map[string]struct {
		kept int
		want []string
	}{
		"all records are stored": {3, nil},
		"after a rollback":       {2, []string{"partition=0 records=1"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				p := w.producer(shortTimeouts()...)
				defer closeProducer(t, p)
				sendToTwoPartitions(t, p, 3)
				w.rollBackTo(c.kept)
				w.expireInTwoPartitions()

				w.setFaultsByOp(map[string]fault{"append": {status: http.StatusBadGateway}})
				wantFailure(t, p.Send(t.Context(), rec("given up")), producer.CodeDeliveryTimeout, openapi.Unknown)
				w.setFaults(nil)
				wantOffset(t, p.Send(t.Context(), rec("next")), int64(c.kept), false)

				log.Want(slices.Concat([]string{"keep failing", "succeed again"}, c.want)...)
			})
		})
	}
}
