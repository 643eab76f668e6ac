package bolt_test

import (
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// The other requests of the group take effect before its deletions, wherever they are in the queue.
func TestDeletionsShareAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	deleted, kept := r.createTopic("t", nil), r.createTopic("kept", nil)
	r.createTopic("closed", nil)

	deleting := func(name string) func() error { return func() error { return r.DeleteTopic(ctx, name) } }
	closing := func() error {
		_, err := r.CloseTopic(ctx, "closed")
		return err
	}
	var leases []store.Lease

	codes := r.inOneGroup(
		deleting("t"), deleting("closed"), closing,
		r.committing(store.Unit{Appends: []store.Append{plain(deleted, 1), plain(kept, 1)}}),
		r.claiming(store.Claim{Member: "a"}, &leases),
		deleting("t"), deleting("missing"),
	)

	want := []store.Code{"", "", "", "", "", store.CodeUnknownTopic, store.CodeUnknownTopic}
	if !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}
	for _, end := range []func(){r.crash, r.close} {
		r.restart(end)

		for _, name := range []string{"t", "closed"} {
			if _, err := r.Topic(ctx, name); store.CodeOf(err) != store.CodeUnknownTopic {
				t.Errorf("after a restart, Topic(%q) returns %v, want an unknown topic", name, err)
			}
		}
		if got := r.bounds(kept).HighWatermark; got != 1 {
			t.Errorf("the remaining topic has %d records, want 1", got)
		}
	}
}
