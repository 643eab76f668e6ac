package page

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// These constants describe how bbolt stores buckets and its freelist.
const (
	bucketHeaderLen = 16 // field sizes in bytes: root page 8, sequence 8; an inline page may follow the header

	bucketElementFlag = 1
	// freelistCountOverflow in a freelist page's count field means that the real count is stored in the first
	// element.
	freelistCountOverflow = 0xFFFF
)

const (
	// maxPageProblems is the maximum number of problems that one check of a file reports.
	maxPageProblems = 1000
	// maxStartupPagesPerTree is how many pages of each B+ tree are checked at startup. That covers the whole
	// tree for up to a few dozen MiB of data. In a larger store it covers the upper levels, on which all
	// partitions depend.
	maxStartupPagesPerTree = 512
)

// CheckAll verifies every page of a file, and returns one message per problem. isFatal means that bbolt cannot safely
// read the file. Closing cancelled, which may be nil, ends the check with meaningless results.
func CheckAll(file *os.File, cancelled <-chan struct{}) (problems []string, isFatal bool) {
	w := newPageWalker(file)
	w.cancelled = cancelled
	w.checkAllPages()
	return w.problems, w.fatalProblem != ""
}

// FindFatalProblems checks the freelist and the upper pages of each B+ tree, and describes the corruption that would
// crash the process. Other corruption is tolerated, because it only fails the reads that touch it.
func FindFatalProblems(file *os.File) []string {
	w := newPageWalker(file)
	w.maxPagesPerTree = maxStartupPagesPerTree
	w.checkTree(listOfBuckets, w.root, true)

	w.problems = nil
	if w.fatalProblem != "" {
		w.problems = []string{w.fatalProblem}
	}

	// Any corruption in the freelist is fatal. A wrong length could make bbolt exhaust memory, and a wrong page
	// ID could make it overwrite live data.
	w.checkFreelist()
	return w.problems
}

// ReadFreelist returns a bitmap of the pages that are free according to a meta page. The bitmap has room for
// capacity pages, which must be at least the meta page's count.
func ReadFreelist(file *os.File, m Meta, capacity uint64) (bitmap []uint64, problems []string) {
	w := pageWalker{Meta: m, file: file, seen: newBitmap(capacity)}
	freelist := w.checkFreelist()
	if len(w.problems) > 0 {
		return nil, w.problems
	}

	// The walker has also marked the pages that store the freelist itself, but those are in use.
	for id := freelist.ID; id <= freelist.ID+freelist.Overflow; id++ {
		w.seen[id/64] &^= 1 << (id % 64)
	}
	return w.seen, nil
}

// pageWalker walks the B+ trees and the freelist of a bbolt file, and collects the problems that it finds.
type pageWalker struct {
	Meta
	file     io.ReaderAt
	seen     bitmap
	problems []string
	// fatalProblem describes a page that would make bbolt loop forever, exhaust memory or crash the process. It is
	// empty if no such page was found.
	fatalProblem string
	// maxPagesPerTree limits how many pages of each tree are checked, starting at the root. Zero means no
	// limit.
	maxPagesPerTree int
	// cancelled ends the walk when it is closed. It may be nil.
	cancelled <-chan struct{}
}

// noFreelist is the freelist page ID that bbolt stores in the meta page when it does not persist a freelist.
const noFreelist = 1<<64 - 1

const (
	listOfBuckets   = "the list of buckets"
	listOfFreePages = "the list of free pages"
)

func (w *pageWalker) reportProblem(page uint64, tree, format string, args ...any) {
	if len(w.problems) < maxPageProblems {
		w.problems = append(w.problems, fmt.Sprintf("page %d of %s: ", page, tree)+fmt.Sprintf(format, args...))
	}
}

// reportFatalProblem records corruption in a page that makes the file unsafe for bbolt to read.
func (w *pageWalker) reportFatalProblem(page uint64, tree, format string, args ...any) {
	w.fatalProblem = fmt.Sprintf("page %d of %s: ", page, tree) + fmt.Sprintf(format, args...)
	w.reportProblem(page, tree, format, args...)
}

