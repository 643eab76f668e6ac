package storetest

import (
	"crypto/rand"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

func testFences(t *testing.T, f Factory) {
	for name, test := range map[string]func(*fenceEnv){
		"replaced":      testFenceRefusesOtherEpochs,
		"retry":         testFenceIsCheckedAfterDuplicates,
		"key":           testFenceIsNotPartOfRetry,
		"no-name":       testFenceNeedsName,
		"owner":         testFenceBelongsToOwner,
		"unknown-topic": testFenceIsCheckedBeforeUnknownTopic,
		"restart":       testFenceSurvivesRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := &fenceEnv{testEnv: newTestEnv(t, f), name: "n" + rand.Text()}
			e.skipUnlessSupported("fence", "names", "keys", "transactions")
			e.p = e.createNamedTopic("fenced", 2)
			test(e)
		})
	}
}

type fenceEnv struct {
	*testEnv
	name string          // a random producer name, because a cluster keeps the names of earlier tests
	p    store.Partition // the first of two partitions
}

func (e *fenceEnv) claim(wantEpoch int64) *store.Fence {
	e.t.Helper()
	return &store.Fence{ID: e.claimProducerName(e.name, wantEpoch).ID, Epoch: wantEpoch}
}

// keyedWrite returns an append of one record whose value is also its idempotency key.
func (e *fenceEnv) keyedWrite(f *store.Fence, value string) store.Unit {
	return store.Unit{Fence: f, Key: &store.Key{Text: value}, Appends: []store.Append{plainAppend(e.p, value)}}
}

func (e *fenceEnv) expectAcknowledged(u store.Unit, wantDuplicate bool) {
	e.t.Helper()
	acks, err := e.Commit(e.ctx, u)
	if err != nil || acks[0].Duplicate != wantDuplicate {
		e.t.Fatalf("write with fence %+v: %+v, %v; want success, duplicate %t", u.Fence, acks, err, wantDuplicate)
	}
}

func (e *fenceEnv) expectRefusedByFence(u store.Unit, currentEpoch *int64) *store.SequenceError {
	e.t.Helper()
	_, err := e.Commit(e.ctx, u)
	d := e.expectErrorCode("write with an invalid fence", err, store.CodeProducerFenced).Sequence
	if d == nil || !d.ByFence || !equalInt64Pointers(d.CurrentEpoch, currentEpoch) {
		e.t.Fatalf("write with fence %+v: %v, %+v; want ByFence, and the name's epoch if it has one", u.Fence, err, d)
	}
	return d
}

// testFenceRefusesOtherEpochs tries each kind of write. A refusal uses up neither a key nor a sequence number.
func testFenceRefusesOtherEpochs(e *fenceEnv) {
	old, current := e.claim(0), e.claim(1)
	unclaimed := &store.Fence{ID: old.ID, Epoch: 2}

	second := store.Partition{Topic: e.p.Topic, Number: 1}
	for _, u := range []store.Unit{
		e.keyedWrite(nil, "keyed"),
		{Appends: []store.Append{plainAppend(e.p, "plain")}},
		{Appends: []store.Append{idempotentBatchAppend(e.p, e.newProducerID(), 0, 0, Texts("another ID"))}},
		{Key: &store.Key{Text: e.name}, Appends: []store.Append{plainAppend(e.p, "a"), plainAppend(second, "b")}},
	} {
		for _, invalid := range []*store.Fence{old, unclaimed} {
			u.Fence = invalid
			e.expectRefusedByFence(u, &current.Epoch)
		}
		u.Fence = current
		e.expectAcknowledged(u, false)
	}

	if n := e.claimProducerName(e.name, 2); len(n.States) != 0 {
		e.t.Errorf("the producer has the sequence states %+v, want none", n.States)
	}
}

