package letters

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A push's dead letters are closed one by one, which can fill the states to their last byte.
func TestFullStatesStillTakeTheOldestDeadLetter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDeadTopic(t, 1)
		d.add(0, "c", 0, 1)
		time.Sleep(time.Millisecond)
		for first := int64(1); first < 36_000; first += 1000 {
			d.add(0, "c", first, 1000)
		}

		// Close every other dead letter from offset 10 on, until the states reach into their reserve.
		full := d.resolve(nil, 10, Resent)
		for offset, size := int64(12), full.encodedBytes(); size <= maxUnreservedBytes+100; offset += 2 {
			r := offsetRangeState{offset, offset, Resent}
			text, _ := r.MarshalJSON()
			full.Resolved[0], size = append(full.Resolved[0], r), size+len(text)+1
		}

		view := d.consumerView(full)
		if _, fits := view.Fit(d.resolve(full, 5, Resent)); fits {
			t.Error("a newer dead letter fits, want the reserve to stay free")
		}
		if _, fits := view.Fit(d.resolve(full, 0, Resent)); !fits {
			t.Error("the oldest dead letter does not fit, want it to use the reserve")
		}
		if _, fits := view.Fit(d.resolve(full, 11, Resent)); !fits {
			t.Error("a dead letter that joins two ranges does not fit, want it to free space")
		}
		if _, fits := view.Fit(view.FlagErased([]Position{{Offset: 5}})); !fits {
			t.Error("the flag of an erased record does not fit, want it to use the reserve")
		}
	})
}

func TestMergedRangesAreDismissedForOlderReleases(t *testing.T) {
	t.Parallel()
	d, states := newDeadTopic(t, 1), &States{}
	d.add(0, "c", 0, 5)
	for record, state := range map[int64]State{0: Resent, 1: Dismissed, 2: Resent, 4: Resent} {
		states = d.resolve(states, record, state)
	}

	merged := roundTrip(t, d.consumerView(states).mergeResolvedRanges(states)).Resolved[0]
	if want := []offsetRangeState{{0, 2, ResentOrDismissed}, {4, 4, Resent}}; !slices.Equal(merged, want) {
		t.Fatalf("got the ranges %v, want %v", merged, want)
	}

	text, _ := json.Marshal(merged[0])
	var older [3]int64
	if err := json.Unmarshal(text, &older); err != nil || State(older[2]) != Dismissed {
		t.Errorf("an older release reads %v and %v, want the state Dismissed", older, err)
	}
}

func TestSpareBytesCountTheStoredForm(t *testing.T) {
	t.Parallel()
	spareOf := func(text string) (spare, stored int) {
		states := ParseStates([]byte(text))
		encoded, err := json.Marshal(states)
		if err != nil {
			t.Fatal(err)
		}
		return new(Snapshot).ConsumerView(Owner{}, states).SpareBytes(), len(encoded)
	}

	emptySpare, emptyStored := spareOf(`{}`)
	spare, stored := spareOf(`{"worker":true,"runs":{"0":[[0,0,1],[9,10,2],[99,123456789012,2,4]],"1":[],"12":null},` +
		`"erased":{"3":[[1,2,3],[1000,1000,3]]}}`)
	if got, want := emptySpare-spare, stored-emptyStored; got != want || want == 0 {
		t.Errorf("the ranges count as %d bytes, want %d", got, want)
	}
}
