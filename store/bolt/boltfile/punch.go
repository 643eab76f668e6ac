package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
)

// Puncher goes through a file once, and gives its free pages back to the file system. The file keeps its length.
type Puncher struct {
	file      *os.File
	noHoles   bool // the file system cannot punch
	overwrite bool // then write zeros instead
	next      int64

	metas [2]meta  // for which free was worked out
	free  []uint64 // a bit for each page that both list as free
}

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

// Punch goes on for about most bytes, and reports whether it has reached the end of the file. It punches the pages that
// both meta pages list as free, and all after the last page, where an interrupted commit may have written. While it runs,
// there must be no write transaction, and no read transaction that is older than both meta pages.
func (p *Puncher) Punch(most int64) (done bool, err error) {
	info, err := p.file.Stat()
	if err == nil {
		err = p.readLists()
	}
	if err != nil {
		return false, err
	}
	const lookBytes = 16 << 10 // what looking for data counts as
	pageSize := p.metas[0].pageSize
	for ; most > 0; most -= lookBytes {
		for p.next < info.Size() && !p.isFree(p.next/pageSize) {
			p.next += pageSize
		}
		from := nextData(p.file, p.next, info.Size()) // so that pages are not punched again in every round
		if from >= info.Size() || p.noHoles && !p.overwrite {
			return true, nil
		}
		from -= from % pageSize
		for p.next = from; p.next < info.Size() && p.next-from < most && p.isFree(p.next/pageSize); {
			p.next += pageSize
		}
		length := min(p.next, info.Size()) - from
		if err := p.clear(from, length); err != nil {
			return false, err
		}
		most -= length
	}
	return false, nil
}

func (p *Puncher) isFree(page int64) bool {
	return uint64(page) >= max(p.metas[0].pages, p.metas[1].pages) || p.free[page/64]&(1<<(page%64)) != 0
}

// readLists reads the lists of free pages, unless nothing has been committed since the last time.
func (p *Puncher) readLists() error {
	first, okFirst := readMeta(p.file, 0)
	second, okSecond := readMeta(p.file, first.pageSize)
	if !okFirst || !okSecond {
		return fmt.Errorf("%w: a meta page is damaged", ErrUnreadable)
	}
	if p.free != nil && first.tx == p.metas[0].tx && second.tx == p.metas[1].tx {
		return nil
	}
	p.metas, p.free = [2]meta{first, second}, nil
	var lists [2][]uint64
	for i, m := range p.metas {
		w := pageWalk{meta: m, file: p.file, seen: make([]uint64, max(first.pages, second.pages)/64+1)}
		own := w.free()
		if len(w.problems) > 0 {
			return fmt.Errorf("%w: %s", ErrUnreadable, w.problems[0])
		}
		for page := own.id; page <= own.id+own.overflow; page++ { // the walk has also seen the list itself
			w.seen[page/64] &^= 1 << (page % 64)
		}
		lists[i] = w.seen
	}
	for i := range lists[0] {
		lists[0][i] &= lists[1][i]
	}
	p.free = lists[0]
	return nil
}

// clear punches a range of the file, or overwrites it.
func (p *Puncher) clear(from, length int64) error {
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
