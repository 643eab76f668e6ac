//go:build linux

package faultfs

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// Disk replays recorded file system events to model a disk's contents. It keeps synced data apart from unsynced
// writes, so that [Disk.Cut] can simulate a power loss. The zero value is an empty disk.
type Disk struct {
	entries map[string]*dirEntry
	pending []unsyncedWrite // writes and truncations that have not been synced yet
}

// dirEntry is a directory entry on the simulated disk. Until its directory is synced, a power loss may undo the
// entry's creation or removal.
type dirEntry struct {
	file            *fileContents
	removed, synced bool
}

// fileContents holds the data of a file on the simulated disk.
type fileContents struct {
	// pages maps page numbers to their data, and a missing page reads as zeros. Pages are replaced rather than
	// modified, so copies of a file can share them.
	pages map[int64][]byte
	size  int64
}

type unsyncedWrite struct {
	file *fileContents
	Event
}

const (
	pageSize   = 4096
	sectorSize = 512
)

// Apply updates the simulated disk with the next recorded event.
func (d *Disk) Apply(e Event) {
	switch e.Kind {
	case Create:
		if d.entries == nil {
			d.entries = map[string]*dirEntry{}
		}
		d.entries[e.Path] = &dirEntry{file: &fileContents{pages: map[int64][]byte{}}}
	case Link:
		d.entries[e.Path] = &dirEntry{file: d.entries[e.From].file}
	case Remove:
		d.entries[e.Path].removed, d.entries[e.Path].synced = true, false
	case SyncDir:
		for path, n := range d.entries {
			if filepath.Dir(path) == filepath.Clean(e.Path) {
				n.synced = true
			}
		}
		maps.DeleteFunc(d.entries, func(_ string, n *dirEntry) bool { return n.removed && n.synced })
	case Sync:
		file := d.entries[e.Path].file
		var rest []unsyncedWrite
		for i := range d.pending {
			if w := &d.pending[i]; w.file == file {
				file.applyEvent(&w.Event)
			} else {
				rest = append(rest, *w)
			}
		}
		d.pending = rest
	default:
		d.pending = append(d.pending, unsyncedWrite{d.entries[e.Path].file, e})
	}
}

// Cut simulates a power loss, and writes the surviving files to dir. All synced data survives. Each unsynced
// write is randomly kept, lost or torn at sector granularity.
func (d *Disk) Cut(dir string, r *rand.Rand) error {
	files := map[*fileContents]*fileContents{}
	for _, n := range d.entries {
		files[n.file] = &fileContents{pages: maps.Clone(n.file.pages), size: n.file.size}
	}

	for i := range d.pending {
		if w := &d.pending[i]; files[w.file] != nil {
			files[w.file].simulatePowerLossDuringWrite(&w.Event, r)
		}
	}

	var err error
	for path, n := range d.entries {
		if n.synced || r.IntN(2) == 0 {
			err = errors.Join(err, files[n.file].writeToFile(filepath.Join(dir, path)))
		}
	}
	return err
}

// simulatePowerLossDuringWrite simulates the effect of a power loss on an unsynced write: it randomly applies all of
// the write, none of it, or only some sectors.
func (f *fileContents) simulatePowerLossDuringWrite(e *Event, r *rand.Rand) {
	switch r.IntN(4) {
	case 0:
	case 1:
		for at := 0; at < len(e.Data); at += sectorSize {
			if r.IntN(2) == 0 {
				f.applyEvent(&Event{
					Kind:   Write,
					Offset: e.Offset + int64(at),
					Data:   e.Data[at:min(at+sectorSize, len(e.Data))],
				})
			}
		}
	default:
		f.applyEvent(e)
	}
}

func (f *fileContents) applyEvent(e *Event) {
	if e.Kind == Truncate {
		for n := range f.pages {
			if n*pageSize >= e.Size {
				delete(f.pages, n)
			}
		}
		f.size = e.Size
		return
	}

	for at := 0; at < len(e.Data); {
		n, off := (e.Offset+int64(at))/pageSize, int((e.Offset+int64(at))%pageSize)
		page := make([]byte, pageSize)
		copy(page, f.pages[n])
		at += copy(page[off:], e.Data[at:])
		f.pages[n] = page
		if [pageSize]byte(page) == [pageSize]byte{} {
			delete(f.pages, n)
		}
	}
	f.size = max(f.size, e.Offset+int64(len(e.Data)))
}

func (f *fileContents) writeToFile(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	err = f.writePages(file)
	return errors.Join(err, file.Close())
}

// writePages gives an empty file the size and the data of f.
func (f *fileContents) writePages(file *os.File) error {
	if err := file.Truncate(f.size); err != nil {
		return err
	}

	for n, page := range f.pages {
		if _, err := file.WriteAt(page[:min(pageSize, f.size-n*pageSize)], n*pageSize); err != nil {
			return err
		}
	}
	return nil
}
