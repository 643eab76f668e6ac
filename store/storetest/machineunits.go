package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/store"
)

// What the random machine does with units, keys, names and consumers.

// unit sends a batch to each partition at once, often in order, sometimes on a condition.
func (m *machine) unit(rt *rapid.T) {
	var got, want store.Unit
	for number := range 2 {
		i := rapid.IntRange(0, machineProducers-1).Draw(rt, "producer")
		p := store.Partition{Topic: m.topic, Number: number}
		s := sent{partition: number, producer: i, n: rapid.IntRange(1, 3).Draw(rt, "n"), payload: "u"}
		if state, err := m.model.PartitionProducer(m.ctx, p, m.modelPIDs[i]); err == nil {
			s.epoch, s.base = state.Epoch, state.NextSeq
			if rapid.IntRange(0, 4).Draw(rt, "again") == 0 {
				s.base = state.FirstSeq
			}
		}
		a := seqOf(p, m.pids[i], s.epoch, s.base, Batch(s.payload, s.n))
		if b, err := m.model.Bounds(m.ctx, p); err == nil && rapid.Bool().Draw(rt, "condition") {
			a = ending(b.HighWatermark+int64(rapid.IntRange(0, 5).Draw(rt, "off")/5), a)
		}
		b := a
		b.Producer = &store.ProducerSeq{ID: m.modelPIDs[i], Epoch: s.epoch, BaseSeq: s.base}
		got.Appends, want.Appends = append(got.Appends, a), append(want.Appends, b)
	}
	m.both("unit", got, want)
}

// key sends a batch with one of a few keys, to any partition.
func (m *machine) key(rt *rapid.T) {
	u := store.Unit{
		Key:     &store.Key{Text: rapid.SampledFrom(machineKeys).Draw(rt, "key"), AnyPayload: rapid.IntRange(0, 5).Draw(rt, "any") == 0},
		Appends: []store.Append{plain(m.partition(rt), rapid.SampledFrom([]string{"k", "l"}).Draw(rt, "value"))},
	}
	if rapid.IntRange(0, 3).Draw(rt, "both") == 0 {
		other := store.Partition{Topic: m.topic, Number: 1 - u.Appends[0].Partition.Number}
		u.Appends = append(u.Appends, plain(other, "m"))
	}
	m.both("key "+u.Key.Text, u, u)
}

var machineKeys = []string{"a", "b", "c", "d", "e", "f"}

// both has both commit a unit, and compares the answers.
func (m *machine) both(what string, u, ofModel store.Unit) {
	got, errGot := m.e.Commit(m.ctx, u)
	want, errWant := m.model.Commit(m.ctx, ofModel)
	m.agree(what, errGot, errWant)
	m.equal(what, showRefusal(errGot, m.e.f.Traits), showRefusal(errWant, m.e.f.Traits))
	for i := range want {
		m.equal(what, m.showAck(got[i], nil), m.showAck(want[i], nil))
	}
}

// claimName raises the epoch of the last producer, or makes a new one after its name was deleted.
func (m *machine) claimName(*rapid.T) {
	got, createdGot, errGot := m.e.ClaimName(m.ctx, m.topic, "")
	want, createdWant, errWant := m.model.ClaimName(m.ctx, m.topic, "")
	m.agree("claim name", errGot, errWant)
	if createdGot != createdWant {
		m.rt.Fatalf("claim name: created %v, the model says %v", createdGot, createdWant)
	}
	m.equal("claim name", m.showName(got), m.showName(want))
	m.epoch, m.pids[machineProducers-1], m.modelPIDs[machineProducers-1] = want.Epoch, got.ID, want.ID
}

// forgetName deletes the name, once: which tombstones are dropped depends on the order of ids,
// which need not be the same in both for those that come later.
func (m *machine) forgetName(rt *rapid.T) {
	if m.forgotten {
		rt.Skip("the name has been deleted before")
	}
	m.forgotten = true
	m.agree("forget name", m.e.DeleteName(m.ctx, m.topic, ""), m.model.DeleteName(m.ctx, m.topic, ""))
}

func (m *machine) showName(n store.NamedProducer) string {
	var out strings.Builder
	fmt.Fprintf(&out, "%s of %q, epoch %d", n.Name, n.Owner, n.Epoch)
	for _, s := range n.States {
		fmt.Fprintf(&out, "\n%v %s", s.Partition, m.showProducer(s))
	}
	return out.String()
}

func (m *machine) sameName() {
	got, errGot := m.e.Name(m.ctx, m.topic)
	want, errWant := m.model.Name(m.ctx, m.topic)
	m.agree("name", errGot, errWant)
	m.equal("name", m.showName(got), m.showName(want))
}

func (m *machine) sameKeys() {
	for _, k := range machineKeys {
		at, got, errGot := m.e.Key(m.ctx, "", m.topic, k)
		atWanted, want, errWant := m.model.Key(m.ctx, "", m.topic, k)
		m.agree("look at key "+k, errGot, errWant)
		m.equal("look at key "+k, fmt.Sprint(at, m.showAck(got, nil)), fmt.Sprint(atWanted, m.showAck(want, nil)))
	}
}

