// Package journal is a write-ahead log. It writes numbered groups of bytes to three files that are used
// in turn, and syncs each group before anybody learns about it.
//
// The journal contains the changes that a database does not have yet. The database catches up by
// checkpoints. With each checkpoint, the journal turns to the next file. A file is reused only after two
// checkpoints, so the journal can also continue from the last checkpoint but one.
//
// # Files
//
// A file begins with a page of 4 KiB that contains the [ID] of the store. Frames follow, one for each
// group. Each frame starts on a new page (numbers are big-endian):
//
//	ID (16) · group (8) · length of the payload (4) · CRC32C of all the rest (4) · payload · zeros
//
// The newest frame may be followed by zeros, old frames, and parts of old frames. Group numbers rise by
// one, which distinguishes new frames from old ones. Payloads contain data from clients, but clients do
// not know the ID, so they cannot forge a frame.
//
// A frame is synced before the next one is written. So an invalid frame is damaged if a valid one with a
// higher number exists. Otherwise its write was interrupted, or the last frame is damaged. These two
// cases look the same.
package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ID identifies the store that a journal belongs to: 16 random bytes, which must stay secret.
type ID [16]byte

// Errors to compare with errors.Is.
var (
	ErrForeign = errors.New("journal of another store")
	ErrDamaged = errors.New("damaged journal")
	ErrNoSpace = errors.New("no space left on the disk")
)

var (
	errNotReplayed = errors.New("the journal accepts no writes before it has been replayed")
	errReadOnly    = errors.New("the journal is open for reading only")
	errClosed      = fmt.Errorf("journal: %w", os.ErrClosed)
)

// Journal is an open journal. Only Size, StartWiping and Wiping may be called while another method runs.
type Journal struct {
	id       ID
	files    [len(Files)]*logFile
	readOnly bool
	writeErr error  // why nothing may be written
	buf      []byte // for a frame

	lastGroup   uint64 // the newest group
	activeFile  int    // the file for the next one
	writeOffset int64  // its offset in that file

	// The newest group when each of the last two checkpoints began.
	checkpointGroups [2]uint64
}

// Open opens the journal in dir. Call Replay before anything else. Open fails with ErrForeign if the
// files belong to another store, and with ErrDamaged if only some of them exist. If there is no journal,
// it creates one if create is true, and otherwise fails with [os.ErrNotExist].
func Open(dir string, id ID, create bool) (*Journal, error) {
	flag := os.O_RDWR
	if create {
		flag |= os.O_CREATE
	}
	return open(dir, flag, &Journal{id: id, writeErr: errNotReplayed})
}

// View opens the journal in dir so that it can be replayed. It changes nothing.
func View(dir string, id ID) (*Journal, error) {
	return open(dir, os.O_RDONLY, &Journal{id: id, readOnly: true, writeErr: errReadOnly})
}

func open(dir string, flag int, j *Journal) (*Journal, error) {
	for i := range j.files {
		f, err := openFile(filepath.Join(dir, Files[i]), flag)
		if err != nil {
			return nil, errors.Join(err, j.Close())
		}
		j.files[i] = f
	}
	if err := j.checkOrInitFiles(dir, flag&os.O_CREATE != 0); err != nil {
		return nil, errors.Join(err, j.Close())
	}
	return j, nil
}

// checkOrInitFiles checks that the files belong to this store, and gives new ones their first page.
func (j *Journal) checkOrInitFiles(dir string, create bool) error {
	var withoutID []*logFile
	hasFrames := false
	for _, f := range j.files {
		fileID, err := f.readStoreIDAt(0)
		firstFrameID, errFirst := f.readStoreIDAt(pageSize)
		switch {
		case err != nil || errFirst != nil:
			return errors.Join(err, errFirst)
		case fileID == ID{}:
			withoutID = append(withoutID, f)
		case fileID != j.id:
			return fmt.Errorf("%w: %s", ErrForeign, f.Name())
		}
		hasFrames = hasFrames || firstFrameID != ID{}
	}
	if len(withoutID) == 0 {
		return nil
	}
	if hasFrames {
		return fmt.Errorf("%w: %s is missing or has lost its first page", ErrDamaged, withoutID[0].Name())
	}
	if !create {
		return fmt.Errorf("%s was never used: %w", withoutID[0].Name(), os.ErrNotExist)
	}
	for _, f := range withoutID {
		if err := f.initialize(j.id); err != nil {
			return err
		}
	}
	return SyncDir(dir)
}

// Replay calls fn with the payload of each group above after, in order and without a gap. The payload is
// valid until fn returns. Replay returns the number of the last group, or after if there is none.
//
// If a group is missing although a later one exists, Replay stops there and returns ErrDamaged. It also
// does if the journal ends before after, because then journal and database are from different times.
//
// Before it returns, Replay writes the last frame again and syncs it: if the first sync failed, the
// frame may be in the system's memory but not on disk. If this or anything else fails, last still counts
// the groups that fn has accepted, and the journal accepts no writes.
func (j *Journal) Replay(after uint64, fn func(group uint64, payload []byte) error) (last uint64, err error) {
	last, err = j.replay(after, fn)
	if !j.readOnly {
		j.writeErr = err
	}
	return last, err
}

