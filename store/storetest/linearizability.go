package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// This file tests linearizability (Herlihy and Wing) with the porcupine checker. The concurrent writes and
// reads of a partition must have a sequential order that explains every response, with each operation taking
// effect between its call and its return. Some writes are cancelled early, and may take effect at any later
// time or never.

const (
	linearizabilityProducers = 3
	linearizabilityKeys      = 3
)

// partitionModel is the state of a partition in the sequential specification that the linearizability checker
// uses.
type partitionModel struct {
	log       string // all record values, each followed by a space
	next      int64
	producers [linearizabilityProducers]sequence.State
	sent      [linearizabilityProducers]string // like log, for each producer's current epoch
	keys      [linearizabilityKeys]idempotencyKeyEntry
	committed int64 // the consumer's committed offset
	ranges    bool  // whether a retry with different batch boundaries counts as a duplicate; see Traits.Ranges
}

// idempotencyKeyEntry holds the payload and offset of the append that first used an idempotency key.
type idempotencyKeyEntry struct {
	payload string
	offset  int64
}

// clientRequest describes one client operation: a query of the committed offset if readsPosition is set, an
// append if values is set, and otherwise a read of the whole log.
type clientRequest struct {
	values        []string
	keyed         bool // whether the append is deduplicated by an idempotency key instead of a producer ID
	index         int
	attempt       sequence.Attempt
	position      int64 // consumer offset to commit with the append, or 0 for none
	readsPosition bool
}

type engineResponse struct {
	code           store.Code
	duplicate      bool
	offset         int64
	log            string
	committed      int64
	outcomeUnknown bool // the call was cancelled, so the write may or may not be stored
}

func newLinearizabilityModel(t Traits) porcupine.Model {
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{partitionModel{next: 1, log: "first ", ranges: t.Ranges}} },
		Step: func(state, input, output any) []any {
			s, okS := state.(partitionModel)
			in, okI := input.(clientRequest)
			out, okO := output.(engineResponse)
			if !okS || !okI || !okO {
				return nil
			}

			want, after := s.applyOperation(in)
			switch {
			case out.outcomeUnknown && after != s:
				return []any{s, after}
			case out.outcomeUnknown || out == want:
				return []any{after}
			}
			return nil
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v → %+v", input, output) },
	}
	return model.ToModel()
}

// applyOperation returns the response that a correct engine gives to an operation, and the model's next state.
func (s partitionModel) applyOperation(in clientRequest) (engineResponse, partitionModel) {
	switch {
	case in.readsPosition:
		return engineResponse{committed: s.committed}, s
	case in.values == nil:
		return engineResponse{log: s.log}, s
	}

	payload := fmt.Sprint(in.values, in.position)
	if in.keyed {
		switch k := s.keys[in.index]; k.payload {
		case "":
		case payload:
			return engineResponse{duplicate: true, offset: k.offset}, s
		default:
			return engineResponse{code: store.CodeKeyReused}, s
		}
	} else if out, decided := s.checkSequence(in); decided {
		return out, s
	}

	switch {
	case in.position > s.next:
		return engineResponse{code: store.CodeOffsetOutOfRange}, s
	case in.position > 0 && in.position <= s.committed:
		return engineResponse{code: store.CodeOffsetBehind}, s
	}

	out := engineResponse{offset: s.next}
	if in.keyed {
		s.keys[in.index] = idempotencyKeyEntry{payload, s.next}
	} else {
		s.producers[in.index] = s.producers[in.index].Apply(in.attempt, s.next, 0)
		if in.attempt.BaseSeq == 0 {
			s.sent[in.index] = ""
		}
		s.sent[in.index] += strings.Join(in.values, " ") + " "
	}
	s.log += strings.Join(in.values, " ") + " "
	s.next += int64(len(in.values))
	s.committed = max(s.committed, in.position)
	return out, s
}

// checkSequence applies the epoch and sequence checks to an append. For a duplicate or rejected batch, it
// returns the response and true. It returns false if the batch should be stored.
func (s partitionModel) checkSequence(in clientRequest) (engineResponse, bool) {
	state := s.producers[in.index]
	v := sequence.Check(&state, in.attempt)
	if s.ranges && v.Kind == sequence.Overlap && in.attempt.LastSeq() < state.NextSeq() {
		v.Kind = sequence.Forgotten
	}
	if s.ranges && v.Kind == sequence.Forgotten {
		stored := strings.Fields(s.sent[in.index])[in.attempt.BaseSeq : in.attempt.LastSeq()+1]
		if !slices.Equal(stored, in.values) {
			v.Kind = sequence.Reused
		}
	}

	switch v.Kind {
	case sequence.Append:
		return engineResponse{}, false
	case sequence.Duplicate, sequence.Forgotten:
		return engineResponse{duplicate: true, offset: store.DuplicateAck(v, in.attempt).BaseOffset}, true
	default:
		return engineResponse{code: store.Refusal(&state, v, in.attempt).Code}, true
	}
}

func testLinearizability(t *testing.T, f Factory) {
	e := newTestEnv(t, f)
	for range 5 {
		history := e.recordConcurrentHistory(e.createTopic())
		if !porcupine.CheckOperations(newLinearizabilityModel(f.Traits), history) {
			for _, op := range history {
				t.Logf("%d: %d–%d %+v → %+v", op.ClientId, op.Call, op.Return, op.Input, op.Output)
			}
			t.Fatal("no order of these operations follows the contract")
		}
	}
}

