package bolt_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/page"
	"github.com/oncelog/oncelog/store/journal"
	"github.com/oncelog/oncelog/store/storetest"
)

const diskBlock = 4 << 10

// storeFiles holds the files of a data directory by name.
type storeFiles map[string][]byte

// copyOfFiles reads the files of a closed or killed store. The log's files keep their lengths.
func (r *rig) copyOfFiles() storeFiles {
	r.t.Helper()
	files := r.readFiles()
	for _, name := range journal.Files {
		content, err := os.ReadFile(filepath.Join(r.dir, name))
		r.succeed(err)
		files[name] = content
	}
	return files
}

// withOwn returns the same files, one of which is a copy that may be damaged.
func (f storeFiles) withOwn(name string) (storeFiles, []byte) {
	changed := maps.Clone(f)
	changed[name] = bytes.Clone(f[name])
	return changed, changed[name]
}

func (f storeFiles) restoreDamaged(dir string) (*bolt.Report, error) {
	log := map[string]io.Reader{}
	for _, name := range journal.Files {
		if f[name] != nil {
			log[name] = bytes.NewReader(f[name])
		}
	}
	return bolt.Restore(ctx, dir, bytes.NewReader(f["oncelog.db"]), bolt.RestoreOptions{Damaged: true, Journal: log})
}

// usedPages returns the used parts of a bbolt file's pages, which alias the file. Leaves are listed under their
// bucket's name, and the others as "root", "freelist" or, for example, "history branch".
func usedPages(file []byte) map[string][][]byte {
	found := map[string][][]byte{}
	pageAt := func(id []byte) []byte { return file[binary.NativeEndian.Uint64(id)*page.DefaultSize:] }

	var walk func(kind string, content []byte)
	walk = func(kind string, content []byte) {
		h, used := page.DecodeHeader(content), int64(0)
		for i := range h.Count {
			e, _ := h.DecodeElement(i, content[page.ElementOffset(i):], int64(len(content)))
			key, value := string(content[e.KeyOffset:e.ValueOffset]), content[e.ValueOffset:]
			used = e.ValueOffset + e.ValueSize
			switch {
			case h.Flags == page.Branch:
				walk(kind, file[e.Child*page.DefaultSize:])
			case kind == "root" && e.ValueSize > 16:
				walk(key, value[16:])
			case kind == "root":
				walk(key, pageAt(value))
			}
		}

		if h.Flags == page.Branch {
			kind += " branch"
		}
		if used > 0 {
			found[kind] = append(found[kind], content[:used])
		}
	}

	meta, _ := newestMeta(file)
	walk("root", pageAt(meta[32:]))
	freelist := pageAt(meta[48:])
	found["freelist"] = [][]byte{freelist[:page.HeaderLen+8*page.DecodeHeader(freelist).Count]}
	return found
}

// newestFrames returns the name of the log file with the newest frame, and where its frames begin, oldest first.
func (f storeFiles) newestFrames() (file string, offsets []int) {
	var newest uint64
	for _, name := range journal.Files {
		var ascending []int
		var group uint64
		for content, at := f[name], diskBlock; at < len(content); at += diskBlock {
			if n := binary.BigEndian.Uint64(content[at+16:]); bytes.HasPrefix(content[at:], content[:16]) && n > group {
				ascending, group = append(ascending, at), n
			}
		}
		if group > newest {
			file, offsets, newest = name, ascending, group
		}
	}
	return file, offsets
}

// pageDamages are the ways in which a disk damages the used part of a page.
var pageDamages = map[string]func(used []byte, random *rand.Rand){
	"first block": func(used []byte, _ *rand.Rand) { clear(used[:min(len(used), diskBlock)]) },
	"sector": func(used []byte, random *rand.Rand) {
		from := random.IntN(len(used)) &^ 511
		clear(used[from:min(len(used), from+512)])
	},
	"bit": func(used []byte, random *rand.Rand) { used[random.IntN(len(used))] ^= 1 << random.IntN(8) },
	"bit near the start": func(used []byte, random *rand.Rand) {
		used[random.IntN(min(len(used), 48))] ^= 1 << random.IntN(8)
	},
}

// valuesByOffset reads a whole partition.
func (r *rig) valuesByOffset(p store.Partition) map[int64]string {
	r.t.Helper()
	batches, err := readBatches(r.Store, p)
	r.succeed(err)

	found := map[int64]string{}
	for base, encoded := range batches {
		values, err := storetest.Values(encoded)
		r.succeed(err)
		for i, value := range values {
			found[base+int64(i)] = value
		}
	}
	return found
}