// newPageWalker returns a walker that starts from the file's newest meta page.
func newPageWalker(file *os.File) *pageWalker {
	// Without an intact meta page the page count is zero, so the walker reports every page as missing.
	newest, _ := ReadNewestMeta(file)
	return &pageWalker{Meta: newest, file: file, seen: newBitmap(newest.PageCount)}
}

// checkAllPages checks every tree and the freelist, and verifies that each page is either in use or free.
func (w *pageWalker) checkAllPages() {
	w.checkTree(listOfBuckets, w.root, true)
	if w.freelist == noFreelist {
		return // without a freelist, every unreachable page counts as free
	}
	w.checkFreelist()

	leaked := uint64(0)
	for page := uint64(2); page < w.PageCount; page++ {
		if !w.isPageSeen(page) {
			leaked++
		}
	}
	if leaked > 0 && len(w.problems) == 0 {
		w.problems = append(w.problems, fmt.Sprintf("%d pages are neither in use nor free", leaked))
	}
}

func (w *pageWalker) isFullCheck() bool { return w.maxPagesPerTree == 0 }

func (w *pageWalker) isCancelled() bool {
	select {
	case <-w.cancelled:
		return true
	default:
		return false
	}
}

func (w *pageWalker) isPageSeen(page uint64) bool { return w.seen.has(page) }

// markPagesInUse marks a page and its overflow pages as in use. If one of them is outside the file or already
// marked, it reports a problem and returns false.
func (w *pageWalker) markPagesInUse(page, overflow uint64, tree string) bool {
	if page < 2 || page >= w.PageCount || overflow >= w.PageCount-page {
		w.reportProblem(page, tree, "there is no such page, the file has %d", w.PageCount)
		return false
	}

	for i := page; i <= page+overflow; i++ {
		if w.isPageSeen(i) {
			w.reportFatalProblem(i, tree, "it is reached in two ways")
			return false
		}
		w.seen.add(i)
	}
	return true
}

// pageToCheck is a page that the walker has yet to visit, with the key range that its parent page allows.
type pageToCheck struct {
	page           uint64
	minKey, maxKey []byte // range of keys that the page may contain; maxKey is exclusive, and nil means unbounded
}

// checkTree checks the B+ tree under a root page. If isRootBucket is true, the tree's entries are buckets, and
// their trees are checked too.
func (w *pageWalker) checkTree(name string, root uint64, isRootBucket bool) {
	next := []pageToCheck{{page: root}}
	for n := 0; len(next) > 0 && !w.isCancelled(); n++ {
		at := next[len(next)-1]
		// A full check goes depth first, because queuing a whole tree level could take too much memory.
		if w.isFullCheck() || isRootBucket {
			next = next[:len(next)-1]
		} else {
			if n == w.maxPagesPerTree {
				// Stop, because maxPagesPerTree pages have been checked. A limited check goes breadth first, so it
				// has covered the tree's upper levels.
				return
			}
			at, next = next[0], next[1:]
		}

		p, ok := w.readPage(at.page, name)
		if !ok || !w.markPagesInUse(at.page, p.Overflow, name) {
			continue
		}

		switch {
		case p.Flags == Branch:
			children := w.checkBranchPage(&p, at, name)
			w.prefetch(children)
			next = append(next, children...)
		case p.Flags != Leaf:
			w.reportFatalProblem(at.page, name, "it is neither a branch nor a leaf (type %#x)", p.Flags)
		case w.isFullCheck() || isRootBucket:
			w.checkLeafPage(&p, at, name, isRootBucket)
		}
	}
}

// prefetch requests the pages that a full check is about to read, so that it does not wait for each one in turn.
func (w *pageWalker) prefetch(pages []pageToCheck) {
	file, isFile := w.file.(*os.File)
	if !w.isFullCheck() || !isFile {
		return
	}

	ids := make([]uint64, len(pages))
	for i := range pages {
		ids[i] = pages[i].page
	}
	for offset, length := range Extents(ids, w.PageSize) {
		startReading(file, offset, length)
	}
}

