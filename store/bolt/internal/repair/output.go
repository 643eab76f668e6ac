package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
)

const (
	// bytesPerTransaction bounds the memory that uncommitted rows take.
	bytesPerTransaction = 8 << 20
	// rowOverheadBytes is about what bbolt needs in memory for a row, besides its value.
	rowOverheadBytes = 256
	// rowsPerStep is how many events are held in memory while a history is rewritten.
	rowsPerStep = 10_000
)

// An output is the new bbolt file, with a write transaction that is always open. Any write may commit that
// transaction and begin another, so no cursor or value that was read from tx may be used after a write.
type output struct {
	ctx          context.Context
	db           *bbolt.DB
	tx           *bbolt.Tx
	buckets      [row.Buckets]*bbolt.Bucket
	pendingBytes int
	readBytes    int
}

func createOutput(ctx context.Context, path string, options *bbolt.Options) (*output, error) {
	db, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return nil, err
	}
	db.NoSync, db.NoGrowSync = true, true // the file is useless until it is finished

	o := &output{ctx: ctx, db: db}
	if err = db.Update(row.MakeBuckets); err == nil {
		err = o.begin()
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return o, nil
}

func (o *output) begin() error {
	tx, err := o.db.Begin(true)
	if err != nil {
		return err
	}

	o.tx, o.pendingBytes = tx, 0
	for b := range row.Buckets {
		o.buckets[b] = b.Of(tx)
		o.buckets[b].FillPercent = row.Full
	}
	boltfile.Release(tx)
	return nil
}

func (o *output) commit() error {
	if err := cmp.Or(o.tx.Commit(), o.ctx.Err()); err != nil {
		return err
	}
	return o.begin()
}

func (o *output) commitIfFull(addedBytes int) error {
	o.pendingBytes += addedBytes + rowOverheadBytes
	if o.pendingBytes < bytesPerTransaction {
		return nil
	}
	return o.commit()
}

// countRead releases the mapped pages from time to time, which would otherwise count as the process's memory.
func (o *output) countRead(bytes int) {
	if o.readBytes += bytes; o.readBytes > bytesPerTransaction {
		o.readBytes = 0
		boltfile.Release(o.tx)
	}
}

// finish rebuilds the sorted runs of keys that have lost their header or filter, and syncs the file.
func (o *output) finish() error {
	if err := o.tx.Commit(); err != nil {
		return err
	}
	return errors.Join(keyindex.Mend(o.db), o.db.Sync())
}

func (o *output) close() error {
	_ = o.tx.Rollback() // fails only if the transaction has ended
	return o.db.Close()
}

// putSealed writes a row that already has its checksum.
func (o *output) putSealed(b row.Bucket, key, sealed []byte) error {
	if err := o.buckets[b].Put(key, sealed); err != nil {
		return err
	}
	return o.commitIfFull(len(sealed))
}

func (o *output) put(b row.Bucket, key, value []byte) error {
	return o.putSealed(b, key, row.Seal(key, slices.Clip(value)))
}

func (o *output) putEvent(uid uint64, e *event.Event) error {
	return o.put(row.InHistory, row.EventKey(uid, e.Offset, e.Number), e.AppendEncoded(nil))
}

// putRecords writes a batch, in pieces if it is long.
func (o *output) putRecords(key, value []byte) error {
	if err := records.Put(o.buckets[row.InBatches], key, value); err != nil {
		return err
	}
	return o.commitIfFull(len(value))
}

// delete deletes rows, given in ascending order. It commits, because a bbolt cursor that moves backwards stops at a
// page that its own transaction has emptied.
func (o *output) delete(b row.Bucket, keys ...[]byte) error {
	if len(keys) == 0 {
		return nil
	}
	for _, k := range slices.Backward(keys) {
		if err := o.buckets[b].Delete(k); err != nil {
			return err
		}
	}
	return o.commit()
}

// deleteRange deletes the rows with the keys [from, to).
func (o *output) deleteRange(b row.Bucket, from, to []byte) error {
	for {
		var keys [][]byte
		size := 0
		for k, v := range o.rows(b, from, to) {
			keys = append(keys, k)
			if size += len(v) + rowOverheadBytes; size > bytesPerTransaction {
				break
			}
		}
		if err := o.delete(b, keys...); err != nil || len(keys) == 0 {
			return err
		}
	}
}

// deleteRecords deletes the batch or pack at an offset, with all of its pieces.
func (o *output) deleteRecords(uid uint64, offset int64) error {
	return o.deleteRange(row.InBatches, row.OffsetKey(uid, offset), row.OffsetKey(uid, offset+1))
}

// deleteWhere deletes those of a partition's rows that match, and reports whether there were any.
func (o *output) deleteWhere(b row.Bucket, uid uint64, matches func(k, sealed []byte) bool) (bool, error) {
	var keys [][]byte
	for k, v := range o.rowsOf(b, uid) {
		if matches(k, v) {
			keys = append(keys, k)
		}
	}
	return len(keys) > 0, o.delete(b, keys...)
}

// rows iterates over the keys [from, to) and their sealed values. A nil to means no end.
func (o *output) rows(b row.Bucket, from, to []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(k, sealed []byte) bool) {
		c := scan.NewCursor(o.buckets[b], to)
		for k, v := c.Seek(from); k != nil && (to == nil || bytes.Compare(k, to) < 0); k, v = c.Next() {
			if !yield(k, v) {
				return
			}
		}
	}
}

func (o *output) rowsOf(b row.Bucket, uid uint64) iter.Seq2[[]byte, []byte] {
	return o.rows(b, row.UIDKey(uid), row.UIDKey(uid+1))
}

func (o *output) hasRowsOf(b row.Bucket, uid uint64) bool {
	k, _ := o.buckets[b].Cursor().Seek(row.UIDKey(uid))
	return k != nil && row.UIDOf(k) == uid
}

// events iterates over a partition's events from the given one on, without regard to gaps. An event is valid until
// the next one.
func (o *output) events(uid uint64, offset int64, number uint64) iter.Seq[*event.Event] {
	return func(yield func(*event.Event) bool) {
		var e event.Event
		var err error
		for k, v := range o.rows(row.InHistory, row.EventKey(uid, offset, number), row.UIDKey(uid+1)) {
			if e, err = event.Decode(k, v); err == nil && !yield(&e) {
				return
			}
		}
	}
}

// withoutSum returns the value of a row that has been verified.
func withoutSum(sealed []byte) []byte { return sealed[:len(sealed)-row.SumLen] }
