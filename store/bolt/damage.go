package bolt

import (
	"errors"
	"log/slog"
	"slices"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Recovery reads only a small part of the file, so most corruption is met later, by a read, a backup or maintenance.
// This file remembers it for the operator, who would otherwise hear of it only from the client whose request failed.

// A damageSite says where corruption was met that erasing records does not remove.
type damageSite string

const (
	inPages           damageSite = "pages of the file"
	inObsoleteRows    damageSite = "deleted data"
	inKeys            damageSite = "idempotency keys"
	inBookmarks       damageSite = "bookmarks"
	inStreamProducers damageSite = "producers of a Durable Stream"
	inSnapshots       damageSite = "producer snapshots"
	inBaseBackup      damageSite = "the copy for the bucket"
)

// maxDamagedRanges bounds the memory of knownDamage. A further range is noted when it is met after others were erased.
const maxDamagedRanges = 1024

type damagedRange struct {
	p       *partition
	offsets records.Span
}

// isRemoved reports whether all of the records have been erased, trimmed or deleted. The caller must hold Store.mu.
func (r damagedRange) isRemoved() bool {
	return r.p.deleted || r.p.removedOffsets().NextRecord(r.offsets.From) >= r.offsets.To
}

// knownDamage is the corruption that the store has met since it was opened. The zero value is empty.
type knownDamage struct {
	mu     sync.Mutex
	sites  []damageSite
	ranges []damagedRange
}

func (d *knownDamage) add(site damageSite) (isNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if slices.Contains(d.sites, site) {
		return false
	}
	d.sites = append(d.sites, site)
	return true
}

func (d *knownDamage) has(site damageSite) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.sites, site)
}

func (d *knownDamage) forget(site damageSite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sites = slices.DeleteFunc(d.sites, func(other damageSite) bool { return other == site })
}

// addRange ignores removed records, whose rows may have been deleted while they were read. The caller must hold Store.mu.
func (d *knownDamage) addRange(r damagedRange) (isNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.ranges = slices.DeleteFunc(d.ranges, damagedRange.isRemoved)
	if r.isRemoved() || len(d.ranges) == maxDamagedRanges || slices.Contains(d.ranges, r) {
		return false
	}
	d.ranges = append(d.ranges, r)
	return true
}

// remaining reports which kinds of damage are left. The caller must hold Store.mu.
func (d *knownDamage) remaining() (inRecords, elsewhere bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.ranges = slices.DeleteFunc(d.ranges, damagedRange.isRemoved)
	return len(d.ranges) > 0, len(d.sites) > 0
}

// noteDamage remembers corruption until the store is closed, and logs the first at each site.
func (s *Store) noteDamage(site damageSite, cause error) {
	if s.damage.add(site) {
		s.log.Error("stored data is damaged", slog.String("in", string(site)), slog.Any("error", cause))
	}
}

// noteIfCorrupt calls noteDamage if err reports a corrupt row or page.
func (s *Store) noteIfCorrupt(site damageSite, err error) {
	if isUnreadablePage(err) || errors.Is(err, row.ErrDamaged) {
		s.noteDamage(site, err)
	}
}

// A txRunner runs a function in a transaction, like [disk.File.View].
type txRunner = func(func(*bbolt.Tx) error) error

// notingCorruption wraps run, so that its errors pass through noteIfCorrupt.
func (s *Store) notingCorruption(site damageSite, run txRunner) txRunner {
	return func(fn func(*bbolt.Tx) error) error {
		err := run(fn)
		s.noteIfCorrupt(site, err)
		return err
	}
}

// noteDamagedRecords remembers that some records cannot be read, until they are removed. The caller must not hold s.mu.
func (s *Store) noteDamagedRecords(p *partition, offsets records.Span, cause error) {
	if isUnreadablePage(cause) {
		s.noteDamage(inPages, cause) // the page would outlast an erasure
	}

	s.mu.RLock()
	isNew := s.damage.addRange(damagedRange{p, offsets})
	s.mu.RUnlock()

	if isNew {
		s.log.Error("stored records are damaged", p.logAttrs(),
			slog.Int64("offset", offsets.From), slog.Int64("count", offsets.To-offsets.From), slog.Any("error", cause))
	}
}

func isUnreadablePage(err error) bool {
	return errors.Is(err, boltfile.ErrUnreadable) || errors.Is(err, disk.ErrRead)
}

// damageAdvice tells the operator how to get rid of the known damage. It returns "" if there is none. The caller must
// hold s.mu.
func (s *Store) damageAdvice() string {
	inRecords, elsewhere := s.damage.remaining()
	switch {
	case elsewhere || len(s.corruptions) > 0:
		return s.repairAdvice()
	case !inRecords:
		return ""
	case s.opts.Replica != nil:
		return s.repairAdvice() // an erasure would also destroy the intact copy in the bucket
	}
	return s.repairAdvice() + " If you can do without the damaged records, you can instead erase the offsets that " +
		"oncelog verify names, with oncelog topic erase."
}

func (s *Store) repairAdvice() string {
	if s.opts.Replica != nil {
		return "Stop the server, move its data directory aside, and start it on a new one that has only the old " +
			"secret.key. It then loads the store from the bucket."
	}
	return "Stop the server, run oncelog restore --damaged DATA_DIR NEW_DIR, and start it on the new directory."
}
