package kafka

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"
)

// A Produce request costs the gateway and the broker more than a small batch in it. Batches that are ready at the same
// time for different partitions of a topic therefore share one. None waits for a timer, or for an earlier request.
//
// Kafka accepts or refuses each batch of a request separately. Three rules keep one batch's trouble from changing the
// outcome of the others in the remaining ways:
//
//   - A request can fail as a whole, so a batch shares one only if Kafka would recognise its retry.
//   - A broker responds only when all batches of a request are replicated. Batches therefore share one only if they
//     need the same replicas. In case a follower lags in only one partition, the request also has a short timeout.
//   - The request belongs to no caller. Each waits by itself, until its own deadline.

const (
	maxSharedBatchBytes   = 16 << 10 // a larger batch has too little to gain
	maxSharedRequestBytes = 256 << 10

	// sharedReplicaWaitMillis is how long a lagging partition can delay the other batches of its request. It is well
	// below tentativeAppendTimeout, after which their outcomes would be reported as unknown.
	sharedReplicaWaitMillis = 250
	// sharedResponseTimeout is as long as a request of its own waits for a silent broker: kgo adds ten seconds to the
	// request's timeout. If the connection broke sooner, a slow broker would get each of the batches a second time.
	sharedResponseTimeout = 10*time.Second + replicaWaitMillis*time.Millisecond

	// maxJoinTime ends the yielding for further batches. On a busy machine, each yield can take milliseconds, and bring
	// just one more.
	maxJoinTime = 20 * time.Millisecond
)

// mayShareRequest reports whether the next attempt to store the batch may share its Produce request.
func (p *pendingAppend) mayShareRequest(t *topicMetadata) bool {
	switch {
	case p.kafkaProducer == noProducer:
		return false // it cannot be retried, so a broken connection would leave the outcomes of many appends unknown
	case p.mayBeStored:
		return false // sharing may be the reason why the previous attempt has failed
	case t.syncsEachBatch:
		return false // a broker writes the batches of a request in turn, so each would wait for the syncs of all
	}
	return t.Partitions > 1 && p.records.batchSize() <= maxSharedBatchBytes
}

// produceShared is like produceAlone, but sends the batch together with any others that are ready. The batch must have
// a producer ID.
func (l partitionLeader) produceShared(ctx context.Context, batch []byte) produceResult {
	if err := ctx.Err(); err != nil {
		return produceResult{err: err}
	}

	began, replicas := time.Now(), l.replicaSet()
	if l.sharingPauses.isPaused(replicas) {
		return l.produceAlone(ctx, batch)
	}

	r, isFirst := l.sharedProduces.join(replicas, l.partition.Number, batch)
	if isFirst {
		l.sharedProduces.closeWhenNoMoreJoin(r)
		if len(r.batches) == 1 {
			return l.produceAlone(ctx, batch)
		}
		go l.sendShared(context.WithoutCancel(ctx), r)
	}

	if err := l.awaitResponse(ctx, r.done); err != nil {
		return produceResult{err: err}
	}

	result := r.results[l.partition.Number]
	if !result.awaitsReplicas {
		return result
	}
	l.sharingPauses.begin(replicas)

	// A duplicate has a logAppendTime, and so does every batch of a topic with the brokers' timestamps. For those, the
	// caller's ordinary retry gives the right result. That retry also checks that Kafka still knows the producer, without
	// which it would store the batch again.
	isKnownToBeNew := result.logAppendTime < 0
	if !isKnownToBeNew || l.expiry.current().isImminent(began) {
		return result
	}
	return l.resendToAwaitReplicas(ctx, batch, result)
}

func (l partitionLeader) sendShared(ctx context.Context, r *sharedProduceRequest) {
	defer close(r.done)

	// This bypasses l.Request, which would give up for all batches when l's partition gets a new leader.
	broker := pooledBroker{&l.clients.sharedProduce, l.broker}
	r.results = l.sendProduce(ctx, broker, l.newProduceRequest(r.batches, sharedReplicaWaitMillis))
}

