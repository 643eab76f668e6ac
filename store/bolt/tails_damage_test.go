package bolt_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/tails"
)

// editTailRow replaces the value of the row that contains a text, or deletes the row if change returns nil.
func (r *rig) editTailRow(text []byte, change func(k, v []byte) []byte) {
	r.t.Helper()
	r.editFile(func(tx *bbolt.Tx) error {
		b := row.InTails.Of(tx)
		c := b.Cursor()
		for k, v := c.First(); k != nil; k, v = c.Next() {
			if !bytes.Contains(v, text) {
				continue
			}
			if v = change(k, bytes.Clone(v)); v == nil {
				return c.Delete()
			}
			return b.Put(bytes.Clone(k), v)
		}
		return errors.New("no row has the text")
	})
}

func flipLastBit(v []byte) []byte {
	v[len(v)-1] ^= 1
	return v
}

func (r *rig) expectProblem(text string) {
	r.t.Helper()
	report, err := bolt.Check(r.dir, nil)
	r.succeed(err)
	if !strings.Contains(strings.Join(report.Problems, "\n"), text) {
		r.t.Errorf("Check finds %q, want a problem with %q", report.Problems, text)
	}
}

// The snapshot of the shutdown covers the damaged events, so only the check of the tail can notice them.
func TestDamagedTailTakesOnlyItsPartitionOutOfService(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(k, v []byte) []byte{
		"flipped": func(_, v []byte) []byte { return flipLastBit(v) },
		"lost":    func(_, _ []byte) []byte { return nil },
	} {
		for damaged := range int64(3) {
			t.Run(fmt.Sprint(name, damaged), func(t *testing.T) {
				t.Parallel()
				r := newRigIn(t, t.TempDir(), withTails)
				well, ill := r.createTopic("well", nil), r.ledger("ill", 100, 1<<30)
				for range 3 {
					ill.add(1, 1)
					r.appendAndCheckpoint(plain(well, 10))
				}
				r.close()
				r.editTailRow(secret(ill.p, damaged, ill.size), spoil)

				r.opts = bolt.WithTails(r.opts, tails.Limits{Budget: 1}) // flushes all that it may
				for range 2 {
					r.expectProblem(`"ill" partition 0 is out of service`)
					r.open()
					r.expectRefused(plain(ill.p, 1), store.CodeRecordsDamaged)
					r.appendAndCheckpoint(plain(well, 10))
					r.expect()

					for offset := range ill.next {
						_, err := r.Read(ctx, store.Read{Partition: ill.p, Offset: offset, MaxRecords: 1})
						if (err != nil) != (offset == damaged) {
							t.Errorf("reading offset %d gives %v, want an error only at %d", offset, err, damaged)
						}
					}
					r.close()
				}

				r.open()
				r.succeed(errors.Join(r.DeleteTopic(ctx, "ill"), r.Tidy(ctx)))
				r.expectRowCount(row.InTails, 0)
				r.close()
				r.check()
			})
		}
	}
}

func TestLostPageOfTailsLeavesOtherPartitionsInService(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), withTails)
	var all []*ledger
	for i := range 20 {
		all = append(all, r.ledger(fmt.Sprint("t", i), 7000, 1<<30)) // four fill a page
		all[i].add(1, 1)
	}
	r.close()
	intact := r.readFiles()["oncelog.db"]

	for _, lost := range []*ledger{all[0], all[10], all[19]} {
		file := bytes.Clone(intact)
		page := bytes.Index(file, secret(lost.p, 0, lost.size)) / boltfile.PageSize
		clear(file[page*boltfile.PageSize:][:boltfile.PageSize])
		r.replaceFiles(map[string][]byte{"oncelog.db": file})

		r.open()
		for _, l := range all {
			if len(l.findIn(file, 0)) > 0 {
				l.expect(r.Store)
			} else {
				r.expectRefused(plain(l.p, 1), store.CodeRecordsDamaged)
			}
		}
		r.crash()
	}
}

func TestTailSurvivesWhileItsMetadataIsCorrupt(t *testing.T) {
	t.Parallel()
	for _, b := range []row.Bucket{row.InTopics, row.InPartitions, row.InSegments} {
		r := newRig(t, withTails)
		r.appendAndCheckpoint(plain(r.createTopic("t", nil), 10))
		flipAndRestart := func() {
			r.close()
			r.editFile(func(tx *bbolt.Tx) error {
				k, v := b.Of(tx).Cursor().First()
				return b.Of(tx).Put(bytes.Clone(k), flipLastBit(bytes.Clone(v)))
			})
			r.open()
		}

		flipAndRestart()
		r.tidy()
		flipAndRestart()
		r.expect()
	}
}

func TestCorruptObsoleteTailRowIsSwept(t *testing.T) {
	t.Parallel()
	r := newRig(t, withTails)
	r.keepObsoleteTailRows()
	l := r.ledger("t", 1000, 1<<30)
	for _, count := range []int{1, 70} {
		l.add(1, count)
		r.succeed(r.Checkpoint())
	}
	r.close()
	r.editTailRow(secret(l.p, 0, l.size), func(_, v []byte) []byte { return flipLastBit(v) })
	r.expectProblem("a row of tails")

	r.open()
	r.tidy()
	r.expectRowCount(row.InTails, 1)
	l.add(1, 1)
	l.expect(r.Store)
}

func TestErasingACorruptRowSparesTheTailAfterIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithPackingCheckpoints(withTails))
	p := r.createTopic("t", nil)
	r.appendAndCheckpoint(plain(p, flushBytes))
	r.appendAndCheckpoint(plain(p, 10))
	r.corruptBatch(0)

	r.open()
	_, err := r.Erase(ctx, store.Erasure{Partition: p, Offsets: []int64{0}})
	r.succeed(err)
	r.tidy()
	r.expectRowCount(row.InBatches, 0)
}

func TestCheckVerifiesTheBatchesOfTails(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), withTails)
	l := r.ledger("t", 100, 1<<30)
	l.add(1, 1)
	r.close()

	r.editTailRow(secret(l.p, 0, l.size), func(k, v []byte) []byte {
		v, err := bolt.Reseal(k, v, flipLastBit)
		r.succeed(err)
		return v
	})
	r.expectProblem("the batch at offset 0")
}

func TestCheckFindsAnErasedRecordInAnObsoleteTailRow(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), withTails)
	l := r.ledger("t", 100, 1<<30)
	l.add(1, 3)
	l.erase(1)
	r.close()
	r.check()

	var key, value []byte
	r.editTailRow(secret(l.p, 1, l.size), func(k, v []byte) []byte {
		key, value = bytes.Clone(k), v
		return v
	})
	r.open()
	r.tidy()
	r.close()

	r.editFile(func(tx *bbolt.Tx) error { return row.InTails.Of(tx).Put(key, value) })
	r.expectProblem("the erased record at offset 1")
}
