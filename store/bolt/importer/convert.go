package importer

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/journal"
	"github.com/oncelog/oncelog/store/sequence"
)

// legacyFileConverter copies the contents of a legacy database file into a new file in format 1, skipping data that was
// pending deletion. It keeps only one transaction's rows and one partition's producer state in memory.
type legacyFileConverter struct {
	old oldFileReader
	out *convertedFileWriter

	latestTime     int64 // the later of the current time and the newest timestamp in the store (Unix ms)
	corruptBatches int   // number of corrupt batches that were copied unchanged
}

// convertFile converts the legacy database into a new file at path. It returns the number of corrupt batches,
// which it copies unchanged.
func convertFile(
	ctx context.Context, old *bbolt.DB, path string, now time.Time, progress func(done, total int64),
) (corruptBatches int, err error) {
	var c legacyFileConverter
	err = boltfile.Read(func() error {
		return old.View(func(tx *bbolt.Tx) error {
			out, err := createConvertedFile(path, func(written int64) error {
				boltfile.Release(tx)
				if progress != nil {
					progress(min(written, tx.Size()), tx.Size())
				}
				return ctx.Err()
			})
			if err != nil {
				return err
			}
			defer out.db.Close() //nolint:errcheck // cleanup after a failure; on success, finish has closed the file

			c = legacyFileConverter{old: oldFileReader{tx}, out: out, latestTime: now.UnixMilli()}
			steps := []func() error{c.convertTopics, c.convertProducerIDBlocks, c.writeMetaRows, out.finish}
			for _, step := range steps {
				if err := step(); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if errors.Is(err, boltfile.ErrUnreadable) {
		err = newCorruptionError("%v", err)
	}
	return c.corruptBatches, err
}

func (c *legacyFileConverter) convertTopics() error {
	names := map[int64]string{} // partition names for error messages, by partition UID
	for name, v := range c.old.rows("topics", nil, nil) {
		t := topicRow{Config: store.DefaultConfig()}
		if !decodeJSONRow(name, v, &t) {
			return newCorruptionError("the row of topic %q", name)
		}
		for number, uid := range t.UIDs {
			names[uid] = fmt.Sprintf("topic %q partition %d", name, number)
		}
		c.out.putJSON("topics", name, t)
	}

	for k := range c.old.rows("partitions", nil, nil) {
		if names[int64At(k, 0)] == "" {
			return newCorruptionError("the topic of partition uid %d is missing", int64At(k, 0))
		}
	}

	staged, err := c.old.readStagedBatches()
	if err != nil {
		return err
	}
	for _, uid := range slices.Sorted(maps.Keys(names)) {
		p := partitionConverter{legacyFileConverter: c, uid: uid}
		err := p.convert(staged[uid])
		if c.out.err != nil {
			return c.out.err
		}
		if err != nil {
			return newCorruptionError("%s: %v", names[uid], err)
		}
	}
	return nil
}

// convertProducerIDBlocks writes the rows that record who owns each block of issued producer IDs. The new
// format needs a row for every ID range. The legacy file has rows only for blocks that belong to an
// authenticated principal, so the ranges between them become blocks without an owner.
func (c *legacyFileConverter) convertProducerIDBlocks() error {
	const unusableOwner = "\x00" // no principal can have this name

	issued, err := c.old.readCounter("pidMark")
	if err != nil {
		return err
	}

	var next int64
	reserve := func(end int64, owner string) {
		if end > next {
			c.out.putJSON("owners", encodeKey(next), jsonObject{"end": end, "owner": owner})
			next = end
		}
	}

	gapOwner := "" // owner for the producer IDs that lie between two legacy blocks; "" means no owner
	for k, v := range c.old.rows("owners", nil, nil) {
		f := fieldReader{rest: verifyAndStripChecksum(k, v)}
		f.failUnless(f.readUvarint(1) == 1) // the encoding version must be 1
		end := f.readUvarint(sequence.Max + 1)
		// Skip the field with the block's next unused producer ID. The current engine does not need it, because
		// after a startup it issues IDs only from new blocks.
		f.readUvarint(sequence.Max + 1)
		if f.failed {
			// The row is corrupt, so the owner of its producer IDs is unknown. Make them unusable: if they had
			// no owner, any unauthenticated client could use them.
			gapOwner = unusableOwner
			continue
		}

		reserve(int64At(k, 0), gapOwner)
		reserve(end, string(f.rest))
		gapOwner = ""
	}
	reserve(issued, gapOwner)
	return nil
}

func (c *legacyFileConverter) writeMetaRows() error {
	lastUID, err := c.old.readCounter("nextUID")
	if err != nil {
		return err
	}

	ids := make([]byte, 4+len(journal.ID{}))
	rand.Read(ids)
	c.out.putJSON("meta", []byte("store"), jsonObject{
		"format":  1,
		"history": binary.BigEndian.Uint32(ids),
		"journal": ids[4:],
		"open":    false,
	})
	c.out.putJSON("meta", []byte("nextUID"), lastUID+1)

	// Initialise the engine's persisted clock to at least the current time. If it were older, the engine would
	// mistake the difference for a jump of the system clock, and would postpone retention and expiry by that
	// long.
	c.out.putJSON("meta", []byte("clock"), jsonObject{"last": c.latestTime})
	return nil
}
