package sequence_test

import (
	"testing"

	"github.com/oncelog/oncelog/store/sequence"
)

// world is every attempt with numbers up to these.
type world struct {
	named bool
	epoch int64
	base  int64
	count int32
}

func (w world) attempts() []sequence.Attempt {
	var all []sequence.Attempt
	for epoch := range w.epoch + 1 {
		for base := range w.base + 1 {
			for count := range w.count {
				for _, d := range []sequence.Digest{payloadA, payloadB} {
					if !w.named {
						all = append(all, try(epoch, base, count+1, d))
						continue
					}
					for claimed := range w.epoch + 1 {
						all = append(all, named(claimed, epoch, base, count+1, d))
					}
				}
			}
		}
	}

	return all
}

// payloadAt is the payload that is stored there: with both of them everywhere, the small
// world would not be small.
func payloadAt(a sequence.Attempt) sequence.Digest {
	if (a.Epoch+a.BaseSeq)%2 == 0 {
		return payloadA
	}
	return payloadB
}

// place is a state and the history that led there.
type place struct {
	state sequence.State
	twin  twin
}

// append stores a batch. Its offset and arrival follow from its sequence, so that
// histories meet again in a new epoch: else the small world would not be small.
func (p *place) append(a sequence.Attempt) place {
	offset := 1000 + 100*a.Epoch + 10*a.BaseSeq
	return place{p.state.Apply(a, offset, 2*offset), p.twin.store(a, offset, 2*offset)}
}

func (p *place) expire() place {
	at := 5000 + p.state.NextSeq()
	return place{p.state.Expire(at), p.twin.expire(at)}
}

// key tells places apart: by the state and by all that the twin will ever look at.
func (p *place) key(named bool) any {
	type key struct {
		state        sequence.State
		window       [sequence.Window]stored
		epochs       [2]stored
		mine         int64 // where the current epoch begins
		dead, reborn bool
	}

	k := key{state: p.state, dead: p.twin.expired, reborn: p.twin.lost > 0}
	copy(k.window[:], p.twin.window(named))
	copy(k.epochs[:], p.twin.epochs())

	for _, b := range p.twin.stored[p.twin.lost:] {
		if b.epoch == k.epochs[0].epoch {
			k.mine = b.first
			break
		}
	}
	return k
}

// Every history of a small world is walked to its end, and in every place that it leads to
// each attempt is made: rule and twin must agree on verdict and state. There is no bound on
// the length of a history but the world's own.
func TestSmallWorldExhaustively(t *testing.T) {
	t.Run("epochs begin anew", func(t *testing.T) {
		world{epoch: 2, base: 6, count: 2}.walk(t, sequence.Append, sequence.Duplicate, sequence.Forgotten,
			sequence.Reused, sequence.Overlap, sequence.OutOfOrder, sequence.Fenced, sequence.Expired)
	})
	t.Run("names", func(t *testing.T) {
		world{named: true, epoch: 2, base: 6, count: 2}.walk(t, sequence.Append, sequence.Duplicate,
			sequence.Forgotten, sequence.Reused, sequence.Overlap, sequence.OutOfOrder, sequence.Fenced)
	})
}

func (w world) walk(t *testing.T, expect ...sequence.Kind) {
	t.Helper()
	attempts := w.attempts()
	queue := []place{{}}
	seen := map[any]bool{queue[0].key(w.named): true}
	kinds := map[sequence.Kind]int{}
	outcomes := map[sequence.Outcome]int{}

	visit := func(p place) {
		if k := p.key(w.named); !seen[k] {
			seen[k] = true
			queue = append(queue, p)
		}
	}

	for len(queue) > 0 {
		p := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		if what := p.twin.differs(&p.state, w.named) + invariant(&p.state); what != "" {
			t.Fatalf("after %+v: %s", p.twin, what)
		}

		for _, a := range attempts {
			if a.Named && a.Claimed < p.state.Epoch() {
				continue // claimed epochs only grow
			}
			before := p.state
			got, want := sequence.Check(&p.state, a), p.twin.judge(a)
			if got != want {
				t.Fatalf("after %+v\n%+v is\n%+v, the twin says\n%+v", p.twin, a, got, want)
			}
			if p.state != before {
				t.Fatalf("after %+v\n%+v has changed the state", p.twin, a)
			}

			kinds[got.Kind]++
			outcomes[got.Outcome]++
			if got.Kind == sequence.Append && a.Digest == payloadAt(a) {
				visit(p.append(a))
			}
		}

		// A tombstone expires no more: engines ask whether the state is live. Names never do.
		if !p.twin.expired && !w.named {
			visit(p.expire())
		}
	}

	for _, k := range expect {
		if kinds[k] == 0 {
			t.Errorf("the small world never saw %v", k)
		}
	}
	if len(outcomes) != 3 {
		t.Errorf("outcomes of fenced batches: %v", outcomes)
	}
	t.Logf("%d places, verdicts %v, outcomes %v", len(seen), kinds, outcomes)
}
