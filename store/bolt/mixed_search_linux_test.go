package bolt_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
)

// Each record of TestMixed begins and ends with a mark that no other record has. The test finds removed records in a file
// by their marks. It reads the raw bytes and not the rows, so that it also sees free pages and the journal.

const (
	markPrefix = "<mark "
	markLen    = len(markPrefix) + 16
)

func newMark(rnd *rand.Rand) string { return fmt.Sprintf("%s%016x", markPrefix, rnd.Uint64()) }

// removals knows which records must not be in any file, and since when. Its moments are only a counter.
type removals struct {
	mu     sync.Mutex
	moment int64
	marks  map[string]removal
}

type removal struct {
	moment int64
	what   string // the call that sent the record
}

func newRemovals() *removals { return &removals{marks: map[string]removal{}} }

func (r *removals) now() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.moment
}

// add notes that a record has been erased, trimmed or deleted, or was never stored.
func (r *removals) add(mark, what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.marks[mark]; !known {
		r.moment++
		r.marks[mark] = removal{r.moment, what}
	}
}

// drop notes that a record is about to be sent again. It may then be stored, such as after its key has expired.
func (r *removals) drop(mark string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.marks, mark)
}

// before returns the call that sent a record if that was removed before a moment, and otherwise "".
func (r *removals) before(moment int64, mark string) (what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if found := r.marks[mark]; found.moment <= moment {
		return found.what
	}
	return ""
}

// readSparse returns the contents of a file without its holes, which are most of oncelog.db.
func readSparse(path string) (content []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return content, nil
		}
		if err == nil {
			end, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil {
			return nil, err
		}

		content = append(content, make([]byte, end-start)...)
		if _, err := f.ReadAt(content[len(content)-int(end-start):], start); err != nil {
			return nil, err
		}
	}
}

// marksIn returns the marks in the contents of a file, including those inside packs.
func marksIn(content []byte) map[string]bool {
	marks := map[string]bool{}
	collect := func(text []byte) {
		for _, at := range indexesOf(text, markPrefix) {
			marks[string(text[at:min(at+markLen, len(text))])] = true
		}
	}

	collect(content)
	decoder := packDecoders.Get().(*zstd.Decoder)
	defer packDecoders.Put(decoder)

	for _, at := range indexesOf(content, "P\x28\xb5\x2f\xfd") { // a pack is a P and a zstd frame; see FORMAT.md
		text, whole := unpackFrame(decoder, content[at+1:])
		if !whole {
			text, _ = unpackFrame(decoder, joinPieces(content, at)[1:])
		}
		collect(text)
	}
	return marks
}

var packDecoders = sync.Pool{New: func() any {
	decoder, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(16<<20)) // the options are valid
	return decoder
}}

// unpackFrame decodes as much as it can of the zstd frame at the start of some bytes.
func unpackFrame(decoder *zstd.Decoder, frame []byte) (text []byte, whole bool) {
	err := decoder.Reset(bytes.NewReader(frame))
	if err == nil {
		text, err = io.ReadAll(decoder)
	}
	return text, err == nil || errors.Is(err, zstd.ErrMagicMismatch) // what follows the frame is no other frame
}

// joinPieces returns a long pack that begins at an index. In a page of bbolt, each value follows its key. The key of each
// further piece is that of the first one and a number; see FORMAT.md.
func joinPieces(content []byte, at int) []byte {
	const keyLen, pieceLen = 16, 8152
	key, pieces := content[max(at-keyLen, 0):at:at], leafRows(content)
	pack := bytes.Clone(content[at:min(at+pieceLen, len(content))])
	for n := uint32(1); ; n++ {
		piece, found := pieces[string(binary.BigEndian.AppendUint32(key, n))]
		if !found {
			return pack
		}
		pack = append(pack, piece...)
	}
}

// leafRows returns the rows in all leaf pages of bbolt, whether these are in use or free.
func leafRows(content []byte) map[string][]byte {
	// A page begins with its number (8 bytes), its kind (2), its count of rows (2) and its extra length (4). For each row
	// follow its flags, the distance to its key, and the lengths of its key and value (4 bytes each).
	const leaf, headerLen, rowLen = 2, 16, 16
	rows, order := map[string][]byte{}, binary.NativeEndian
	for page := content; len(page) >= boltfile.PageSize; page = page[boltfile.PageSize:] {
		if order.Uint16(page[8:]) != leaf {
			continue
		}
		for i := range min(int(order.Uint16(page[10:])), (boltfile.PageSize-headerLen)/rowLen) {
			row := page[headerLen+i*rowLen:]
			key := int(order.Uint32(row[4:]))
			value := key + int(order.Uint32(row[8:]))
			if end := value + int(order.Uint32(row[12:])); end <= len(row) { // or it only looks like a leaf
				rows[string(row[key:value])] = row[value:end]
			}
		}
	}

	return rows
}

func indexesOf(content []byte, text string) (all []int) {
	for at := 0; ; at += len(text) {
		i := bytes.Index(content[at:], []byte(text))
		if i < 0 {
			return all
		}
		at += i
		all = append(all, at)
	}
}
