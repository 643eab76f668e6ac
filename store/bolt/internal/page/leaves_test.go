package page

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"
)

const testPageSize = 128

// testFile returns a tree with its root in page 2, and the leaves 5 to 8, whose first keys are b, d, f and h.
func testFile() []byte {
	file := make([]byte, 9*testPageSize)
	put := func(id int, flags uint16, keys string, children ...uint64) {
		b := file[id*testPageSize:]
		binary.NativeEndian.PutUint64(b, uint64(id))
		binary.NativeEndian.PutUint16(b[8:], flags)
		binary.NativeEndian.PutUint16(b[10:], uint16(len(children)))
		for i, child := range children {
			element := b[ElementOffset(i):]
			binary.NativeEndian.PutUint32(element, 64)
			binary.NativeEndian.PutUint32(element[4:], 1)
			binary.NativeEndian.PutUint64(element[8:], child)
			element[64] = keys[i]
		}
	}

	put(2, Branch, "bf", 3, 4)
	put(3, Branch, "bd", 5, 6)
	put(4, Branch, "fh", 7, 8)
	for id := 5; id <= 8; id++ {
		put(id, Leaf, "")
	}
	return file
}

func TestLeavesOfARange(t *testing.T) {
	t.Parallel()
	tree := Tree{File: testFile(), PageSize: testPageSize, Root: 2}
	for _, c := range []struct {
		from, to []byte
		limit    int
		want     []uint64
	}{
		{nil, nil, 9, []uint64{5, 6, 7, 8}},
		{nil, nil, 3, []uint64{5, 6, 7}},
		{[]byte("d"), []byte("h"), 9, []uint64{6, 7}},
		{[]byte("c"), []byte("e"), 9, []uint64{5, 6}},
		{[]byte("z"), nil, 9, []uint64{8}},
		{nil, []byte("a"), 9, nil},
	} {
		if got := tree.Leaves(c.from, c.to, c.limit); !slices.Equal(got, c.want) {
			t.Errorf("%d leaves of [%s, %s): got %v, want %v", c.limit, c.from, c.to, got, c.want)
		}
	}
}

func TestExtentsJoinAdjacentPages(t *testing.T) {
	t.Parallel()
	const size = MaxRequestBytes / 2
	got := maps.Collect(Extents([]uint64{9, 4, 2, 3}, size))
	if want := map[int64]int64{2 * size: 2 * size, 4 * size: size, 9 * size: size}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func expectLeavesWithinFile(t *testing.T, file, from []byte) {
	t.Helper()
	const limit = 20
	leaves := Tree{File: file, PageSize: testPageSize, Root: 2}.Leaves(from, nil, limit)
	isOutside := func(id uint64) bool { return id < 2 || id >= uint64(len(file)/testPageSize) }
	if len(leaves) > limit || slices.ContainsFunc(leaves, isOutside) {
		t.Fatalf("got the leaves %v, want at most %d within the file of %d bytes", leaves, limit, len(file))
	}
}

func TestLeavesSurviveAnyCorruptByte(t *testing.T) {
	t.Parallel()
	for at := range testFile() {
		for _, value := range []byte{0, 1, 2, 3, 4, 0x7f, 0xff} { // the small values make cycles
			file := testFile()
			file[at] = value
			expectLeavesWithinFile(t, file, []byte("c"))
		}
	}
}

func FuzzLeaves(f *testing.F) {
	f.Add(testFile(), []byte("c"))
	f.Fuzz(expectLeavesWithinFile)
}
