package page

import (
	"bytes"
	"iter"
	"slices"
	"sort"
)

// maxDepth exceeds the depth of any real tree. It ends the descent into a corrupt branch that points to itself.
const maxDepth = 12

// A Tree is the B+ tree of one bucket in a memory-mapped file.
type Tree struct {
	File     []byte
	PageSize int64
	Root     uint64
}

// Leaves returns the IDs of up to limit leaves that may hold keys in the range [from, to), in key order. A nil to
// means no end. It reads only branch pages, and the header of the first leaf.
//
// Leaves stops at the first corrupt page. Even then, all returned pages lie within the file.
func (t Tree) Leaves(from, to []byte, limit int) []uint64 {
	w := leafWalk{Tree: t, from: from, to: to, limit: limit, leafDepth: -1}
	w.visit(t.Root, 0)
	return w.leaves
}

type leafWalk struct {
	Tree
	from, to  []byte
	limit     int
	leafDepth int // the depth of all leaves, or -1 until the first has been found
	leaves    []uint64
}

// visit collects the leaves under a page, and reports whether the walk goes on. It returns true only after it has
// added a leaf, so the limit bounds the work even if pages form a cycle.
func (w *leafWalk) visit(id uint64, depth int) bool {
	pageCount := uint64(int64(len(w.File)) / w.PageSize)
	if len(w.leaves) >= w.limit || depth > maxDepth || !Exists(id, pageCount) {
		return false
	}

	contents := w.File[int64(id)*w.PageSize:]
	if w.leafDepth < 0 && DecodeHeader(contents).Flags == Leaf {
		w.leafDepth = depth
	}
	if depth == w.leafDepth {
		w.leaves = append(w.leaves, id)
		return true
	}

	header := DecodeHeader(contents)
	if header.ID != id || header.Flags != Branch || header.Count == 0 {
		return false
	}
	length, err := header.Length(w.PageSize, pageCount)
	return err == nil && w.visitChildren(header, contents[:length], depth)
}

func (w *leafWalk) visitChildren(header Header, branch []byte, depth int) bool {
	// A corrupt element yields page 0, which ends the walk.
	element := func(i int) (key []byte, child uint64) {
		e, _ := header.DecodeElement(i, branch[ElementOffset(i):], int64(len(branch)))
		return branch[e.KeyOffset:e.ValueOffset], e.Child
	}

	firstAbove := sort.Search(header.Count, func(i int) bool {
		key, _ := element(i)
		return bytes.Compare(key, w.from) > 0
	})
	for i := max(firstAbove-1, 0); i < header.Count; i++ {
		key, child := element(i)
		isPastRange := w.to != nil && bytes.Compare(key, w.to) >= 0
		if isPastRange || !w.visit(child, depth+1) {
			return false
		}
	}
	return true
}

// MaxRequestBytes is the most that one request for read-ahead should cover. Linux silently shortens a request to the
// device's read-ahead size, whose default this is.
const MaxRequestBytes = 128 << 10

// Extents yields the file offset and the length of each run of adjacent pages, in pieces of at most
// MaxRequestBytes. It sorts ids.
func Extents(ids []uint64, pageSize int64) iter.Seq2[int64, int64] {
	return func(yield func(offset, length int64) bool) {
		slices.Sort(ids)
		maxPages := int(MaxRequestBytes / pageSize)

		for rest := ids; len(rest) > 0; {
			n := 1
			for n < min(len(rest), maxPages) && rest[n] == rest[0]+uint64(n) {
				n++
			}
			if !yield(int64(rest[0])*pageSize, int64(n)*pageSize) {
				return
			}
			rest = rest[n:]
		}
	}
}
