package bolt_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// TestRandomUse runs random operations with limits that are often reached. After each restart the store
// must pass Check. At the end a backup of it is restored.
func TestRandomUse(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)

	for round := range uint64(5) {
		rnd := rand.New(rand.NewPCG(seed, round))
		o := bolt.Options{MaxProducers: 12, MaxTombstones: 5}
		o = bolt.WithEnoughFree(bolt.WithSliceKeys(o, 6), 1+rnd.IntN(2)<<20) // garbage stays, or is deleted

		u := randomUser{rig: newRig(t, o), rnd: rnd, keys: map[string]int64{}}
		for range 600 {
			if err := u.step(); err != nil {
				t.Error(err)
			}
			if t.Failed() {
				t.FailNow()
			}
		}
		u.restore(u.takeBackup()).expect()
	}
}

// randomUser runs random operations.
type randomUser struct {
	*rig
	rnd          *rand.Rand
	made         int // topics
	parts        []store.Partition
	producers    []*randomProducer
	keys         map[string]int64 // where each was stored
	keepsRunning bool             // the store is never restarted
}

type randomProducer struct {
	pid, epoch int64
	next       map[store.Partition]int64
}

func (u *randomUser) step() error {
	switch n := u.rnd.IntN(40); {
	case n == 0 || len(u.parts) == 0:
		u.made++
		u.parts = append(u.parts, u.createTopic(fmt.Sprint("t", u.made), func(c *store.Config) {
			c.SegmentBytes, c.MaxProducers = store.MinSegmentBytes, 4
		}))
	case n == 1:
		i := u.rnd.IntN(len(u.parts))
		p := u.parts[i]
		u.parts = slices.Delete(u.parts, i, i+1)
		delete(u.stored, p)
		return u.DeleteTopic(ctx, p.Topic)
	case n < 4 || len(u.producers) == 0:
		u.producers = append(u.producers, &randomProducer{pid: u.newPID(), next: map[store.Partition]int64{}})
	case n < 6:
		p := u.parts[u.rnd.IntN(len(u.parts))]
		_, err := u.Trim(ctx, p, u.rnd.Int64N(u.bounds(p).HighWatermark+1))
		return err
	case n == 6 && !u.keepsRunning:
		u.restart(u.crash)
	case n == 7 && !u.keepsRunning:
		u.restart(u.close)
	case n == 8:
		_, err := u.TakeSnapshots(ctx, store.SnapshotFilter{})
		return err
	case n == 9:
		list, err := u.Snapshots(ctx, store.SnapshotFilter{})
		if len(list) > 0 {
			sn := list[u.rnd.IntN(len(list))]
			err = errors.Join(err, u.DeleteSnapshot(ctx, sn.Partition, sn.Offset))
		}
		return err
	case n == 10:
		return u.Sweep(ctx)
	case n == 11:
		return u.Checkpoint()
	case n < 20:
		return u.withKey()
	default:
		return u.transact()
	}

	return nil
}

// withKey uses an idempotency key, which may be an old one.
func (u *randomUser) withKey() error {
	p := u.parts[u.rnd.IntN(len(u.parts))]
	key := fmt.Sprint(p.Topic, "/", u.rnd.IntN(40))
	acks, err := u.Commit(ctx, store.Unit{
		Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: p, Batch: storetest.Texts(key)}},
	})
	if err != nil {
		return err
	}
	if at, used := u.keys[key]; used != acks[0].Duplicate || used && at != acks[0].BaseOffset {
		return fmt.Errorf("key %s (used before: %v, at offset %d): got the contradicting %+v", key, used, at, acks[0])
	}
	u.keys[key] = acks[0].BaseOffset
	return nil
}

// transact appends to some partitions at once.
func (u *randomUser) transact() error {
	pr := u.producers[u.rnd.IntN(len(u.producers))]
	var appends []store.Append
	for _, i := range u.rnd.Perm(len(u.parts))[:1+u.rnd.IntN(min(3, len(u.parts)))] {
		appends = append(appends, idempotent(u.parts[i], pr.pid, pr.epoch, pr.next[u.parts[i]], 1+u.rnd.IntN(3)))
	}

	acks, err := u.commit(appends...)
	if code := store.CodeOf(err); code == store.CodeProducerExpired || code == store.CodeOutOfOrderSequence {
		pr.epoch, pr.next = pr.epoch+1, map[store.Partition]int64{}
		return nil
	}

	for i, ack := range acks {
		if ack.Duplicate {
			return fmt.Errorf("first append of %+v = %+v, want no duplicate", appends[i].Producer, ack)
		}
		pr.next[appends[i].Partition] = ack.NextSeq
	}
	return err
}