// resendToAwaitReplicas goes on waiting for a new batch that was not yet replicated when its shared request timed out.
// It sends the batch again, to which the leader responds when the original is replicated. Kafka calls that a duplicate,
// but the client has sent the batch only once, and must not be told so.
func (l partitionLeader) resendToAwaitReplicas(ctx context.Context, batch []byte, first produceResult) produceResult {
	// A batch with a request of its own would also wait on after its caller has disconnected.
	ctx, cancel := keepOnlyDeadline(ctx)
	defer cancel()

	second := l.produceAlone(ctx, batch)
	if second.err != nil {
		return first // unlike a refusal of the copy, this error says that the original may be stored
	}
	if second.baseOffset == first.baseOffset {
		second.logAppendTime = first.logAppendTime
	}
	return second
}

// A replicaSetKey says which batches can share a Produce request.
type replicaSetKey struct {
	topicID [16]byte
	leader  int32
	inSync  string // the sorted node IDs, with four bytes for each
}

func (l partitionLeader) replicaSet() replicaSetKey {
	ids := slices.Clone(l.inSync)
	slices.Sort(ids)

	var encoded []byte
	for _, id := range ids {
		encoded = binary.BigEndian.AppendUint32(encoded, uint32(id))
	}
	return replicaSetKey{topicID: l.topic.id, leader: l.broker, inSync: string(encoded)}
}

// A sharedProduceRequest collects batches while it is open. Once it is closed, its batches do not change.
type sharedProduceRequest struct {
	replicas replicaSetKey
	batches  map[int][]byte // by partition number
	bytes    int

	done    chan struct{} // closed when results is set
	results map[int]produceResult
}

// hasRoomFor reports whether a batch fits into the request. Kafka takes only one batch for each partition.
func (r *sharedProduceRequest) hasRoomFor(partition int, batch []byte) bool {
	_, hasPartition := r.batches[partition]
	return !hasPartition && r.bytes+len(batch) <= maxSharedRequestBytes
}

// openProduceRequests holds the requests that batches can still join.
type openProduceRequests struct {
	yield func() // lets other goroutines run

	mu         sync.Mutex
	byReplicas map[replicaSetKey]*sharedProduceRequest
}

// join adds a batch to the open request for its replicas. If that has no room, a new one replaces it. The caller whose
// batch is the first of a request must call closeWhenNoMoreJoin, and then send the request.
func (o *openProduceRequests) join(
	replicas replicaSetKey, partition int, batch []byte,
) (r *sharedProduceRequest, isFirst bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byReplicas == nil {
		o.byReplicas = map[replicaSetKey]*sharedProduceRequest{}
	}

	r = o.byReplicas[replicas]
	if r == nil || !r.hasRoomFor(partition, batch) {
		r = &sharedProduceRequest{replicas: replicas, batches: map[int][]byte{}, done: make(chan struct{})}
		o.byReplicas[replicas] = r
	}

	r.batches[partition] = batch
	r.bytes += len(batch)
	return r, len(r.batches) == 1
}

// closeWhenNoMoreJoin lets the goroutines that are ready to run add their batches, such as those of the same
// POST /appends. It returns when the request is closed.
func (o *openProduceRequests) closeWhenNoMoreJoin(r *sharedProduceRequest) {
	deadline := time.Now().Add(maxJoinTime)
	for batches, isOpen := 1, true; isOpen; {
		o.yield()
		batches, isOpen = o.closeUnlessGrown(r, batches, deadline)
	}
}

// closeUnlessGrown leaves r open only if it has more batches than before, and the deadline has not passed.
func (o *openProduceRequests) closeUnlessGrown(
	r *sharedProduceRequest, before int, deadline time.Time,
) (batches int, isOpen bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	isComplete := len(r.batches) == before || time.Now().After(deadline)
	if o.byReplicas[r.replicas] == r && isComplete {
		delete(o.byReplicas, r.replicas)
	}
	return len(r.batches), o.byReplicas[r.replicas] == r
}
