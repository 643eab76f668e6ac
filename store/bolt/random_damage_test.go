package bolt_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var (
	damageRounds = flag.Int("damage.rounds", testrun.Size(40, 100), "rounds of TestRandomDamage")
	damageSeed   = flag.Uint64("damage.seed", 0, "seed of TestRandomDamage; 0: one of the time")
)

// TestRandomDamage damages a store at a random place in a random way: flipped bits, torn, lost, swapped
// or old pages, or a lost end. Check must find all damage that makes a difference. The engine may refuse
// to start. If it starts, a read must return the stored record or an error, and partitions in service
// must work, also after a restart.
func TestRandomDamage(t *testing.T) {
	t.Parallel()
	seed := *damageSeed
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}

	t.Logf("-damage.seed %d", seed)
	d := newDamagedStore(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for round := range *damageRounds {
		if d.damage(rnd) {
			d.what = fmt.Sprintf("round %d, %s", round, d.what)
			d.examine()
		}
		if t.Failed() {
			break
		}
	}
	t.Log(d.counts)
}

// damagedStore is a store that the test damages.
type damagedStore struct {
	*rig
	states []damagedState
	now    *damagedState
	what   string // describes the damage
	file   string
	bytes  []byte
	counts map[string]int
}

// damagedState is a store that was closed or killed.
type damagedState struct {
	files, old map[string][]byte // now, and at an earlier time
	want       map[store.Partition]partitionContents
	wasKilled  bool
}

// partitionContents is the contents of a partition.
type partitionContents struct {
	store.Bounds
	batches map[int64]string
	pid     int64
	next    int64
}

func newDamagedStore(t *testing.T) *damagedStore {
	t.Helper()
	d := &damagedStore{rig: newRigIn(t, t.TempDir(), bolt.Options{}), counts: map[string]int{}}
	pids, next := map[store.Partition]int64{}, map[store.Partition]int64{}
	var parts []store.Partition
	for _, name := range []string{"alpha", "beta"} {
		c := store.DefaultConfig()
		c.SegmentBytes = 16 << 10
		if _, err := d.CreateTopic(ctx, name, 2, c); err != nil {
			t.Fatal(err)
		}
		for n := range 2 {
			p := store.Partition{Topic: name, Number: n}
			parts = append(parts, p)
			pids[p] = d.newPID()
		}
	}

	scratch := d.createTopic("scratch", nil)
	fill := func(count int) {
		for range count {
			for _, p := range parts {
				a := idempotent(p, pids[p], 0, next[p], 2)
				if next[p]%14 == 0 {
					a.Batch = storetest.Texts(strings.Repeat(fmt.Sprint(next[p], p), 2000), "short")
				}
				d.mustAppend(a)
				next[p] += 2
			}
		}

		other := d.newPID()
		for _, p := range parts {
			d.mustAppend(idempotent(p, other, 0, 0, 1))
			if err := d.ExpireProducer(ctx, p, other); err != nil {
				t.Fatal(err)
			}
		}
	}

	state := func(old map[string][]byte, wasKilled bool) {
		s := damagedState{files: d.readFiles(), old: old, want: map[store.Partition]partitionContents{}, wasKilled: wasKilled}
		d.open()
		for _, p := range parts {
			e := partitionContents{Bounds: d.bounds(p), batches: map[int64]string{}, pid: pids[p], next: next[p]}
			for _, b := range d.stored[p] {
				e.batches[b.base] = string(b.Batch.Bytes)
			}
			s.want[p] = e
		}

		d.crash()
		d.replaceFiles(s.files)
		d.open()
		d.states = append(d.states, s)
	}

	fill(15)
	d.crash()
	old := d.readFiles()
	d.open()
	fill(10)
	if _, err := d.Trim(ctx, store.Partition{Topic: "beta"}, 30); err != nil {
		t.Fatal(err)
	}

	d.close()
	state(old, false)
	fill(5)
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}

	fill(5)
	d.mustAppend(plain(scratch, 1)) // damage to the last frame cannot be told from a torn one
	d.crash()
	state(old, true)
	d.crash()
	return d
}

// pageLen returns the length of the pages of a file.
func pageLen(name string) int {
	if name == "oncelog.db" {
		return boltfile.PageSize
	}
	return 4096
}

// damage damages a file, and reports whether anything has changed.
func (d *damagedStore) damage(rnd *rand.Rand) bool {
	d.now = &d.states[rnd.IntN(len(d.states))]
	d.file = []string{"oncelog.db", "oncelog.db", "journal.0", "journal.1", "journal.2"}[rnd.IntN(5)]
	was, old := d.now.files[d.file], d.now.old[d.file]
	d.bytes = bytes.Clone(was)
	size := pageLen(d.file)
	pages := len(was) / size

	n := rnd.IntN(pages)
	page := func(n int) []byte { return d.bytes[n*size : (n+1)*size] }
	switch rnd.IntN(8) {
	default:
		bit := rnd.IntN(8 * pages * size)
		d.what = fmt.Sprintf("bit %d flipped", bit)
		d.bytes[bit/8] ^= 1 << (bit % 8)
	case 1: // in the header of a page, where it does most harm
		bit := rnd.IntN(8 * 64)
		d.what = fmt.Sprintf("bit %d of page %d flipped", bit, n)
		page(n)[bit/8] ^= 1 << (bit % 8)
	case 2:
		from, to := rnd.IntN(size), rnd.IntN(size)
		d.what = fmt.Sprintf("bytes %d to %d of page %d made 0", min(from, to), max(from, to), n)
		clear(page(n)[min(from, to):max(from, to)])
	case 3:
		m := rnd.IntN(pages)
		d.what = fmt.Sprintf("pages %d and %d swapped", n, m)
		first := bytes.Clone(page(n))
		copy(page(n), page(m))
		copy(page(m), first)
	case 4, 5:
		from := 512 * rnd.IntN(size/512)
		d.what = fmt.Sprintf("page %d as it was before from byte %d on", n, from)
		if (n+1)*size <= len(old) {
			copy(page(n)[from:], old[n*size+from:])
		}
	case 6:
		end := rnd.IntN(pages * size)
		if d.file != "oncelog.db" { // where a lost end looks like one that was never written
			end = rnd.IntN(size)
		}
		d.what = fmt.Sprintf("cut off at byte %d", end)
		d.bytes = d.bytes[:end]
	}

	d.what = d.file + ": " + d.what
	return !bytes.Equal(d.bytes, was)
}

