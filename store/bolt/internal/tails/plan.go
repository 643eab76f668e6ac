package tails

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
)

// A Plan says what one checkpoint does with the tails.
type Plan struct {
	checkpoint uint64
	usesTails  bool
	unsaved    map[uint64][]event.Event // the events that are not in the file yet, by partition uid
	flushes    []Flush                  // the most important first
	oldest     []deletion               // rows at the start of the bucket
	swept      []deletion               // one for each row that was to be swept, as far as the plan gets

	written []writtenRow // set by Write
}

// A Flush names a partition whose events the checkpoint must write to its own rows.
type Flush struct {
	UID    uint64
	Reason Reason
}

type deletion struct {
	key          Key
	index        int // in Log.rows, which only Log.Finish changes
	page         uint32
	afterFlushes int // the row may be deleted only together with this many of the plan's first flushes
}

// alreadyDeleted is the index of a row that a sweep need not delete.
const alreadyDeleted = -1

type writtenRow struct {
	Row
	events []event.Event
}

// Flushes returns the partitions that must be flushed in the same transaction as [Plan.Write].
func (p *Plan) Flushes() []Flush { return p.flushes }

// UsesTails reports whether the store has many partitions, or still has rows in the bucket.
func (p *Plan) UsesTails() bool { return p.usesTails }

// Swept returns how many of the first rows of Request.Sweep are gone once the plan is finished.
func (p *Plan) Swept() int { return len(p.swept) }

// Reduce makes the plan need less disk space, and reports whether that was possible. It keeps an eighth of the flushes
// and swept rows, then one, and finally none.
func (p *Plan) Reduce() bool {
	if !p.usesTails || len(p.flushes)+len(p.swept) == 0 {
		return false
	}

	reduced := func(n int) int { return (n + 6) / 8 }
	if len(p.swept) > 1 || len(p.flushes) == 0 { // a sweep can make room, so give it up last
		p.swept = p.swept[:reduced(len(p.swept))]
	}
	p.flushes = p.flushes[:reduced(len(p.flushes))]

	p.swept = p.untilMissingFlush(p.swept)
	p.oldest = p.untilMissingFlush(p.oldest)
	return true
}

func (p *Plan) untilMissingFlush(all []deletion) []deletion {
	if i := slices.IndexFunc(all, func(d deletion) bool { return d.afterFlushes > len(p.flushes) }); i >= 0 {
		return all[:i]
	}
	return all
}

// deletions returns the rows to delete, in key order.
func (p *Plan) deletions() []deletion {
	all := slices.DeleteFunc(slices.Concat(p.oldest, p.swept), func(d deletion) bool { return d.index == alreadyDeleted })
	slices.SortFunc(all, func(a, b deletion) int { return cmp.Compare(a.index, b.index) })
	return all
}

// Prefetch reads the rows to delete into the page cache, so that the write transaction need not wait for the disk.
func (p *Plan) Prefetch(tx *bbolt.Tx) {
	all := p.deletions()
	first := 0
	for i, d := range all {
		continuesInNextPage := i+1 < len(all) && all[i+1].page-d.page <= 1
		if !continuesInNextPage {
			scan.Load(row.InTails.Of(tx), all[first].key.Bytes(), d.key.Next().Bytes(), maxBudget)
			first = i + 1
		}
	}
}

// Write deletes the plan's rows, and adds one for each partition that has new events and is not flushed.
func (p *Plan) Write(tx *bbolt.Tx) error {
	if err := deleteRows(tx, p.deletions()); err != nil {
		return err
	}
	return p.AddRows(tx)
}

// AddRows is like Write, but deletes nothing. Once it has committed, call [Plan.DeleteReadableRows].
func (p *Plan) AddRows(tx *bbolt.Tx) error {
	bucket := row.InTails.Of(tx)
	bucket.FillPercent = row.Full

	isFlushed := map[uint64]bool{}
	for _, f := range p.flushes {
		isFlushed[f.UID] = true
	}

	p.written = make([]writtenRow, 0, len(p.unsaved))
	for _, uid := range slices.Sorted(maps.Keys(p.unsaved)) {
		if isFlushed[uid] {
			continue
		}
		if err := p.putRow(bucket, Key{p.checkpoint, uid}, p.unsaved[uid]); err != nil {
			return err
		}
	}
	return nil
}

// putRow stores a long row in pieces, like a batch, so that it needs no contiguous pages.
func (p *Plan) putRow(bucket *bbolt.Bucket, key Key, events []event.Event) error {
	k := key.Bytes()
	value := row.Seal(k, encode(events))

	r := Row{Key: key, Offsets: offsetsOfBatches(events), bytes: uint32(rowHeaderBytes + len(value))}
	p.written = append(p.written, writtenRow{r, events})
	return records.Put(bucket, k, value)
}

// DeleteReadableRows deletes the plan's rows in transactions of their own, and goes on past corrupt pages. If it fails,
// some rows stay in the bucket. The plan can still be finished, because the next recovery finds them to be obsolete.
func (p *Plan) DeleteReadableRows(update func(func(*bbolt.Tx) error) error) error {
	return deleteByBisection(p.deletions(), update)
}

func deleteByBisection(all []deletion, update func(func(*bbolt.Tx) error) error) error {
	if len(all) == 0 {
		return nil
	}

	err := update(func(tx *bbolt.Tx) error { return deleteRows(tx, all) })
	isOnePage := all[0].page == all[len(all)-1].page
	if !errors.Is(err, boltfile.ErrUnreadable) || isOnePage {
		return err
	}

	half := len(all) / 2
	return cmp.Or(deleteByBisection(all[:half], update), deleteByBisection(all[half:], update))
}

func deleteRows(tx *bbolt.Tx, all []deletion) error {
	bucket := row.InTails.Of(tx)
	bucket.FillPercent = row.Full

	var pieces [][]byte
	var k []byte
	cursor := bucket.Cursor()
	for _, d := range all {
		prefix := d.key.Bytes()
		if !bytes.HasPrefix(k, prefix) {
			k, _ = cursor.Seek(prefix)
		}
		for ; bytes.HasPrefix(k, prefix); k, _ = cursor.Next() {
			pieces = append(pieces, k)
		}
	}

	// Delete in reverse order, so that bbolt does not have to shift the remaining rows of a page each time.
	for _, k := range slices.Backward(pieces) {
		if err := bucket.Delete(k); err != nil {
			return err
		}
	}
	return nil
}