func (j *Journal) replay(after uint64, fn func(group uint64, payload []byte) error) (uint64, error) {
	frames, readErr := j.scanFrames()
	j.lastGroup, j.activeFile, j.writeOffset, j.checkpointGroups = after, 0, pageSize, [2]uint64{0, after}
	if len(frames) == 0 {
		return after, readErr
	}
	newest := frames[len(frames)-1]
	if newest.group+1 < after { // the last frame may be damaged, and the database has it
		return after, fmt.Errorf("%w: it ends with group %d, but the database goes up to group %d", ErrDamaged, newest.group, after)
	}
	for _, f := range frames {
		if f.group <= after {
			continue
		}
		if f.group != j.lastGroup+1 {
			return j.lastGroup, fmt.Errorf("%w: group %d is missing, but group %d is at byte %d of %s",
				ErrDamaged, j.lastGroup+1, f.group, f.off, j.files[f.file].Name())
		}
		payload, err := j.readPayload(f)
		if err == nil {
			err = fn(f.group, payload)
		}
		if err != nil {
			return j.lastGroup, err
		}
		j.lastGroup = f.group
	}
	if readErr != nil { // the unreadable part may contain newer groups
		return j.lastGroup, readErr
	}
	j.activeFile, j.writeOffset = newest.file, newest.off+frameSize(newest.payloadLen)
	if j.lastGroup == after || j.readOnly {
		return j.lastGroup, nil
	}
	if _, err := j.readPayload(newest); err != nil {
		return j.lastGroup, err
	}
	// Not with put, which deletes the frame if there is no room.
	if _, err := j.files[newest.file].WriteAt(j.buf[:frameSize(newest.payloadLen)], newest.off); err != nil {
		return j.lastGroup, err
	}
	return j.lastGroup, j.files[newest.file].sync()
}

// Begin returns a buffer for the next group, to which the caller appends the payload. Its memory is reused.
func (j *Journal) Begin() []byte { return append(j.buf[:0], zeros[:headerSize]...) }

// Write writes the next group, with one write and one sync. frame is from Begin. ErrNoSpace means that
// nothing was written, and the next group can be tried. After any other error it is unknown whether the
// group exists, and the journal accepts no more writes until it is opened again.
func (j *Journal) Write(frame []byte) (group uint64, err error) {
	if err := j.Claim(len(frame) - headerSize); err != nil {
		return 0, err
	}
	f := j.files[j.activeFile]
	frame = j.finishFrame(frame, j.lastGroup+1)
	if err := f.writeAndSync(frame, j.writeOffset); err != nil {
		if !errors.Is(err, ErrNoSpace) {
			j.writeErr = err
		}
		return 0, err
	}
	j.lastGroup++
	j.writeOffset += int64(len(frame))
	f.lastGroup = j.lastGroup
	return j.lastGroup, nil
}

// Claim makes sure that the disk has room for a payload of n bytes until the next Turn. If it has not,
// Claim returns ErrNoSpace and changes nothing.
func (j *Journal) Claim(n int) error {
	if j.writeErr != nil {
		return j.writeErr
	}
	if n > maxPayload {
		return fmt.Errorf("%w for a group of %d bytes: the journal takes at most %d", ErrNoSpace, n, maxPayload)
	}
	f := j.files[j.activeFile]
	end := j.writeOffset + frameSize(n)
	if end <= f.size.Load() {
		return nil
	}
	err := f.grow(end)
	if err == nil {
		err = f.sync()
	}
	if !errors.Is(err, ErrNoSpace) {
		j.writeErr = err
	}
	return err
}

// Turn makes the journal continue in the next file. Call it at the beginning of each checkpoint, when
// the previous one is complete, but not again if a checkpoint is retried. The journal stays in the same
// file if the next one still has groups that the last checkpoint but one does not cover, as after a
// start.
func (j *Journal) Turn() error {
	if j.writeErr != nil {
		return j.writeErr
	}
	covered := j.checkpointGroups[0]
	j.checkpointGroups = [2]uint64{j.checkpointGroups[1], j.lastGroup}
	next := (j.activeFile + 1) % len(j.files)
	// If nothing has been written to a file, the journal stays in it. Otherwise, after some idle
	// checkpoints, the next write would overwrite the newest frames.
	if j.files[j.activeFile].lastGroup == j.lastGroup && j.files[next].lastGroup <= covered {
		j.activeFile, j.writeOffset = next, pageSize
	}
	return nil
}

// Size returns the size of all files in bytes.
func (j *Journal) Size() int64 {
	n := int64(0)
	for _, f := range j.files {
		n += f.size.Load()
	}
	return n
}

// Close closes the files. All groups are already synced.
func (j *Journal) Close() error {
	j.writeErr = errClosed
	var errs []error
	for _, f := range j.files {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}
