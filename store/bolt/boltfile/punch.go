package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/oncelog/oncelog/store/bolt/internal/page"
)

// Puncher makes one pass over a bbolt file, and returns its free pages to the file system by punching holes.
// The length of the file does not change.
type Puncher struct {
	file      *os.File
	noHoles   bool // whether hole punching is unsupported or disabled
	overwrite bool // whether to zero free pages when holes cannot be punched

	scanned     bool     // whether Find has scanned the file for allocated ranges
	fileSize    int64    // file size in bytes when Find ran
	dataExtents []extent // allocated byte ranges that Punch has not processed yet

	metas      [2]page.Meta // the meta pages from which freeBitmap was computed
	freeBitmap []uint64     // one bit per page, set if both meta pages list the page as free
}

// extent is the byte range [from, to) of a file.
type extent struct{ from, to int64 }

// NewPuncher returns a Puncher for a file that this process has open in bbolt. noHoles disables hole punching.
// If punching is disabled or unsupported, free pages are filled with zeros if overwrite is true, and are
// otherwise left unchanged.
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

// Find scans the file for the byte ranges that occupy disk space, so that [Puncher.Punch] can skip pages that
// are already holes. Space that is allocated after the scan is left for the next Puncher.
//
// Do not block transactions while Find runs. It can be slow: on OpenZFS, each search for holes in a modified
// file waits until the pool has synced.
func (p *Puncher) Find() error {
	info, err := p.file.Stat()
	if err != nil {
		return err
	}

	p.scanned = true
	p.fileSize = info.Size()
	p.dataExtents = nil
	for e := nextDataExtent(p.file, 0, p.fileSize); e.from < e.to; e = nextDataExtent(p.file, e.to, p.fileSize) {
		p.dataExtents = append(p.dataExtents, e)
	}
	return nil
}

// maxPunchDuration is how long one call of Punch may block write transactions, not counting its last system
// call.
const maxPunchDuration = 100 * time.Millisecond

// Punch continues the pass over the file for about maxBytes or 100 ms, and reports whether it has reached the
// end. It punches the pages that both meta pages list as free, and everything after the last page, where an
// interrupted commit may have left data. It calls [Puncher.Find] first if the caller has not.
//
// While Punch runs, there must be no write transaction, and no read transaction that is older than both meta
// pages.
func (p *Puncher) Punch(maxBytes int64) (done bool, err error) {
	if !p.scanned {
		if err := p.Find(); err != nil {
			return false, err
		}
	}
	if err := p.loadFreelists(); err != nil {
		return false, err
	}

	deadline := time.Now().Add(maxPunchDuration)
	for len(p.dataExtents) > 0 && (!p.noHoles || p.overwrite) {
		if maxBytes <= 0 || time.Now().After(deadline) {
			return false, nil
		}

		free := p.popFreeExtent(maxBytes)
		if err := p.punchHoleOrWriteZeros(free.from, free.to-free.from); err != nil {
			return false, err
		}
		maxBytes -= free.to - free.from
	}
	return true, nil
}

// popFreeExtent returns the next byte range to punch: consecutive free pages of up to about maxBytes. It
// searches only the first range in p.dataExtents, and removes the part that it has searched. The result is
// empty if that range contains no free page.
func (p *Puncher) popFreeExtent(maxBytes int64) extent {
	data := &p.dataExtents[0]
	pageSize := p.metas[0].PageSize

	from := data.from - data.from%pageSize
	for from < data.to && !p.isFree(from/pageSize) {
		from += pageSize
	}

	to := from
	for to < data.to && to-from < maxBytes && p.isFree(to/pageSize) {
		to += pageSize
	}

	data.from = to
	if to >= data.to {
		p.dataExtents = p.dataExtents[1:]
	}
	return extent{min(from, p.fileSize), min(to, p.fileSize)}
}

func (p *Puncher) isFree(page int64) bool {
	return uint64(page) >= max(p.metas[0].PageCount, p.metas[1].PageCount) || p.freeBitmap[page/64]&(1<<(page%64)) != 0
}

// loadFreelists sets freeBitmap to the intersection of both meta pages' freelists. It keeps the existing bitmap
// if nothing has been committed since the last call.
func (p *Puncher) loadFreelists() error {
	first, okFirst := page.ReadMeta(p.file, 0)
	second, okSecond := page.ReadMeta(p.file, first.PageSize)
	if !okFirst || !okSecond {
		return fmt.Errorf("%w: a meta page is damaged", ErrUnreadable)
	}
	if p.freeBitmap != nil && first.TxID == p.metas[0].TxID && second.TxID == p.metas[1].TxID {
		return nil
	}

	p.metas = [2]page.Meta{first, second}
	p.freeBitmap = nil
	var lists [2][]uint64
	for i, m := range p.metas {
		bitmap, problems := page.ReadFreelist(p.file, m, max(first.PageCount, second.PageCount))
		if len(problems) > 0 {
			return fmt.Errorf("%w: %s", ErrUnreadable, problems[0])
		}
		lists[i] = bitmap
	}

	for i := range lists[0] {
		lists[0][i] &= lists[1][i]
	}
	p.freeBitmap = lists[0]
	return nil
}

// punchHoleOrWriteZeros punches a hole over a byte range of the file. If punching is unavailable and p.overwrite is
// set, it writes zeros instead.
func (p *Puncher) punchHoleOrWriteZeros(from, length int64) error {
	if length == 0 {
		return nil
	}

	if !p.noHoles {
		err := punchHole(p.file, from, length)
		p.noHoles = errors.Is(err, errors.ErrUnsupported)
		if !p.noHoles {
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
			// Skip a page that is already zero. Writing it again would wear the disk, and allocate space where
			// the file is sparse.
			continue
		}
		if _, err := p.file.WriteAt(zeros[:n], from); err != nil {
			return err
		}
	}
	return nil
}
