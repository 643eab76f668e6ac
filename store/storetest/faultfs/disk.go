//go:build linux

package faultfs

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// Disk is what lies on a disk at some point of a record: what has been synced, and what has
// been written since. The zero value is empty.
type Disk struct {
	entries map[string]*dirEntry
	pending []unsyncedWrite // that are not synced
}

// dirEntry is a name of a file. It may be there or not if it has not been synced since it was made
// or removed.
type dirEntry struct {
	file            *fileContents
	removed, synced bool
}

// fileContents is what a file holds.
type fileContents struct {
	pages map[int64][]byte // never changed; one that is not there holds zeros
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

// Apply goes on by an event.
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
		file, rest := d.entries[e.Path].file, []unsyncedWrite(nil)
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

// Cut writes to a directory what is left if power fails now: all that was synced, and of each
// write since then all, nothing, or some sectors.
func (d *Disk) Cut(dir string, r *rand.Rand) error {
	files := map[*fileContents]*fileContents{}
	for _, n := range d.entries {
		files[n.file] = &fileContents{pages: maps.Clone(n.file.pages), size: n.file.size}
	}
	for i := range d.pending {
		if w := &d.pending[i]; files[w.file] != nil {
			files[w.file].applyDropOrTearWrite(&w.Event, r)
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

// applyDropOrTearWrite lets a write reach the disk, or not, or in part.
func (f *fileContents) applyDropOrTearWrite(e *Event, r *rand.Rand) {
	switch r.IntN(4) {
	case 0:
	case 1:
		for at := 0; at < len(e.Data); at += sectorSize {
			if r.IntN(2) == 0 {
				f.applyEvent(&Event{Kind: Write, Offset: e.Offset + int64(at), Data: e.Data[at:min(at+sectorSize, len(e.Data))]})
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
		if f.pages[n] = page; [pageSize]byte(page) == [pageSize]byte{} {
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
	err = file.Truncate(f.size)
	for n, page := range f.pages {
		if err == nil {
			_, err = file.WriteAt(page[:min(pageSize, f.size-n*pageSize)], n*pageSize)
		}
	}
	return errors.Join(err, file.Close())
}
