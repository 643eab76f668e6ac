package repair

import (
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/consumers"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// lostCounterGap is added to the highest value in use if a counter is lost. Deleted topics and consumers may have had
// higher values, and each restart skips up to 2³² generations.
const lostCounterGap = 1 << 45

// repairCounters makes the store-wide counters and the clock exceed every value that has been issued.
func (r *rebuild) repairCounters() error {
	var nextUID, generation int64
	if n := len(r.partitions); n > 0 {
		nextUID = int64(r.partitions[n-1].uid) + 1
	}
	for k, sealed := range r.out.rows(row.InConsumers, nil, nil) {
		var pos consumers.Position
		if err := row.DecodeSealed(k, sealed, &pos); err != nil {
			return err
		}
		generation = max(generation, pos.Generation)
	}

	if err := r.raiseCounter(layout.KeyNextUID, nextUID, nextUID+lostCounterGap); err != nil {
		return err
	}
	if err := r.raiseCounter(layout.KeyGeneration, generation, generation+lostCounterGap); err != nil {
		return err
	}
	if err := r.raiseCounter(layout.KeyErased, 0, r.latest); err != nil {
		return err
	}

	return r.out.put(row.InMeta, []byte(layout.KeyClock), row.Encode(clock.Row{Last: r.latest, Jumps: r.clockJumps}))
}

func (r *rebuild) readClock() error {
	var saved clock.Row
	_, err := row.Read(r.out.buckets[row.InMeta], []byte(layout.KeyClock), &saved)
	r.latest, r.clockJumps = max(r.latest, saved.Last), saved.Jumps
	return err
}

func (r *rebuild) raiseCounter(name string, atLeast, ifLost int64) error {
	var value int64
	found, err := row.Read(r.out.buckets[row.InMeta], []byte(name), &value)
	if err != nil {
		return err
	}
	if !found && r.lostRows[row.InMeta] {
		value = ifLost
	}
	return r.out.put(row.InMeta, []byte(name), row.Encode(max(value, atLeast)))
}