// linearizabilityRun holds the partition, producer IDs and lease that the concurrent clients of one test run
// share.
type linearizabilityRun struct {
	*testEnv
	p    store.Partition
	pids [linearizabilityProducers]int64
	// useKeysAndConsumers is set if the engine supports idempotency keys and consumers, and its transactions
	// leave no gaps in the offsets.
	useKeysAndConsumers bool
	generation          int64 // lease generation that all clients use for offset commits
}

// recordConcurrentHistory runs concurrent clients that append, commit offsets and read, sharing the same
// producer IDs and idempotency keys. It returns their operations for the linearizability checker.
func (e *testEnv) recordConcurrentHistory(p store.Partition) []porcupine.Operation {
	e.t.Helper()
	const clients, steps = 5, 14
	run := linearizabilityRun{
		testEnv:             e,
		p:                   p,
		useKeysAndConsumers: e.hasCapability("keys") && e.hasCapability("consumers") && !e.factory.Traits.Gaps,
	}
	for i := range run.pids {
		run.pids[i] = e.newProducerID()
	}

	e.expectStored(plainAppend(p, "first"), 0)
	if run.useKeysAndConsumers {
		run.generation = e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 0).Generation
	}

	var mu sync.Mutex
	var history []porcupine.Operation
	start := time.Now()
	var wg sync.WaitGroup
	for client := range clients {
		random := rand.New(rand.NewPCG(uint64(client), uint64(e.topicCount)))
		wg.Go(func() {
			for range steps {
				in, u := run.randomOperation(random)
				call := time.Since(start)
				out := run.executeOperation(in, u, random.IntN(6) == 0)
				op := porcupine.Operation{
					ClientId: client,
					Input:    in,
					Output:   out,
					Call:     int64(call),
					Return:   int64(time.Since(start)),
				}

				mu.Lock()
				history = append(history, op)
				mu.Unlock()
			}
		})
	}
	wg.Wait()

	end := int64(time.Since(start))
	for i := range history {
		if out, ok := history[i].Output.(engineResponse); ok && out.outcomeUnknown {
			history[i].Return = end
		}
	}
	return history
}

// randomOperation picks a client's next operation. Sequences and offsets come from small ranges, so that
// successes, duplicates and every kind of rejection occur.
func (r *linearizabilityRun) randomOperation(random *rand.Rand) (clientRequest, store.Unit) {
	if random.IntN(4) == 0 {
		return clientRequest{readsPosition: r.useKeysAndConsumers && random.IntN(2) == 0}, store.Unit{}
	}

	in := clientRequest{
		index: random.IntN(linearizabilityProducers),
		keyed: r.useKeysAndConsumers && random.IntN(2) == 0,
	}
	count := 1 + random.IntN(8)/7
	epoch, base := int64(random.IntN(12)/11), int64(random.IntN(7))
	if in.keyed {
		epoch, base = -1, -1
	}

	b := Batch(fmt.Sprintf("%d.%d.%d.%d", in.index, epoch, base, random.IntN(10)/9), count)
	in.values, _ = Values(b.Bytes) // decoding a freshly encoded batch cannot fail
	u := store.Unit{Appends: []store.Append{{Partition: r.p, Batch: b}}}
	if !in.keyed {
		u.Appends[0] = idempotentBatchAppend(r.p, r.pids[in.index], epoch, base, b)
		in.attempt = u.Appends[0].Attempt()
		return in, u
	}

	u.Key = &store.Key{Text: strconv.Itoa(in.index)}
	if random.IntN(2) == 0 {
		in.position = int64(1 + random.IntN(8))
		u.Positions = []store.PositionCommit{offsetCommit(r.p, "c", in.position, r.generation)}
	}
	return in, u
}

// executeOperation runs an operation against the engine. If cancelEarly is set, an append races with the
// cancellation of its context.
func (r *linearizabilityRun) executeOperation(in clientRequest, u store.Unit, cancelEarly bool) engineResponse {
	switch {
	case in.readsPosition:
		c, err := r.Consumer(r.ctx, r.p.Topic, "c")
		if err != nil {
			return engineResponse{code: store.CodeOf(err)}
		}
		return engineResponse{committed: c.Partitions[0].NextOffset}
	case in.values == nil:
		all, err := r.Read(r.ctx, store.Read{Partition: r.p, MaxRecords: 1000, MaxBytes: 1 << 20})
		if err != nil {
			return engineResponse{code: store.CodeOf(err)}
		}

		values, _, err := decodeValuesFromOffset(all, 0, r.factory.Traits)
		if err != nil {
			r.t.Errorf("read: %v", err)
		}
		return engineResponse{log: strings.Join(values, " ") + " "}
	}

	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	if cancelEarly {
		go cancel()
	}

	acks, err := r.Commit(ctx, u)
	switch {
	case errors.Is(err, context.Canceled):
		return engineResponse{outcomeUnknown: true}
	case err != nil:
		return engineResponse{code: store.CodeOf(err)}
	}
	return engineResponse{duplicate: acks[0].Duplicate, offset: acks[0].BaseOffset}
}
