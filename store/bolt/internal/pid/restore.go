package pid

import (
	"math/rand/v2"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// maxSkippedIDs is an exclusive upper bound on the number of producer IDs that a restore skips.
const maxSkippedIDs = store.MinRestoreGap + 1<<38

// RandomRestoreGap returns how many producer IDs a restored store skips. The store adds the same amount to the
// epochs of named producers, to lease generations and to topic versions.
//
// The original store may have issued more IDs after the backup. Issuing them again would give two producers the
// same ID, and the batches of one could be mistaken for retries of the other. The fixed part, four billion, is
// more than a store issues between two backups. The random part avoids collisions with other stores restored from
// the same backup, and with IDs that the original issued after its own random skips or after shared blocks, which
// are as wide as a skip. A lost ID of a shared block can fall into a new one, but that has another secret, so its
// owner is refused. The ID space allows a chain of 60,000 restores.
func RandomRestoreGap() int64 { return store.MinRestoreGap + rand.Int64N(1<<38) }

// SkipAfterRestore reserves gap IDs after the last block in a restored bbolt file, so that they are never issued.
// The store must not be open.
func SkipAfterRestore(tx *bbolt.Tx, gap int64) error {
	var last blockRow
	if k, v := row.InOwners.Cursor(tx).Last(); k != nil {
		// If the last block is corrupt, its end is unknown. Assume the largest size that a block can have, so
		// that none of its IDs is issued again.
		if err := row.DecodeSealed(k, v, &last); err != nil {
			last.End = int64(row.UIDOf(k)) + maxSkippedIDs
		}
	}

	if last.End > sequence.Max {
		return nil
	}
	return row.Put(tx, []row.Row{encodeBlock(last.End, last.End+gap, ownerSkipped)})
}

// lostBlocksGap is more IDs than several pages of blocks reserve, even if every other block is a restart's gap.
const lostBlocksGap = 1 << 45

// ReplaceLostBlocks returns the rows that a repair adds to the surviving blocks. Each name gets a block for its own
// ID. The other lost IDs stay invalid, because their owners are unknown. A last block keeps them from being issued
// again; firstUnknown is above all IDs that the partitions know of.
func (r *Registry[P]) ReplaceLostBlocks(firstUnknown int64) (rows []row.Row) {
	start := max(firstUnknown, r.FirstUnreserved())
	for n := range r.AllNamed() {
		start = max(start, n.ID+1)
		if !r.IssuedForName(n.ID) {
			rows = append(rows, encodeBlock(n.ID, n.ID+1, OwnerNamed))
		}
	}
	return append(rows, encodeBlock(start, start+lostBlocksGap, ownerSkipped))
}