// machineLease is a lease that a consumer was given.
type machineLease struct {
	consumer string
	store.Lease
}

func drawConsumer(rt *rapid.T) string {
	return rapid.SampledFrom([]string{"billing", "audit"}).Draw(rt, "consumer")
}

// claim leases partitions, if there are any.
func (m *machine) claim(rt *rapid.T) {
	c := store.Claim{
		Topic: m.topic, Consumer: drawConsumer(rt),
		Member:        rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "member"),
		MaxPartitions: rapid.IntRange(0, 2).Draw(rt, "max"),
		TTL:           time.Duration(rapid.SampledFrom([]int{1, 19, 50}).Draw(rt, "ttl")) * time.Second,
	}
	got, errGot := m.e.look(c)
	want, errWant := look(m.ctx, m.model, c)
	what := fmt.Sprintf("claim %+v", c)
	m.agree(what, errGot, errWant)
	m.equal(what, m.showLeases(got), m.showLeases(want))
	for i := range got {
		m.generations[got[i].Generation] = want[i].Generation
		m.leases = append(m.leases, machineLease{c.Consumer, got[i]})
	}
}

func (m *machine) showLeases(leases []store.Lease) string {
	var out strings.Builder
	for _, l := range leases {
		fmt.Fprintf(&out, "partition %d from %d, %d trimmed", l.Partition, l.NextOffset, l.Trimmed)
		if !m.e.f.Traits.RealTime {
			fmt.Fprintf(&out, ", until %d", l.ExpiresAt.UnixMilli())
		}
		out.WriteString("\n")
	}
	return out.String()
}

// commit commits a position, under one of the last leases as a rule, and often with an append.
func (m *machine) commit(rt *rapid.T) {
	c := store.PositionCommit{
		Partition: m.partition(rt), Consumer: drawConsumer(rt),
		NextOffset: rapid.Int64Range(0, 40).Draw(rt, "next"), Rewind: rapid.IntRange(0, 3).Draw(rt, "rewind") == 0,
	}
	if len(m.leases) > 0 && rapid.IntRange(0, 4).Draw(rt, "leased") > 0 {
		l := m.leases[len(m.leases)-min(rapid.IntRange(1, 4).Draw(rt, "back"), len(m.leases))]
		c.Partition.Number, c.Consumer, c.Generation = l.Partition, l.consumer, l.Generation
		c.NextOffset = l.NextOffset + rapid.Int64Range(0, 4).Draw(rt, "done")
	}
	u := store.Unit{Positions: []store.PositionCommit{c}}
	if rapid.Bool().Draw(rt, "append") {
		u.Appends = []store.Append{plain(m.partition(rt), "result")}
		if rapid.Bool().Draw(rt, "with key") {
			u.Key = &store.Key{Text: rapid.SampledFrom(machineKeys).Draw(rt, "key")}
		}
	}
	ofModel := u
	ofModel.Positions = slices.Clone(u.Positions)
	ofModel.Positions[0].Generation = m.generations[c.Generation]
	m.both(fmt.Sprintf("commit %+v", c), u, ofModel)
}

func (m *machine) forgetConsumer(rt *rapid.T) {
	c := drawConsumer(rt)
	m.agree("forget consumer", m.e.DeleteConsumer(m.ctx, m.topic, c, ""), m.model.DeleteConsumer(m.ctx, m.topic, c, ""))
}

func (m *machine) sameConsumers() {
	got, errGot := consumersOf(m.ctx, m.e, m.topic)
	want, errWant := consumersOf(m.ctx, m.model, m.topic)
	m.agree("consumers", errGot, errWant)
	for i := range got { // the numbers of generations are not the same in both
		for j := range got[i].Partitions {
			at := &got[i].Partitions[j]
			if in, known := m.generations[at.Generation]; known {
				at.Generation = in
			} else if i < len(want) {
				at.Generation = want[i].Partitions[j].Generation // of a commit by hand
			}
		}
	}
	m.equal("consumers", m.showConsumers(got), m.showConsumers(want))
}

func consumersOf(ctx context.Context, s store.Consumers, topic string) (out []store.Consumer, err error) {
	names, err := s.Consumers(ctx, topic)
	for _, name := range names {
		c, errOne := s.Consumer(ctx, topic, name)
		out, err = append(out, c), errors.Join(err, errOne)
	}
	return out, err
}

func (m *machine) showConsumers(all []store.Consumer) string {
	var out strings.Builder
	for _, c := range all {
		fmt.Fprintf(&out, "%s of %q\n", c.Name, c.Owner)
		for _, at := range c.Partitions {
			fmt.Fprintf(&out, "  %d at %d, lag %d, held by %q, generation %d", at.Partition, at.NextOffset, at.Lag, at.Holder, at.Generation)
			if !m.e.f.Traits.RealTime {
				fmt.Fprintf(&out, ", committed %d, until %d", at.CommittedAt.UnixMilli(), at.ExpiresAt.UnixMilli())
			}
			out.WriteString("\n")
		}
	}
	return out.String()
}
