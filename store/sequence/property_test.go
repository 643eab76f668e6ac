package sequence_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store/sequence"
)

// stateMachine drives Check and the model side by side, with numbers up to the maximum.
type stateMachine struct {
	state   sequence.State
	model   model
	offset  int64
	now     int64
	named   bool
	claimed int64
}

// drawNear draws a number around one of the points, or any, within 0 … Max.
func drawNear(t *rapid.T, label string, points ...int64) int64 {
	p := append([]int64{0, sequence.Max}, points...)
	n := rapid.SampledFrom(p).Draw(t, label+" near") + rapid.Int64Range(-3, 3).Draw(t, label+" by")
	if rapid.IntRange(0, 15).Draw(t, label+" anywhere") == 0 {
		n = rapid.Int64Range(0, sequence.Max).Draw(t, label)
	}
	return min(max(n, 0), sequence.Max)
}

func digests() *rapid.Generator[sequence.Digest] {
	return rapid.SampledFrom([]sequence.Digest{{}, payloadA, payloadB})
}

func counts() *rapid.Generator[int32] {
	few := rapid.Int32Range(1, 4) // Most counts are small, so that several batches can be merged into one.
	return rapid.OneOf(few, few, few, few, few, rapid.Just[int32](65_536), rapid.Just[int32](1<<31-1))
}

// clampCount reduces a count so that no sequence is above Max, as every caller of Check ensures.
func clampCount(base int64, count int32) int32 { return int32(min(int64(count), sequence.Max-base+1)) }

// attempt makes an arbitrary attempt.
func (m *stateMachine) attempt(t *rapid.T) {
	points := []int64{m.state.NextSeq(), m.state.FirstSeq()}
	for _, b := range m.model.current(m.named) {
		points = append(points, b.first)
	}
	a := sequence.Attempt{
		Epoch: drawNear(t, "epoch", m.state.Epoch(), m.claimed), BaseSeq: drawNear(t, "base", points...),
		Digest: digests().Draw(t, "digest"),
	}
	a.Count = clampCount(a.BaseSeq, counts().Draw(t, "count"))
	m.submit(t, a)
}

// appendInOrder makes the attempt that is in order, so that histories get long.
func (m *stateMachine) appendInOrder(t *rapid.T) {
	a := sequence.Attempt{
		Epoch: max(m.state.Epoch(), m.claimed), BaseSeq: m.state.NextSeq(), Digest: digests().Draw(t, "digest"),
	}
	if a.BaseSeq > sequence.Max {
		t.Skip("the epoch is used up")
	}
	a.Count = clampCount(a.BaseSeq, counts().Draw(t, "count"))
	m.submit(t, a)
}

// retry repeats a stored batch: as it was, changed, cut, grown or shifted.
func (m *stateMachine) retry(t *rapid.T) {
	if len(m.model.batches) == 0 {
		t.Skip("nothing is stored")
	}
	b := rapid.SampledFrom(m.model.batches).Draw(t, "of")

	a := sequence.Attempt{Epoch: b.epoch, BaseSeq: b.first, Count: int32(b.last - b.first + 1), Digest: b.digest}
	switch rapid.IntRange(0, 5).Draw(t, "how") {
	case 0:
		a.Digest = digests().Draw(t, "digest")
	case 1:
		a.Count = rapid.Int32Range(1, a.Count).Draw(t, "cut to")
	case 2:
		a.Count = max(a.Count, counts().Draw(t, "grown to"))
	case 3:
		a.BaseSeq = min(a.BaseSeq+1, sequence.Max)
	case 4: // merged with all that follows it, and a record less or more
		all := m.state.NextSeq() - a.BaseSeq + rapid.Int64Range(-1, 1).Draw(t, "by")
		a.Count = int32(min(max(all, 1), 1<<31-1))
	}

	a.Count = clampCount(a.BaseSeq, a.Count)
	m.submit(t, a)
}

// claim raises the epoch of a name.
func (m *stateMachine) claim(t *rapid.T) {
	if !m.named || m.claimed == sequence.Max {
		t.Skip("nothing to claim")
	}
	m.claimed++
}

func (m *stateMachine) expire(t *rapid.T) {
	if !m.state.Live() || m.named {
		t.Skip("nothing to expire")
	}
	m.state, m.model = m.state.Expire(m.now), m.model.expire(m.now)
}

func (m *stateMachine) submit(t *rapid.T, a sequence.Attempt) {
	a.Named, a.Claimed = m.named, m.claimed
	before := m.state
	got, want := sequence.Check(&m.state, a), m.model.verdict(a)
	if got != want {
		t.Fatalf("Check(%+v) =\n%+v, but the model says\n%+v", a, got, want)
	}
	if m.state != before {
		t.Fatalf("%+v has changed the state", a)
	}
	if got.Kind != sequence.Append {
		return
	}

	m.state, m.model = m.state.Apply(a, m.offset, m.now), m.model.store(a, m.offset, m.now)
	if again := sequence.Check(&m.state, a); again.Kind != sequence.Duplicate || again.Original.BaseOffset != m.offset {
		t.Fatalf("%+v was just appended at %d, but Check = %+v, want a duplicate", a, m.offset, again)
	}

	m.offset += int64(a.Count) + rapid.Int64Range(0, 1<<33).Draw(t, "records of others")
	m.now += rapid.Int64Range(0, 1<<33).Draw(t, "time passes")
}

// check verifies the state and its encoding after each step.
func (m *stateMachine) check(t *rapid.T) {
	if what := m.model.diff(&m.state, m.named) + brokenInvariant(&m.state); what != "" {
		t.Fatalf("after %+v: %s", m.model, what)
	}
	if !m.state.Exists() {
		return
	}

	b, err := m.state.AppendBinary([]byte("before"))
	if err != nil || string(b[:6]) != "before" {
		t.Fatalf("AppendBinary = %x, %v; want it to keep the prefix", b, err)
	}

	got, rest, err := sequence.DecodeState(append(b[6:], "after"...))
	if err != nil || string(rest) != "after" || got != m.state {
		t.Fatalf("decoded %+v, rest %q, %v; want %+v", got, rest, err, m.state)
	}
}

func TestCheckAgreesWithModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := stateMachine{named: rapid.Bool().Draw(t, "named")}
		if !m.named && rapid.Bool().Draw(t, "high") { // what recovery may find: an epoch that is far on
			a := attemptOf(drawNear(t, "epoch"), sequence.Max-rapid.Int64Range(4, 1<<33).Draw(t, "below the top"), 2, payloadA)
			m.state, m.model = m.state.Apply(a, 0, 0), m.model.store(a, 0, 0)
			m.offset = 2
		}
		t.Repeat(map[string]func(*rapid.T){
			"attempt": m.attempt, "goOn": m.appendInOrder, "goOnAgain": m.appendInOrder,
			"retry": m.retry, "expire": m.expire, "claim": m.claim,
			"": m.check,
		})
	})
}