// filePage is a page that has been read from the file.
type filePage struct {
	Header
	fileOffset int64
	length     int64
	head       []byte // the page's bytes, excluding any overflow pages
	isInline   bool   // the page is stored within its bucket's entry in the list of buckets
}

// readPage reads a page, without its overflow pages, and validates the header. On failure it reports a problem
// and returns false.
func (w *pageWalker) readPage(id uint64, tree string) (p filePage, ok bool) {
	if !Exists(id, w.PageCount) {
		w.reportProblem(id, tree, "there is no such page, the file has %d", w.PageCount)
		return p, false
	}
	p = filePage{fileOffset: int64(id) * w.PageSize, head: make([]byte, w.PageSize)}
	if _, err := w.file.ReadAt(p.head, p.fileOffset); err != nil {
		w.reportProblem(id, tree, "it cannot be read: %v", err)
		return p, false
	}

	p.Header = DecodeHeader(p.head)
	if p.ID != id {
		w.reportProblem(id, tree, "it says that it is page %d", p.ID)
		return p, false
	}

	length, err := p.Length(w.PageSize, w.PageCount)
	if err != nil {
		w.reportFatalProblem(id, tree, "%v", err)
		return p, false
	}
	p.length = length
	return p, true
}

// readPageBytes returns n bytes at offset from within a page. It reads from the file if they extend into
// overflow pages.
func (w *pageWalker) readPageBytes(p *filePage, from, n int64) ([]byte, error) {
	if from < 0 || n < 0 || from+n > p.length {
		return nil, fmt.Errorf("%d bytes at %d lie outside", n, from)
	}
	if from+n <= int64(len(p.head)) {
		return p.head[from : from+n], nil
	}
	b := make([]byte, n)
	_, err := w.file.ReadAt(b, p.fileOffset+from)
	return b, err
}

// pageElement is an entry in a branch page or a leaf page, with its key.
type pageElement struct {
	Element
	key []byte
}

func (w *pageWalker) readElement(p *filePage, i int) (pageElement, error) {
	b, err := w.readPageBytes(p, ElementOffset(i), ElementLen)
	if err != nil {
		return pageElement{}, err
	}
	e, err := p.DecodeElement(i, b, p.length)
	if err != nil {
		return pageElement{}, err
	}

	key, err := w.readPageBytes(p, e.KeyOffset, e.ValueOffset-e.KeyOffset)
	return pageElement{Element: e, key: key}, err
}

// readElements returns the entries of a page, and checks that their keys are sorted and within the range that
// the parent page allows.
func (w *pageWalker) readElements(p *filePage, at pageToCheck, tree string) (all []pageElement, err error) {
	for i := range p.Count {
		e, err := w.readElement(p, i)
		if err != nil {
			return all, fmt.Errorf("element %d: %w", i, err)
		}

		switch {
		case len(e.key) == 0:
			// bbolt can read an empty key, but panics when it rewrites the page.
			w.reportProblem(p.ID, tree, "the key of element %d is empty", i)
		case i > 0 && bytes.Compare(all[i-1].key, e.key) >= 0:
			w.reportProblem(p.ID, tree, "key %x is not above the one before it", e.key)
		case i == 0 && at.minKey != nil && !bytes.Equal(at.minKey, e.key):
			// A page's first key must equal its key in the parent page. Otherwise bbolt would insert the page
			// into the parent a second time when it rewrites the page.
			w.reportProblem(p.ID, tree, "its first key is %x, the page above says %x", e.key, at.minKey)
		case at.maxKey != nil && bytes.Compare(e.key, at.maxKey) >= 0:
			w.reportProblem(p.ID, tree, "key %x is not below that of the next page", e.key)
		}
		all = append(all, e)
	}
	return all, nil
}

// checkBranchPage checks a branch page and returns its child pages.
func (w *pageWalker) checkBranchPage(p *filePage, at pageToCheck, tree string) []pageToCheck {
	all, err := w.readElements(p, at, tree)
	if err == nil && len(all) == 0 {
		err = errors.New("it is a branch without elements")
	}
	if err != nil {
		w.reportFatalProblem(p.ID, tree, "%v", err)
	}

	below := make([]pageToCheck, len(all))
	for i, e := range all {
		below[i] = pageToCheck{page: e.Child, minKey: e.key, maxKey: at.maxKey}
		if i > 0 {
			below[i-1].maxKey = e.key
		}
	}
	return below
}

