package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"
)

// Puncher goes through a file once, and gives its free pages back to the file system. The file keeps its length.
type Puncher struct {
	file      *os.File
	noHoles   bool // the file system cannot punch
	overwrite bool // then write zeros instead

	scanned     bool     // whether Find has run
	fileSize    int64    // of the file at that time
	dataExtents []extent // what is left of the ranges that it has found

	metas      [2]metaPage // for which free was worked out
	freeBitmap []uint64    // a bit for each page that both list as free
}

// extent is a range of bytes of a file.
type extent struct{ from, to int64 }

// NewPuncher opens a file that this process has open in bbolt. If holes cannot be punched into it, or noHoles is set,
// free pages are overwritten with zeros if overwrite is set, and otherwise stay as they are.
func NewPuncher(path string, overwrite, noHoles bool) (*Puncher, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &Puncher{file: f, overwrite: overwrite, noHoles: noHoles}, nil
}

// Sync waits until the changes are on disk.
func (p *Puncher) Sync() error { return p.file.Sync() }

// Close closes the file.
func (p *Puncher) Close() error { return p.file.Close() }

// Find looks for the ranges of the file that are not holes, so that pages are not punched again in every round.
// Transactions may run meanwhile, and should: on OpenZFS each look at a changed file waits until the pool has synced.
// Punch ignores the holes that are filled afterwards.
func (p *Puncher) Find() error {
	info, err := p.file.Stat()
	if err != nil {
		return err
	}
	p.scanned, p.fileSize, p.dataExtents = true, info.Size(), nil
	for e := nextDataExtent(p.file, 0, p.fileSize); e.from < e.to; e = nextDataExtent(p.file, e.to, p.fileSize) {
		p.dataExtents = append(p.dataExtents, e)
	}
	return nil
}

// maxPunchDuration is how long Punch may keep write transactions waiting, apart from its last call of the file system.
const maxPunchDuration = 100 * time.Millisecond

// Punch goes on for about most bytes or a tenth of a second, and reports whether it has reached the end of the file. It
// punches the pages that both meta pages list as free, and all after the last page, where an interrupted commit may have
// written. While it runs, there must be no write transaction, and no read transaction that is older than both meta pages.
// It calls [Puncher.Find] unless that has run.
func (p *Puncher) Punch(maxBytes int64) (done bool, err error) {
	if !p.scanned {
		err = p.Find()
	}
	if err == nil {
		err = p.loadFreelists()
	}
	if err != nil {
		return false, err
	}
	for deadline := time.Now().Add(maxPunchDuration); len(p.dataExtents) > 0 && (!p.noHoles || p.overwrite); {
		if maxBytes <= 0 || time.Now().After(deadline) {
			return false, nil
		}
		free := p.popFreeExtent(maxBytes)
		if err := p.punchOrZero(free.from, free.to-free.from); err != nil {
			return false, err
		}
		maxBytes -= free.to - free.from
	}
	return true, nil
}

// popFreeExtent returns the next free pages of the first range with data, and drops everything up to their end from it. The
// result has about most bytes at most, and is empty if the range has no free page.
func (p *Puncher) popFreeExtent(maxBytes int64) extent {
	data, pageSize := &p.dataExtents[0], p.metas[0].pageSize
	from := data.from - data.from%pageSize
	for from < data.to && !p.isFree(from/pageSize) {
		from += pageSize
	}
	to := from
	for to < data.to && to-from < maxBytes && p.isFree(to/pageSize) {
		to += pageSize
	}
	if data.from = to; to >= data.to {
		p.dataExtents = p.dataExtents[1:]
	}
	return extent{min(from, p.fileSize), min(to, p.fileSize)}
}

func (p *Puncher) isFree(page int64) bool {
	return uint64(page) >= max(p.metas[0].pageCount, p.metas[1].pageCount) || p.freeBitmap[page/64]&(1<<(page%64)) != 0
}

// loadFreelists reads the lists of free pages, unless nothing has been committed since the last time.
func (p *Puncher) loadFreelists() error {
	first, okFirst := readMetaPage(p.file, 0)
	second, okSecond := readMetaPage(p.file, first.pageSize)
	if !okFirst || !okSecond {
		return fmt.Errorf("%w: a meta page is damaged", ErrUnreadable)
	}
	if p.freeBitmap != nil && first.txID == p.metas[0].txID && second.txID == p.metas[1].txID {
		return nil
	}
	p.metas, p.freeBitmap = [2]metaPage{first, second}, nil
	var lists [2][]uint64
	for i, m := range p.metas {
		w := pageWalker{metaPage: m, file: p.file, seen: make([]uint64, max(first.pageCount, second.pageCount)/64+1)}
		freelist := w.checkFreelist()
		if len(w.problems) > 0 {
			return fmt.Errorf("%w: %s", ErrUnreadable, w.problems[0])
		}
		for page := freelist.id; page <= freelist.id+freelist.overflow; page++ { // the walk has also seen the list itself
			w.seen[page/64] &^= 1 << (page % 64)
		}
		lists[i] = w.seen
	}
	for i := range lists[0] {
		lists[0][i] &= lists[1][i]
	}
	p.freeBitmap = lists[0]
	return nil
}

// punchOrZero punches a range of the file, or overwrites it.
func (p *Puncher) punchOrZero(from, length int64) error {
	if length == 0 {
		return nil
	}
	if !p.noHoles {
		err := punchHole(p.file, from, length)
		if p.noHoles = errors.Is(err, errors.ErrUnsupported); !p.noHoles {
			return err
		}
	}
	if !p.overwrite {
		return nil
	}
	page, zeros := make([]byte, PageSize), make([]byte, PageSize)
	for end := from + length; from < end; from += PageSize {
		n := min(PageSize, end-from)
		if _, err := p.file.ReadAt(page[:n], from); err == nil && bytes.Equal(page[:n], zeros[:n]) {
			continue // writing would wear the disk, and fill the file where it is sparse
		}
		if _, err := p.file.WriteAt(zeros[:n], from); err != nil {
			return err
		}
	}
	return nil
}
