package page

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
)

// A Salvager reads the rows of a damaged file. It follows only the B+ trees of the newest meta page, because free
// pages hold rows that have been deleted.
type Salvager struct {
	meta    Meta
	file    io.ReaderAt
	buckets map[string][]byte // each bucket's header, and its page if that is inline
	reached bitmap
}

type bitmap []uint64

func newBitmap(pages uint64) bitmap { return make(bitmap, pages/64+1) }

func (b bitmap) has(id uint64) bool { return b[id/64]&(1<<(id%64)) != 0 }

func (b bitmap) add(id uint64) { b[id/64] |= 1 << (id % 64) }

// A Pair is a key and its value. Neither has been verified.
type Pair struct{ Key, Value []byte }

// A SalvagedLeaf is what could be read of a leaf page.
type SalvagedLeaf struct {
	Pairs []Pair
	// Damaged means that the page is malformed or disagrees with its parent, so pairs may be missing.
	Damaged bool

	keyRange
	previousKey, nextKey []byte // the nearest keys of the neighbouring leaves, or nil
}

// A keyRange holds the keys [from, to) that a branch page assigns to a child. nil means unbounded.
type keyRange struct{ from, to []byte }

func (r keyRange) endsAfter(key []byte) bool { return r.to == nil || bytes.Compare(key, r.to) < 0 }

// Admits reports whether a key belongs on this page. Either the parent or the neighbour may confirm each bound,
// because the other one may be what is damaged.
func (l *SalvagedLeaf) Admits(key []byte) bool {
	followsPrevious := l.previousKey != nil && bytes.Compare(key, l.previousKey) > 0
	precedesNext := bytes.Compare(key, l.nextKey) < 0
	return (followsPrevious || bytes.Compare(key, l.from) >= 0) && (precedesNext || l.endsAfter(key))
}

// NewSalvager reads the list of buckets of a file that has the given size.
func NewSalvager(file io.ReaderAt, size int64) (*Salvager, error) {
	meta, ok := ReadNewestMeta(file)
	if !ok {
		return nil, errors.New("the file has no intact meta page")
	}
	if meta.PageCount > uint64(size/meta.PageSize) {
		return nil, errors.New("the end of the file is missing")
	}

	s := &Salvager{meta: meta, file: file, buckets: map[string][]byte{}, reached: newBitmap(meta.PageCount)}
	return s, s.walkTree(meta.root, func(leaf *SalvagedLeaf) error {
		for _, p := range leaf.Pairs {
			if len(p.Value) >= bucketHeaderLen {
				s.buckets[string(p.Key)] = p.Value
			}
		}
		return nil
	})
}

// Size returns the size of the file's pages, including the free ones.
func (s *Salvager) Size() int64 { return int64(s.meta.PageCount) * s.meta.PageSize }

// HasBucket reports whether the list of buckets has an entry with this name.
func (s *Salvager) HasBucket(name string) bool { return s.buckets[name] != nil }

// Walk calls visit for each leaf of a bucket, in order. A page that is lost counts as a damaged leaf without pairs,
// and a missing bucket as empty. The pairs stay valid after the call.
func (s *Salvager) Walk(bucket string, visit func(*SalvagedLeaf) error) error {
	header := s.buckets[bucket]
	if header == nil {
		return nil
	}

	inline := header[bucketHeaderLen:]
	if len(inline) < HeaderLen {
		return s.walkTree(binary.NativeEndian.Uint64(header), visit)
	}
	elements, damaged := salvageElements(inline, int64(len(inline)))
	return visit(&SalvagedLeaf{Pairs: pairsOf(inline, elements), Damaged: damaged})
}

// A treeWalk visits the leaves of one B+ tree. It holds each leaf back until it knows the next one's first key.
type treeWalk struct {
	*Salvager
	visit   func(*SalvagedLeaf) error
	seen    bitmap
	pending *SalvagedLeaf
}

func (s *Salvager) walkTree(root uint64, visit func(*SalvagedLeaf) error) error {
	w := treeWalk{Salvager: s, visit: visit, seen: newBitmap(s.meta.PageCount)}
	if err := w.descend(root, keyRange{}, 0); err != nil {
		return err
	}
	return visit(w.pending)
}

