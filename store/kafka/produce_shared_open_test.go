package kafka

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestOnlyBatchesThatNeedTheSameBrokersShareARequest(t *testing.T) {
	replicaSet := func(topic byte, leader int32, inSync ...int32) replicaSetKey {
		return partitionLeader{topic: &topicMetadata{id: [16]byte{topic}}, broker: leader, inSync: inSync}.replicaSet()
	}

	for name, c := range map[string]struct {
		other      replicaSetKey
		wantShared bool
	}{
		"the same replicas in another order": {replicaSet(0, 1, 3, 2, 1), true},
		"another topic":                      {replicaSet(1, 1, 1, 2, 3), false},
		"another leader":                     {replicaSet(0, 2, 1, 2, 3), false},
		"fewer followers":                    {replicaSet(0, 1, 1, 2), false},
		"a follower with a large ID":         {replicaSet(0, 1, 1, 2, 3+1<<16), false},
	} {
		var open openProduceRequests
		first, _ := open.join(replicaSet(0, 1, 1, 2, 3), 0, []byte("a"))
		second, _ := open.join(c.other, 1, []byte("b"))

		if isShared := first == second; isShared != c.wantShared {
			t.Errorf("with %s, the request is shared: %t, want %t", name, isShared, c.wantShared)
		}
	}
}

func TestSharedRequestIsLimitedInSize(t *testing.T) {
	const batchesInEach = maxSharedRequestBytes / maxSharedBatchBytes
	var open openProduceRequests

	for partition := range 2*batchesInEach + 1 {
		_, isFirst := open.join(replicaSetKey{}, partition, make([]byte, maxSharedBatchBytes))
		if want := partition%batchesInEach == 0; isFirst != want {
			t.Errorf("batch %d begins a request: %t, want %t", partition, isFirst, want)
		}
	}
}

func TestClosingARequestLeavesItsSuccessorOpen(t *testing.T) {
	open := openProduceRequests{yield: func() {}}
	first, _ := open.join(replicaSetKey{}, 0, []byte("a"))
	successor, _ := open.join(replicaSetKey{}, 0, []byte("same partition"))

	open.closeWhenNoMoreJoin(first)
	if r, _ := open.join(replicaSetKey{}, 1, []byte("b")); r != successor {
		t.Error("a later batch began a third request, want it to join the second")
	}
}

func TestEachBatchIsInExactlyOneClosedRequest(t *testing.T) {
	const batches, partitions = 200, 8
	joined := make(chan struct{})
	open := openProduceRequests{yield: func() { <-joined }}

	var joining, all sync.WaitGroup
	sentByRequest := make(chan []int, batches)
	joining.Add(batches / 2) // the others join while requests are being closed
	for n := range batches {
		all.Go(func() {
			r, isFirst := open.join(replicaSetKey{}, n%partitions, []byte{byte(n)})
			if n < batches/2 {
				joining.Done()
			}
			if !isFirst {
				return
			}

			open.closeWhenNoMoreJoin(r)
			var sent []int
			for _, batch := range r.batches {
				sent = append(sent, int(batch[0]))
			}
			sentByRequest <- sent
		})
		if n == batches/2 {
			joining.Wait()
			close(joined)
		}
	}
	all.Wait()
	close(sentByRequest)

	var got []int
	for sent := range sentByRequest {
		got = append(got, sent...)
	}
	slices.Sort(got)
	if len(got) != batches || len(slices.Compact(got)) != batches || len(open.byReplicas) != 0 {
		t.Errorf("the batches %v were sent, and %d requests are open; want each of %d once, and none",
			got, len(open.byReplicas), batches)
	}
}

func TestRequestIsClosedInTimeAlthoughBatchesKeepJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open openProduceRequests
		r, _ := open.join(replicaSetKey{}, 0, []byte("a"))
		open.yield = func() {
			time.Sleep(15 * time.Millisecond)
			open.join(replicaSetKey{}, len(r.batches), []byte("b"))
		}

		open.closeWhenNoMoreJoin(r)
		if got := len(r.batches); got != 3 {
			t.Errorf("the request was closed with %d batches, want 3", got)
		}
	})
}

func TestWhichAppendsMayShareARequest(t *testing.T) {
	keyed, wide := store.ProducerSeq{ID: minKeyProducerID}, topicMetadata{Topic: store.Topic{Partitions: 2}}
	synced := wide
	synced.applyConfigs(store.Config{}, map[string]string{"flush.messages": "1"})
	large := encodedRecords{bytes: make([]byte, maxSharedBatchBytes)}

	for name, c := range map[string]struct {
		pending pendingAppend
		topic   *topicMetadata
		want    bool
	}{
		"a small batch with a key":          {pendingAppend{kafkaProducer: keyed}, &wide, true},
		"a batch that cannot be retried":    {pendingAppend{kafkaProducer: noProducer}, &wide, false},
		"a retry after an unknown outcome":  {pendingAppend{kafkaProducer: keyed, mayBeStored: true}, &wide, false},
		"a large batch":                     {pendingAppend{kafkaProducer: keyed, records: large}, &wide, false},
		"a batch for a topic that syncs it": {pendingAppend{kafkaProducer: keyed}, &synced, false},
	} {
		if got := c.pending.mayShareRequest(c.topic); got != c.want {
			t.Errorf("%s may share a request: %t, want %t", name, got, c.want)
		}
	}
}
