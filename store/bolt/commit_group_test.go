package bolt_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

func TestNewTopicsShareAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	old := r.createTopic("old", nil)

	create := func(name string, partitions int) func() error {
		return func() error {
			_, err := r.CreateTopic(ctx, name, partitions, store.DefaultConfig())
			return err
		}
	}

	codes := r.inOneGroup(
		create("a", 2), r.committing(store.Unit{Appends: []store.Append{plain(old, 1)}}), create("b", 3), create("a", 1),
		create("c", 1),
	)
	if want := []store.Code{"", "", "", store.CodeTopicExists, ""}; !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}

	r.createTopic("later", nil)
	for name, partitions := range map[string]int{"a": 2, "b": 3, "c": 1, "later": 1} {
		for n := range partitions { // each is a partition of its own
			if offset := r.mustAppend(plain(store.Partition{Topic: name, Number: n}, n)); offset != 0 {
				t.Errorf("the first record of %s/%d is at offset %d, want 0", name, n, offset)
			}
		}
	}
	r.restart(r.crash)
}

// TestClaimsShareAGroup checks that each claim sees the consumer, the leases, the positions and the records of the
// requests before it.
func TestClaimsShareAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 3, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	part := func(n int) store.Partition { return store.Partition{Topic: "t", Number: n} }
	for n := range 2 {
		r.mustAppend(plain(part(n), 1))
		r.mustAppend(plain(part(n), 1))
	}

	var got [5][]store.Lease
	codes := r.inOneGroup(
		r.claiming(store.Claim{Principal: "alice", Member: "a", Start: []int64{0, 1}}, &got[0]),
		r.claiming(store.Claim{Principal: "bob", Member: "thief"}, &got[1]),
		r.claiming(store.Claim{Principal: "alice", Member: "b", Start: []int64{2, 2}}, &got[2]),
		r.committing(store.Unit{Appends: []store.Append{plain(part(2), 1)}}),
		r.claiming(store.Claim{Principal: "alice", Member: "c"}, &got[3]),
		r.claiming(store.Claim{Principal: "alice", Member: "d"}, &got[4]),
	)

	if want := []store.Code{"", store.CodeForbidden, "", "", "", ""}; !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}

	describe := func() (out []string) {
		for _, leases := range got {
			text := ""
			for _, l := range leases {
				text += fmt.Sprintf("%d@%d#%d", l.Partition, l.NextOffset, l.Generation)
			}
			out = append(out, text)
		}
		return out
	}

	if want := []string{"0@0#1", "", "1@1#2", "2@0#3", ""}; !slices.Equal(describe(), want) {
		t.Fatalf("leases %q, want %q", describe(), want)
	}

	commit := func(partition int, next, generation int64) func() error {
		return r.committing(store.Unit{Principal: "alice", Positions: []store.PositionCommit{
			{Partition: part(partition), Consumer: "c", NextOffset: next, Generation: generation},
		}})
	}

	codes = r.inOneGroup(commit(0, 1, 1), r.claiming(store.Claim{Principal: "alice", Member: "a"}, &got[0]), commit(0, 2, 1))
	if want := []store.Code{"", "", store.CodeConsumerFenced}; !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}
	if lease := describe()[0]; lease != "0@1#4" {
		t.Errorf("got lease %s, want 0@1#4", lease)
	}

	r.restart(r.crash)
	c, err := r.Consumer(ctx, "t", "c")
	if err != nil || c.Owner != "alice" {
		t.Fatalf("Consumer = %+v, %v; want the owner alice", c, err)
	}

	for i, holder := range []string{"a", "b", "c"} {
		if c.Partitions[i].Holder != holder {
			t.Errorf("got %+v, want holder %s", c.Partitions[i], holder)
		}
	}
}

// TestOwnerlessConsumerGetsOneOwner checks that if two principals claim a consumer without an owner in one commit
// group, the first becomes its owner.
func TestOwnerlessConsumerGetsOneOwner(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	r.createTopic("t", nil)
	var none [3][]store.Lease
	if err := r.claiming(store.Claim{Member: "m"}, &none[0])(); err != nil {
		t.Fatal(err)
	}

	codes := r.inOneGroup(
		r.claiming(store.Claim{Principal: "alice", Member: "m"}, &none[0]),
		r.claiming(store.Claim{Principal: "bob", Member: "m"}, &none[1]),
		r.claiming(store.Claim{Member: "m"}, &none[2]),
	)

	if want := []store.Code{"", store.CodeForbidden, store.CodeForbidden}; !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}
}