func (w *treeWalk) descend(id uint64, keys keyRange, depth int) error {
	lost := &SalvagedLeaf{Damaged: true}
	if !Exists(id, w.meta.PageCount) || w.seen.has(id) || depth > maxDepth {
		return w.emit(lost)
	}
	w.seen.add(id)
	w.reached.add(id)

	head, err := w.read(id, w.meta.PageSize)
	if err != nil {
		return err
	}
	h := DecodeHeader(head)
	if isAnotherPage := bits.OnesCount64(h.ID^id) > 1; isAnotherPage {
		return w.emit(lost)
	}
	if h.Flags != Branch {
		return w.readLeaf(id, head, keys)
	}

	children := decodeChildren(head, keys)
	if len(children) == 0 {
		return w.emit(lost)
	}
	for _, child := range children {
		if err := w.descend(child.page, keyRange{child.minKey, child.maxKey}, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// decodeChildren returns the children of a branch page. It returns none if the page is malformed or has other keys
// than its parent expects. After a lost write, a leaf can look like the branch that was stored there before.
func decodeChildren(content []byte, keys keyRange) (children []pageToCheck) {
	h, length := DecodeHeader(content), int64(len(content))
	if ElementOffset(h.Count) > length {
		return nil
	}

	for i := range h.Count {
		e, err := h.DecodeElement(i, content[ElementOffset(i):], length)
		key := content[e.KeyOffset:e.ValueOffset]
		if err != nil || bytes.Compare(key, keys.from) < 0 || !keys.endsAfter(key) {
			return nil
		}

		if i > 0 {
			children[i-1].maxKey = key
		} else if e.KeyOffset != ElementOffset(h.Count) {
			return nil // a wrong count would hide children
		}
		children = append(children, pageToCheck{page: e.Child, minKey: key, maxKey: keys.to})
	}
	return children
}

// readLeaf emits a leaf, given its first page. It reads only as many overflow pages as the elements need.
func (w *treeWalk) readLeaf(id uint64, content []byte, keys keyRange) (err error) {
	pages := min(1+DecodeHeader(content).Overflow, w.meta.PageCount-id)
	elements, damaged := salvageElements(content, int64(pages)*w.meta.PageSize)

	var used int64
	for _, e := range elements {
		used = max(used, e.ValueOffset+e.ValueSize)
	}
	if used > int64(len(content)) {
		if content, err = w.read(id, used); err != nil {
			return err
		}
	}

	pairs := pairsOf(content, elements)
	agreesWithParent := keys.from == nil || len(pairs) > 0 && bytes.Equal(pairs[0].Key, keys.from)
	return w.emit(&SalvagedLeaf{Pairs: pairs, Damaged: damaged || !agreesWithParent, keyRange: keys})
}

// salvageElements returns the well-formed elements of a leaf of the given length, whose first page is head.
func salvageElements(head []byte, length int64) (elements []Element, damaged bool) {
	h := DecodeHeader(head)
	damaged = h.Flags != Leaf
	h.Flags = Leaf

	// The first key directly follows the elements, so its position shows whether the count is too low.
	room := (len(head) - HeaderLen) / ElementLen
	if room > 0 {
		first, err := h.DecodeElement(0, head[HeaderLen:], length)
		if err == nil && first.KeyOffset != ElementOffset(h.Count) {
			h.Count, damaged = max(h.Count, int((first.KeyOffset-HeaderLen)/ElementLen)), true
		}
	}

	for i := range min(h.Count, room) {
		if e, err := h.DecodeElement(i, head[ElementOffset(i):], length); err == nil && e.ValueOffset > e.KeyOffset {
			elements = append(elements, e)
		}
	}
	return elements, damaged || len(elements) < h.Count
}

func pairsOf(content []byte, elements []Element) []Pair {
	pairs := make([]Pair, len(elements))
	for i, e := range elements {
		end := e.ValueOffset + e.ValueSize
		pairs[i] = Pair{content[e.KeyOffset:e.ValueOffset:e.ValueOffset], content[e.ValueOffset:end:end]}
	}
	return pairs
}

func (w *treeWalk) emit(leaf *SalvagedLeaf) error {
	previous := w.pending
	w.pending = leaf
	if previous == nil {
		leaf.previousKey = []byte{} // no key is too low for the first leaf, whatever a damaged parent says
		return nil
	}

	if len(previous.Pairs) > 0 && len(leaf.Pairs) > 0 {
		previous.nextKey, leaf.previousKey = leaf.Pairs[0].Key, previous.Pairs[len(previous.Pairs)-1].Key
	}
	return w.visit(previous)
}

func (s *Salvager) read(id uint64, length int64) ([]byte, error) {
	content := make([]byte, length)
	_, err := s.file.ReadAt(content, int64(id)*s.meta.PageSize)
	return content, err
}

// HasOrphans reports whether there are intact pages that are neither free nor reachable. That shows that a lost
// page was a branch. Call it after all buckets have been walked. Without a readable freelist, it reports false.
func (s *Salvager) HasOrphans() bool {
	w := pageWalker{Meta: s.meta, file: s.file, seen: newBitmap(s.meta.PageCount)}
	if w.checkFreelist(); len(w.problems) > 0 {
		return false
	}

	orphans, freeButReached := 0, 0
	for id := uint64(2); id < s.meta.PageCount; id++ {
		switch isFree := w.isPageSeen(id); {
		case isFree && s.reached.has(id):
			freeButReached++
		case !isFree && !s.reached.has(id):
			if head, err := s.read(id, HeaderLen); err == nil && DecodeHeader(head).ID == id {
				orphans++
			}
		}
	}

	hasOneWrongFreelistEntry := orphans == 1 && freeButReached == 1
	return orphans > 0 && !hasOneWrongFreelistEntry
}