// examine checks, opens and reads a damaged store, twice.
func (d *damagedStore) examine() {
	d.counts["damages"]++
	d.log.b.Reset()
	d.replaceFiles(d.now.files, map[string][]byte{d.file: d.bytes})
	rep, err := bolt.Check(d.dir, nil)
	found := err != nil || len(rep.Problems) > 0
	if found {
		d.counts["found"]++
	}

	want := maps.Clone(d.now.want)
	for start := range 2 {
		s, err := bolt.Open(d.dir, d.opts)
		if err != nil {
			d.counts["refused"]++
			if !found {
				d.t.Errorf("%s: start %d: Check found nothing, but Open = %v", d.what, start, err)
			}
			// A damaged bbolt file can fall back to the moment when it was closed.
			if start == 0 && d.now.wasKilled && d.file != "oncelog.db" && strings.Contains(err.Error(), removeJournalAdvice) {
				d.t.Errorf("%s: start %d: Open = %v, want no advice that destroys the newest records", d.what, start, err)
			}
			return
		}

		faults := int(s.Stats().OutOfService)
		for p, e := range want {
			faults += d.read(s, p, &e)
			faults += d.appendNext(s, p, &e)
			want[p] = e
		}
		if faults > 0 && !found {
			d.t.Errorf("%s: start %d: Check found nothing, but the engine had %d faults", d.what, start, faults)
		}

		_ = s.Close() // it may have read a damaged page
		if d.t.Failed() {
			d.t.Logf("check: %+v, %v", rep, err)
			d.t.Logf("the engine: %s", &d.log)
			return
		}
	}
}

// read reads every batch of a partition and returns how many cannot be read. The others must be as they
// were stored.
func (d *damagedStore) read(s *bolt.Store, p store.Partition, e *partitionContents) (faults int) {
	for offset := e.Earliest; offset < e.HighWatermark; offset++ {
		got, err := s.Read(ctx, store.Read{Partition: p, Offset: offset, MaxRecords: 1, MaxBytes: 1})
		switch code := store.CodeOf(err); {
		case code == store.CodeRecordsDamaged, code == store.CodeUnknownTopic && s.Stats().OutOfService > 0:
			d.counts["unread"]++
			faults++
			continue
		case err != nil || len(got.Batches) == 0:
			d.t.Errorf("%s: %v: Read at %d = %d batches, %v; want a batch or records-damaged", d.what, p, offset, len(got.Batches), err)
			return faults
		}

		b := got.Batches[0]
		if string(b.Bytes) != e.batches[b.BaseOffset] || b.LastOffset < offset || b.BaseOffset > offset {
			d.t.Errorf("%s: %v: read at %d gives a batch of %d to %d that is not what was stored",
				d.what, p, offset, b.BaseOffset, b.LastOffset)
		}

		d.counts["read"]++
		offset = b.LastOffset
	}

	return faults
}

// appendNext expects a partition in service to know its producer and to accept the next batch.
func (d *damagedStore) appendNext(s *bolt.Store, p store.Partition, e *partitionContents) (faults int) {
	info, err := s.Partition(ctx, p)
	code := store.CodeOf(err)
	topicIsDamaged := code == store.CodeUnknownTopic && s.Stats().OutOfService > 0
	if code == store.CodeRecordsDamaged || topicIsDamaged || info.Damage != "" {
		return 1
	}
	if err != nil || info.Earliest != e.Earliest || info.HighWatermark != e.HighWatermark {
		d.t.Errorf("%s: %v: %+v, %v; want %+v", d.what, p, info.Bounds, err, e.Bounds)
		return 0
	}

	a := idempotent(p, e.pid, 0, e.next, 1)
	acks, err := s.Commit(ctx, store.Unit{Appends: []store.Append{a}})
	switch {
	case store.CodeOf(err) == store.CodeStorageFailed: // of a checkpoint, which has read a damaged page
		return 1
	case store.CodeOf(err) == store.CodeForbidden && s.Stats().OutOfService > 0: // the owner of the id is damaged
		return 1
	case err != nil || acks[0].Duplicate || acks[0].BaseOffset != e.HighWatermark:
		d.t.Errorf("%s: %v: want a new batch at %d, got %+v, %v", d.what, p, e.HighWatermark, acks, err)
		return 0
	}

	e.batches = maps.Clone(e.batches)
	e.batches[e.HighWatermark] = string(a.Batch.Bytes)
	e.HighWatermark++
	e.next++
	return 0
}
