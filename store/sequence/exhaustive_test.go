package sequence_test

import (
	"testing"

	"github.com/oncelog/oncelog/store/sequence"
)

// searchSpace is the set of all attempts whose epoch, base sequence and count are at most these.
type searchSpace struct {
	named bool
	epoch int64
	base  int64
	count int32
}

func (s searchSpace) attempts() []sequence.Attempt {
	var all []sequence.Attempt
	for epoch := range s.epoch + 1 {
		for base := range s.base + 1 {
			for count := range s.count {
				for _, d := range []sequence.Digest{payloadA, payloadB} {
					if !s.named {
						all = append(all, attemptOf(epoch, base, count+1, d))
						continue
					}
					for claimed := range s.epoch + 1 {
						all = append(all, namedAttempt(claimed, epoch, base, count+1, d))
					}
				}
			}
		}
	}

	return all
}

// payloadAt returns the one payload that the search stores at a sequence. Storing both everywhere would make the
// search too large.
func payloadAt(a sequence.Attempt) sequence.Digest {
	if (a.Epoch+a.BaseSeq)%2 == 0 {
		return payloadA
	}
	return payloadB
}

// searchNode is a state, and the model with the history that led to it.
type searchNode struct {
	state sequence.State
	model model
}

// append stores a batch. Its offset and arrival time follow from its sequence, so that histories converge in a new
// epoch. Otherwise the search would be too large.
func (p *searchNode) append(a sequence.Attempt) searchNode {
	offset := 1000 + 100*a.Epoch + 10*a.BaseSeq
	return searchNode{p.state.Apply(a, offset, 2*offset), p.model.store(a, offset, 2*offset)}
}

func (p *searchNode) expire() searchNode {
	at := 5000 + p.state.NextSeq()
	return searchNode{p.state.Expire(at), p.model.expire(at)}
}

// key identifies a node by its state and by everything that the model can still look at.
func (p *searchNode) key(named bool) any {
	type key struct {
		state                   sequence.State
		window                  [sequence.Window]modelBatch
		epochs                  [2]modelBatch
		epochStart              int64 // where the current epoch begins
		expiredNow, expiredEver bool
	}

	k := key{state: p.state, expiredNow: p.model.expired, expiredEver: p.model.beforeExpiry > 0}
	copy(k.window[:], p.model.window(named))
	copy(k.epochs[:], p.model.epochs())

	for _, b := range p.model.batches[p.model.beforeExpiry:] {
		if b.epoch == k.epochs[0].epoch {
			k.epochStart = b.first
			break
		}
	}
	return k
}

// The test visits every state that small attempts can reach, and makes every attempt in each. Check and the model must
// agree on the verdict and the state. Only the search space limits the length of a history.
func TestCheckAgreesWithModelExhaustively(t *testing.T) {
	t.Run("epochs begin anew", func(t *testing.T) {
		searchSpace{epoch: 2, base: 6, count: 2}.walk(t, sequence.Append, sequence.Duplicate, sequence.Forgotten,
			sequence.Reused, sequence.Overlap, sequence.OutOfOrder, sequence.Fenced, sequence.Expired)
	})
	t.Run("names", func(t *testing.T) {
		searchSpace{named: true, epoch: 2, base: 6, count: 2}.walk(t, sequence.Append, sequence.Duplicate,
			sequence.Forgotten, sequence.Reused, sequence.Overlap, sequence.OutOfOrder, sequence.Fenced)
	})
}

func (s searchSpace) walk(t *testing.T, expect ...sequence.Kind) {
	t.Helper()
	attempts := s.attempts()
	queue := []searchNode{{}}
	seen := map[any]bool{queue[0].key(s.named): true}
	kinds := map[sequence.Kind]int{}
	outcomes := map[sequence.Outcome]int{}

	visit := func(p searchNode) {
		if k := p.key(s.named); !seen[k] {
			seen[k] = true
			queue = append(queue, p)
		}
	}

	for len(queue) > 0 {
		p := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		if what := p.model.diff(&p.state, s.named) + brokenInvariant(&p.state); what != "" {
			t.Fatalf("after %+v: %s", p.model, what)
		}

		for _, a := range attempts {
			if a.Named && a.Claimed < p.state.Epoch() {
				continue // claimed epochs only grow
			}
			before := p.state
			got, want := sequence.Check(&p.state, a), p.model.verdict(a)
			if got != want {
				t.Fatalf("after %+v\nCheck(%+v) =\n%+v, but the model says\n%+v", p.model, a, got, want)
			}
			if p.state != before {
				t.Fatalf("after %+v\n%+v has changed the state", p.model, a)
			}

			kinds[got.Kind]++
			outcomes[got.Outcome]++
			if got.Kind == sequence.Append && a.Digest == payloadAt(a) {
				visit(p.append(a))
			}
		}

		// Engines expire only live states, so a tombstone does not expire again. Named producers never expire.
		if !p.model.expired && !s.named {
			visit(p.expire())
		}
	}

	for _, k := range expect {
		if kinds[k] == 0 {
			t.Errorf("the search never got the verdict %v", k)
		}
	}
	if len(outcomes) != 3 {
		t.Errorf("fenced batches had the outcomes %v, want all three", outcomes)
	}
	t.Logf("%d nodes, verdicts %v, outcomes %v", len(seen), kinds, outcomes)
}