// checkLeafPage checks a leaf page, and the trees of any buckets that it contains.
func (w *pageWalker) checkLeafPage(p *filePage, at pageToCheck, tree string, isRootBucket bool) {
	all, err := w.readElements(p, at, tree)
	switch {
	case err != nil && p.isInline && w.isFullCheck():
		// bbolt may copy an inline page to the heap. An element that lies outside the page then becomes an invalid heap
		// pointer, and the garbage collector ends the process if it sees one. A starting server takes that risk,
		// because refusing the file would also take its healthy topics out of service.
		w.reportFatalProblem(p.ID, tree, "%v", err)
	case err != nil:
		w.reportProblem(p.ID, tree, "%v", err)
	}

	for i, e := range all {
		switch {
		case (e.Flags == bucketElementFlag) != isRootBucket || e.Flags > bucketElementFlag:
			w.reportProblem(p.ID, tree, "element %d has flags %#x", i, e.Flags)
		case isRootBucket:
			w.checkBucket(p, tree, e.key, e.ValueOffset, e.ValueSize)
		}
	}
}

// checkBucket checks the tree of the bucket whose header is at offset from in page p. A small bucket has no
// root page, and stores a single leaf inline after its header.
func (w *pageWalker) checkBucket(p *filePage, tree string, key []byte, from, size int64) {
	v, err := w.readPageBytes(p, from, size)
	if err != nil || size < bucketHeaderLen {
		w.reportProblem(p.ID, tree, "bucket %q has %d bytes: %v", key, size, err)
		return
	}

	name := fmt.Sprintf("bucket %q", key)
	if root := binary.NativeEndian.Uint64(v); root != 0 {
		w.checkTree(name, root, false)
		return
	}

	v = v[bucketHeaderLen:]
	if len(v) < HeaderLen {
		w.reportProblem(p.ID, name, "it has no room for a page")
		return
	}
	inline := filePage{Header: DecodeHeader(v), length: int64(len(v)), head: v, isInline: true}
	inline.ID = p.ID
	if inline.Flags != Leaf {
		w.reportFatalProblem(p.ID, name, "it is not a leaf (type %#x)", inline.Flags)
		return
	}
	w.checkLeafPage(&inline, pageToCheck{}, name, false)
}

// checkFreelist checks the freelist, and returns the page that stores it.
func (w *pageWalker) checkFreelist() filePage {
	p, ok := w.readPage(w.freelist, listOfFreePages)
	if ok && w.markPagesInUse(p.ID, p.Overflow, listOfFreePages) {
		w.checkFreelistEntries(p)
	}
	return p
}

// checkFreelistEntries marks each page named in the freelist as seen. It reports pages that are outside the
// file or also in use.
func (w *pageWalker) checkFreelistEntries(p filePage) {
	const tree = listOfFreePages
	if p.Flags != Freelist {
		w.reportProblem(p.ID, tree, "it is not a list of free pages (type %#x)", p.Flags)
		return
	}

	from, count := int64(HeaderLen), int64(p.Count)
	if p.Count == freelistCountOverflow {
		count = int64(binary.NativeEndian.Uint64(p.head[HeaderLen:]))
		from += 8
	}
	if count < 0 || count > p.length/8 {
		w.reportProblem(p.ID, tree, "it has %d elements", count)
		return
	}

	ids, err := w.readPageBytes(&p, from, 8*count)
	if err != nil {
		w.reportProblem(p.ID, tree, "%v", err)
		return
	}

	for ; len(ids) > 0; ids = ids[8:] {
		id := binary.NativeEndian.Uint64(ids)
		switch {
		case !Exists(id, w.PageCount):
			w.reportProblem(p.ID, tree, "it names page %d, the file has %d", id, w.PageCount)
		case w.isPageSeen(id):
			w.reportProblem(p.ID, tree, "it names page %d, which is in use", id)
		default:
			w.seen.add(id)
		}
	}
}
