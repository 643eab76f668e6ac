package bolt

import (
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/records"
)

// erasures looks for erased records that are still in the file, although their erasure counts as finished.
func (c *partitionCheck) erasures(tx *bbolt.Tx) {
	p := c.p
	upkeep, err := readUpkeep(tx, p)
	if err != nil || !upkeep.Complete && c.format == format {
		return // the next round looks at all erased records
	}
	count, first := forgottenErasures(tx, p, upkeep.Erased)
	switch {
	case count == 0:
	case upkeep.Complete:
		c.bad("the bytes of erased records are still in the file, and no round of tidying is going to remove them (records: %d, first offset: %d)", count, first)
	default:
		c.report.Notes = append(c.report.Notes, fmt.Sprintf(
			"topic %q partition %d: the bytes of erased records are still in the file (records: %d, first offset: %d); the upgrade will remove them: start this version of oncelog on the store, and run oncelog tidy",
			p.name.Topic, p.name.Number, count, first))
	}
}

// forgottenErasures counts the erased records that rows of a partition still have, apart from those in the unfinished
// ranges. It ignores trimmed records, because the first round after each start looks at them.
func forgottenErasures(tx *bbolt.Tx, p *partition, unfinished []records.Span) (count, first int64) {
	rows := records.NewCursor(tx, p.uid, nil)
	for at := p.erased.NextHole(p.earliest); at < p.next(); at = p.erased.NextHole(max(at+1, rows.Offset())) {
		if rows.SeekBack(at); rows.Offset() > at {
			continue
		}
		parts, _ := takeRow(tx, p.uid, rows) // a damaged row has none, and is reported if a reader needs it
		for _, stored := range parts {
			for hole := p.erased.NextHole(max(at, stored.From)); hole < stored.To; hole = p.erased.NextHole(hole + 1) {
				if slices.ContainsFunc(unfinished, func(r records.Span) bool { return r.From <= hole && hole < r.To }) {
					continue
				}
				if count++; count == 1 {
					first = hole
				}
			}
		}
	}
	return count, first
}
