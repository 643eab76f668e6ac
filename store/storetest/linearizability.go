package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// Linearizability: there must be one order of all units and reads of a partition, each between
// its call and its answer, in which the contract gives every answer that was given (Herlihy and
// Wing; the checker is porcupine). Some callers give up early: what they asked for may take
// effect at any time after, or never.

const (
	linearizabilityProducers = 3
	linearizabilityKeys      = 3
)

// partitionModel is a partition as the contract has it.
type partitionModel struct {
	log       string // the values, each with a space after it
	next      int64
	producers [linearizabilityProducers]sequence.State
	keys      [linearizabilityKeys]idempotencyKeyEntry
	committed int64 // position of the consumer
	ranges    bool  // Traits.Ranges
}

// idempotencyKeyEntry is what was stored with a key.
type idempotencyKeyEntry struct {
	payload string
	offset  int64
}

// operationInput is an append, or a read of everything, or a look at the consumer.
type operationInput struct {
	values        []string
	keyed         bool // n is the number of a key, else of a producer
	index         int
	attempt       sequence.Attempt
	position      int64 // that is committed with the append, 0 for none
	readsPosition bool
}

type operationOutput struct {
	code           store.Code
	duplicate      bool
	offset         int64
	log            string
	committed      int64
	outcomeUnknown bool // the caller gave up: nobody knows what became of it
}

func newLinearizabilityModel(t Traits) porcupine.Model {
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{partitionModel{next: 1, log: "first ", ranges: t.Ranges}} },
		Step: func(state, input, output any) []any {
			s, okS := state.(partitionModel)
			in, okI := input.(operationInput)
			out, okO := output.(operationOutput)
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

// applyOperation gives what must be said, and the state after it.
func (s partitionModel) applyOperation(in operationInput) (operationOutput, partitionModel) {
	switch {
	case in.readsPosition:
		return operationOutput{committed: s.committed}, s
	case in.values == nil:
		return operationOutput{log: s.log}, s
	}
	payload := fmt.Sprint(in.values, in.position)
	if in.keyed {
		switch k := s.keys[in.index]; k.payload {
		case "":
		case payload:
			return operationOutput{duplicate: true, offset: k.offset}, s
		default:
			return operationOutput{code: store.CodeKeyReused}, s
		}
	} else if out, decided := s.checkSequence(in); decided {
		return out, s
	}
	switch {
	case in.position > s.next:
		return operationOutput{code: store.CodeOffsetOutOfRange}, s
	case in.position > 0 && in.position <= s.committed:
		return operationOutput{code: store.CodeOffsetBehind}, s
	}
	out := operationOutput{offset: s.next}
	if in.keyed {
		s.keys[in.index] = idempotencyKeyEntry{payload, s.next}
	} else {
		s.producers[in.index] = s.producers[in.index].Apply(in.attempt, s.next, 0)
	}
	s.log += strings.Join(in.values, " ") + " "
	s.next += int64(len(in.values))
	s.committed = max(s.committed, in.position)
	return out, s
}

// checkSequence gives the answer of the append rule, unless that is to store the batch.
func (s partitionModel) checkSequence(in operationInput) (operationOutput, bool) {
	state := s.producers[in.index]
	v := sequence.Check(&state, in.attempt)
	if s.ranges && v.Kind == sequence.Overlap && in.attempt.LastSeq() < state.NextSeq() {
		v.Kind = sequence.Forgotten
	}
	switch v.Kind {
	case sequence.Append:
		return operationOutput{}, false
	case sequence.Duplicate, sequence.Forgotten:
		return operationOutput{duplicate: true, offset: store.DuplicateAck(v, in.attempt).BaseOffset}, true
	default:
		return operationOutput{code: store.Refusal(&state, v, in.attempt).Code}, true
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

// linearizabilityRun is what the clients of a history have in common.
type linearizabilityRun struct {
	*testEnv
	p                   store.Partition
	pids                [linearizabilityProducers]int64
	useKeysAndConsumers bool  // there are keys and consumers, and their offsets are known
	generation          int64 // under which all commit
}

// recordConcurrentHistory lets several clients append, as the same producers and with the same keys, commit, and
// read.
func (e *testEnv) recordConcurrentHistory(p store.Partition) []porcupine.Operation {
	e.t.Helper()
	const clients, steps = 5, 14
	run := linearizabilityRun{testEnv: e, p: p, useKeysAndConsumers: e.hasCapability("keys") && e.hasCapability("consumers") && !e.factory.Traits.Gaps}
	for i := range run.pids {
		run.pids[i] = e.newProducerID()
	}
	e.expectStored(plainAppend(p, "first"), 0)
	if run.useKeysAndConsumers {
		run.generation = e.expectLeasedOffsets(newClaim(p, "c", "m"), 0).Generation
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
					ClientId: client, Input: in, Output: out,
					Call: int64(call), Return: int64(time.Since(start)),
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
		if out, ok := history[i].Output.(operationOutput); ok && out.outcomeUnknown {
			history[i].Return = end
		}
	}
	return history
}

// randomOperation picks an operation; the sequences and positions are such that every kind of answer comes
// up.
func (r *linearizabilityRun) randomOperation(random *rand.Rand) (operationInput, store.Unit) {
	if random.IntN(4) == 0 {
		return operationInput{readsPosition: r.useKeysAndConsumers && random.IntN(2) == 0}, store.Unit{}
	}
	in := operationInput{index: random.IntN(linearizabilityProducers), keyed: r.useKeysAndConsumers && random.IntN(2) == 0}
	count := 1 + random.IntN(8)/7
	epoch, base := int64(random.IntN(12)/11), int64(random.IntN(7))
	if in.keyed {
		epoch, base = -1, -1
	}
	b := Batch(fmt.Sprintf("%d.%d.%d.%d", in.index, epoch, base, random.IntN(10)/9), count)
	in.values, _ = Values(b.Bytes) // just encoded
	u := store.Unit{Appends: []store.Append{{Partition: r.p, Batch: b}}}
	if !in.keyed {
		u.Appends[0] = sequencedBatchAppend(r.p, r.pids[in.index], epoch, base, b)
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

// executeOperation does what was drawn, an append perhaps with a caller who soon gives up.
func (r *linearizabilityRun) executeOperation(in operationInput, u store.Unit, cancelEarly bool) operationOutput {
	switch {
	case in.readsPosition:
		c, err := r.Consumer(r.ctx, r.p.Topic, "c")
		if err != nil {
			return operationOutput{code: store.CodeOf(err)}
		}
		return operationOutput{committed: c.Partitions[0].NextOffset}
	case in.values == nil:
		all, err := r.Read(r.ctx, store.Read{Partition: r.p, MaxRecords: 1000, MaxBytes: 1 << 20})
		if err != nil {
			return operationOutput{code: store.CodeOf(err)}
		}
		values, _, err := decodeValuesFromOffset(all, 0, r.factory.Traits)
		if err != nil {
			r.t.Errorf("read: %v", err)
		}
		return operationOutput{log: strings.Join(values, " ") + " "}
	}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	if cancelEarly {
		go cancel()
	}
	acks, err := r.Commit(ctx, u)
	switch {
	case errors.Is(err, context.Canceled):
		return operationOutput{outcomeUnknown: true}
	case err != nil:
		return operationOutput{code: store.CodeOf(err)}
	}
	return operationOutput{duplicate: acks[0].Duplicate, offset: acks[0].BaseOffset}
}
