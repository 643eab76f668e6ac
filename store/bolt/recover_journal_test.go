package bolt_test

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/wal"
)

// removeJournalAdvice is only right for a store that was closed. After a kill, it would destroy the newest records.
const removeJournalAdvice = "move the files journal.* out of the directory"

// A write-ahead log that cannot be replayed to its end hides records of unknown partitions. All of them are then out
// of service, and a restart discards nothing that a repair could save.
func TestDamageInsideTheJournal(t *testing.T) {
	t.Parallel()
	withEntry := func(entry wal.Entry) func(*rig) {
		return func(r *rig) { r.writeGroup(entry.AppendEncoded(nil)) }
	}

	for name, damage := range map[string]func(*rig){
		"flipped bit": func(r *rig) {
			files := r.copyOfFiles()
			for _, content := range files {
				if at := bytes.Index(content, []byte(strings.Repeat("x", 200))); at >= 0 {
					content[at] ^= 1
				}
			}
			r.replaceFiles(files)
		},
		"truncated entry":   func(r *rig) { r.writeGroup([]byte{byte(wal.TypePut)}) },
		"unknown partition": withEntry(wal.Entry{Type: wal.TypeSnapshot, UID: 99}),
		"invalid row, beside a damaged name": func(r *rig) {
			r.corruptRowWith("names", "epoch")
			withEntry(wal.Entry{Type: wal.TypePut, Bucket: row.InTopics, Key: []byte("new"), Value: []byte("{")})(r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigIn(t, t.TempDir(), bolt.Options{})
			quiet, busy := r.createTopic("quiet", nil), r.createTopic("busy", nil)
			_, _, err := r.ClaimName(ctx, "importer", "")
			r.succeed(err)
			r.appendAndCheckpoint(plain(quiet, 10))
			r.mustAppend(plain(busy, 200))
			r.mustAppend(plain(busy, 30))
			r.crash()
			damage(r)

			damaged := r.readFiles()
			for range 2 {
				r.open()
				r.expectJournalDamage(quiet)
				r.expectJournalDamage(busy)
				if err := r.Close(); err == nil {
					t.Error("Close succeeded, want the damage")
				}
			}

			if !maps.EqualFunc(r.readFiles(), damaged, bytes.Equal) {
				t.Error("two restarts have changed the files, want them left for the repair")
			}
		})
	}
}

// expectJournalDamage expects a partition to be out of service because of the write-ahead log.
func (r *rig) expectJournalDamage(p store.Partition) {
	r.t.Helper()
	info, err := r.Partition(ctx, p)
	if err != nil || !strings.Contains(info.Damage, "the journal") || strings.Contains(info.Damage, removeJournalAdvice) {
		r.t.Errorf("%s has the damage %q, %v; want one that names the journal, and does not advise its removal",
			p.Topic, info.Damage, err)
	}
	if acks, err := r.commit(plain(p, 1)); err == nil {
		r.t.Errorf("an append to %s = %+v, want a refusal", p.Topic, acks)
	}
}

// expectRefusalToOpen expects an error of Open to give exactly one of the two kinds of advice.
func expectRefusalToOpen(t testing.TB, what string, err error, wantsRepair bool) {
	t.Helper()
	if err == nil {
		t.Fatalf("%s: Open succeeded, want an error", what)
	}

	advisesRepair, advisesRemoval := errors.Is(err, bolt.ErrNeedsRepair), strings.Contains(err.Error(), removeJournalAdvice)
	if advisesRepair != wantsRepair || advisesRemoval == wantsRepair {
		t.Errorf("%s: Open = %v; it advises a repair: %t, and removing the journal: %t; want %t and %t",
			what, err, advisesRepair, advisesRemoval, wantsRepair, !wantsRepair)
	}
}

// The write-ahead log has the newest batches, so recovery must count them, and must not let the clock fall behind them.
func TestReplayRestoresTotalsAndClock(t *testing.T) {
	t.Parallel()
	var offset atomic.Int64
	r := newRig(t, bolt.Options{Now: func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }})
	p := r.createTopic("t", nil)
	r.appendAndCheckpoint(plain(p, 100))

	offset.Store(int64(time.Second))
	before, err := r.commit(plain(p, 10))
	r.succeed(err)
	want := r.Stats().RecordBytes

	// Crash saves the clock, which a real kill does not.
	files := r.copyOfFiles()
	offset.Store(int64(-time.Hour))
	r.restart(func() {
		r.crash()
		r.replaceFiles(files)
	})
	if got := r.Stats().RecordBytes; got != want {
		t.Errorf("after the restart, the records have %d bytes, want %d", got, want)
	}

	after, err := r.commit(plain(p, 10))
	r.succeed(err)
	if after[0].AppendedAt.Before(before[0].AppendedAt) {
		t.Errorf("the next batch has the time %v, want at least %v", after[0].AppendedAt, before[0].AppendedAt)
	}
}

// Check replays the write-ahead log too, and verifies each entry against the state before it.
func TestCheckFindsARepeatedGroup(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	p := r.createTopic("t", nil)
	r.appendAndCheckpoint(plain(p, 1))
	r.mustAppend(plain(p, 1))
	r.crash()

	var groups []byte
	r.succeed(r.replayJournal(false, func(payload []byte) { groups = append(groups, payload...) }).Close())
	r.writeGroup(groups)

	const want = "a batch begins at offset 1"
	if report, err := bolt.Check(r.dir, nil); err != nil || !strings.Contains(strings.Join(report.Problems, "\n"), want) {
		t.Errorf("Check = %+v, %v; want a problem with %q", report, err, want)
	}
}
