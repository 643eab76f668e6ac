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

// converter carries the contents of an old file over to a new one. It leaves out what was waiting to be deleted.
// It holds one transaction of rows and the producers of one partition in memory.
type converter struct {
	old oldFileReader
	out *newFileWriter

	latestTime     int64 // now, or the newest time in the store if that is later (ms)
	corruptBatches int   // damaged batches
}

// convertFile writes a new file at path. It returns how many batches are damaged in both files.
func convertFile(ctx context.Context, old *bbolt.DB, path string, now time.Time, progress func(done, total int64)) (corruptBatches int, err error) {
	var c converter
	err = boltfile.Read(func() error {
		return old.View(func(tx *bbolt.Tx) error {
			out, err := createFile(path, func(written int64) error {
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
			c = converter{old: oldFileReader{tx}, out: out, latestTime: now.UnixMilli()}
			for _, step := range []func() error{c.convertTopics, c.convertProducerIDBlocks, c.writeMetaRows, out.finish} {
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

func (c *converter) convertTopics() error {
	names := map[int64]string{} // of the partitions, by uid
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
	tail, err := c.old.readLogTail()
	if err != nil {
		return err
	}
	for _, uid := range slices.Sorted(maps.Keys(names)) {
		p := partitionConverter{converter: c, uid: uid}
		err := p.convert(tail[uid])
		if c.out.err != nil {
			return c.out.err
		}
		if err != nil {
			return newCorruptionError("%s: %v", names[uid], err)
		}
	}
	return nil
}

// convertProducerIDBlocks writes blocks for all producer ids that may have been issued. The old file has no rows for ids without an owner.
func (c *converter) convertProducerIDBlocks() error {
	const unusableOwner = "\x00" // no principal has this name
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
	gapOwner := "" // the owner of the ids up to the next block
	for k, v := range c.old.rows("owners", nil, nil) {
		f := fieldReader{rest: verifyAndStripChecksum(k, v)}
		f.failUnless(f.readUvarint(1) == 1) // the version
		end := f.readUvarint(sequence.Max + 1)
		if f.readUvarint(sequence.Max + 1); f.failed { // the first unused id; the engine skips the rest of a block at each start
			gapOwner = unusableOwner // or anyone without a token could use them
			continue
		}
		reserve(int64At(k, 0), gapOwner)
		reserve(end, string(f.rest))
		gapOwner = ""
	}
	reserve(issued, gapOwner)
	return nil
}

func (c *converter) writeMetaRows() error {
	lastUID, err := c.old.readCounter("nextUID")
	if err != nil {
		return err
	}
	ids := make([]byte, 4+len(journal.ID{}))
	rand.Read(ids)
	c.out.putJSON("meta", []byte("store"), jsonObject{"format": 1, "history": binary.BigEndian.Uint32(ids), "journal": ids[4:], "open": false})
	c.out.putJSON("meta", []byte("nextUID"), lastUID+1)
	// With an earlier time, the engine would take the time since then for a jump of the clock, by which nothing ages.
	c.out.putJSON("meta", []byte("clock"), jsonObject{"last": c.latestTime})
	return nil
}