func testFenceIsCheckedAfterDuplicates(e *fenceEnv) {
	old := e.claim(0)
	e.expectAcknowledged(e.keyedWrite(old, "before"), false)

	current := e.claim(1)
	e.expectAcknowledged(e.keyedWrite(old, "before"), true)
	if d := e.expectRefusedByFence(e.keyedWrite(old, "after"), &current.Epoch); d.Outcome != sequence.NotApplied {
		e.t.Errorf("the refusal has the outcome %v, want NotApplied", d.Outcome)
	}
	e.expectValues(e.p, 0, "before")
}

// testFenceIsNotPartOfRetry checks that an idempotency key outlives the producer that used it first.
func testFenceIsNotPartOfRetry(e *fenceEnv) {
	e.expectAcknowledged(e.keyedWrite(e.claim(0), "a"), false)
	e.expectAcknowledged(e.keyedWrite(e.claim(1), "a"), true)
	e.expectAcknowledged(e.keyedWrite(nil, "a"), true)
	e.expectValues(e.p, 0, "a")
}

func testFenceNeedsName(e *fenceEnv) {
	e.expectRefusedByFence(e.keyedWrite(&store.Fence{ID: e.newProducerID()}, "unnamed"), nil)

	old := e.claim(0)
	if err := e.DeleteName(e.ctx, e.name, e.principal); err != nil {
		e.t.Fatal(err)
	}
	e.expectRefusedByFence(e.keyedWrite(old, "deleted"), nil)

	// The new producer has the same name and epoch, but another ID.
	e.expectAcknowledged(e.keyedWrite(e.claim(0), "new"), false)
	e.expectRefusedByFence(e.keyedWrite(old, "recreated"), nil)
	e.expectValues(e.p, 0, "new")
}

// testFenceBelongsToOwner checks that another principal can neither use a claim, nor find out whether it is current.
func testFenceBelongsToOwner(e *fenceEnv) {
	e.principal = "alice"
	for _, f := range []*store.Fence{e.claim(0), e.claim(1)} {
		u := e.keyedWrite(f, "a")
		u.Principal = "bob"
		_, err := e.Commit(e.ctx, u)
		e.expectErrorCode("write with another principal's fence", err, store.CodeForbidden)
	}

	own := e.keyedWrite(e.claim(2), "b")
	own.Principal = "alice"
	e.expectAcknowledged(own, false)
	e.expectValues(e.p, 0, "b")
}

// testFenceIsCheckedBeforeUnknownTopic checks that a replaced producer does not get the error upon which a server
// creates a topic automatically.
func testFenceIsCheckedBeforeUnknownTopic(e *fenceEnv) {
	old, current := e.claim(0), e.claim(1)
	e.p.Topic = "missing"
	e.expectRefusedByFence(e.keyedWrite(old, "a"), &current.Epoch)

	_, err := e.Commit(e.ctx, e.keyedWrite(current, "a"))
	e.expectErrorCode("write of the current producer", err, store.CodeUnknownTopic)
}

func testFenceSurvivesRestart(e *fenceEnv) {
	if e.factory.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}

	old, current := e.claim(0), e.claim(1)
	e.restartEngine(true)
	e.expectRefusedByFence(e.keyedWrite(old, "old"), &current.Epoch)
	e.expectAcknowledged(e.keyedWrite(current, "current"), false)
}

// randomFence draws the named producer's latest claim, the one before, or no fence. The engine and the reference model
// have different IDs for that producer.
func (m *modelTester) randomFence(rt *rapid.T) (forEngine, forModel *store.Fence) {
	if !m.hasAllCapabilities || !m.e.hasCapability("fence") || rapid.Bool().Draw(rt, "unfenced") {
		return nil, nil
	}

	const named = modelTestProducers - 1
	epoch := max(0, m.namedProducerEpoch-rapid.Int64Range(0, 1).Draw(rt, "claims ago"))
	return &store.Fence{ID: m.pids[named], Epoch: epoch}, &store.Fence{ID: m.modelPIDs[named], Epoch: epoch}
}
