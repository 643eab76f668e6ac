// Package journal implements the storage engine's write-ahead log. Each entry is a commit group: the changes of
// one group commit, as opaque bytes with a consecutive number. [Journal.Write] syncs each group to disk before
// it returns, and [Journal.Replay] reads the groups back during recovery. Start reading at those two methods in
// journal.go.
//
// The log holds the changes that are not yet in the main database. A checkpoint writes them to the database,
// and rotates the log to the next of its three files. A file is reused only after two checkpoints, so recovery
// can also start from the second-newest checkpoint.
//
// This package is an implementation detail of oncelog, and can change in any release.
//
// # File format
//
// A file starts with a 4 KiB page that contains the store's [ID]. One frame per commit group follows. Each
// frame starts on a page boundary. Sizes are in bytes, and numbers are big-endian:
//
//	ID (16) · group number (8) · payload length (4) · CRC32C of those fields and the payload (4) · payload · zeros
//
// Files are overwritten in place, so the newest frame may be followed by zeros, old frames and fragments of old
// frames. The consecutive group numbers distinguish new frames from old ones. Payloads contain client data, but
// a client cannot forge a frame inside a payload, because it does not know the ID.
//
// Each frame is synced before the next one is written. An invalid frame is therefore corrupt if a valid frame
// with a higher number exists. An invalid last frame is either a torn write or corrupt, and recovery cannot
// tell which.
package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ID identifies the store that a journal belongs to. It consists of 16 random bytes that start every frame. It
// must stay secret, or a client could embed a forged frame in a record.
type ID [16]byte

// The journal wraps these errors, so test for them with [errors.Is].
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

// Journal is an open write-ahead log. It is not safe for concurrent use, except that Size, StartWiping and
// Wiping may be called while another method runs.
type Journal struct {
	id       ID
	files    [len(Files)]*logFile
	readOnly bool
	writeErr error  // if not nil, the journal rejects every write with this error
	buf      []byte // reusable buffer for the frame that is being read or written

	lastGroup   uint64 // number of the newest commit group that was written or replayed
	activeFile  int    // index of the file that receives the next write
	writeOffset int64  // byte offset of the next write in the active file

	// checkpointGroups holds the log's position (the value of lastGroup) at the start of each of the last two
	// checkpoints, older first. A log file may be overwritten only when both checkpoints include all of its
	// entries.
	checkpointGroups [2]uint64
}

// Open opens the write-ahead log in dir. The caller must call [Journal.Replay] before it writes.
//
// If files are missing, Open creates them if create is true, and returns [os.ErrNotExist] otherwise. It returns
// [ErrForeign] if a file belongs to another store, and [ErrDamaged] if the log contains data but one of its
// files is new or has lost its first page.
func Open(dir string, id ID, create bool) (*Journal, error) {
	flag := os.O_RDWR
	if create {
		flag |= os.O_CREATE
	}
	return open(dir, flag, &Journal{id: id, writeErr: errNotReplayed})
}

// View opens the write-ahead log in dir read-only. Replaying it does not modify any file.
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

// checkOrInitFiles verifies that every log file starts with this store's ID. Files without an ID are
// initialized if create is true and the whole log is still empty.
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

// Replay calls fn, in order, for each commit group whose number is greater than after, the last group that the
// database already contains. The payload is valid only until fn returns. Replay returns the number of the last
// group replayed, or after if there was none.
//
// If a group is missing although a later one exists, Replay stops at the gap and returns [ErrDamaged]. It also
// returns ErrDamaged if the log ends more than one group before after, because the log and the database are
// then from different points in time.
//
// Unless the journal is read-only, Replay finally rewrites and syncs the last frame that it replayed. If that
// frame's original sync failed, the frame may be in the page cache but not on disk. After any error, last is
// still the last group that fn accepted, and the journal rejects writes.
func (j *Journal) Replay(after uint64, fn func(group uint64, payload []byte) error) (last uint64, err error) {
	last, err = j.replay(after, fn)
	if !j.readOnly {
		j.writeErr = err
	}

	// Reading the files has cached them in large pieces, and the kernel would count a whole piece as written for each
	// small append; see zeroWriteBytes. A log without frames is usually new, and still cached in small pieces.
	hasFrames := j.writeOffset > pageSize
	if err == nil && !j.readOnly && hasFrames {
		for _, f := range j.files {
			f.evictFromCache()
		}
	}
	return last, err
}

func (j *Journal) replay(after uint64, fn func(group uint64, payload []byte) error) (uint64, error) {
	frames, readErr := j.scanFrames()
	j.lastGroup = after
	j.activeFile, j.writeOffset = 0, pageSize
	j.checkpointGroups = [2]uint64{0, after}
	if len(frames) == 0 {
		return after, readErr
	}

	newest := frames[len(frames)-1]
	// Reject a write-ahead log that is older than the database. It may be one entry behind, because its last
	// entry may be corrupt. That is harmless, as the database already contains the entry.
	if newest.group+1 < after {
		return after, fmt.Errorf("%w: it ends with group %d, but the database goes up to group %d",
			ErrDamaged, newest.group, after)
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
		if err != nil {
			return j.lastGroup, err
		}
		if err := fn(f.group, payload); err != nil {
			return j.lastGroup, err
		}
		j.lastGroup = f.group
	}

	// An unreadable page may hide newer commit groups, so the replay cannot be reported as complete.
	if readErr != nil {
		return j.lastGroup, readErr
	}

	j.activeFile, j.writeOffset = newest.file, newest.off+frameSize(newest.payloadLen)
	if j.lastGroup == after || j.readOnly {
		return j.lastGroup, nil
	}

	if _, err := j.readPayload(newest); err != nil {
		return j.lastGroup, err
	}
	// Write the last frame again, in case its original sync failed. Avoid writeAndSync here: on a full disk it
	// zeroes the frame, which would destroy a commit that may have been acknowledged.
	if _, err := j.files[newest.file].WriteAt(j.buf[:frameSize(newest.payloadLen)], newest.off); err != nil {
		return j.lastGroup, err
	}
	return j.lastGroup, j.files[newest.file].sync()
}

// Begin returns a buffer for the next commit group, with space reserved for the frame header. The caller
// appends the payload and passes the result to [Journal.Write]. Every call reuses the same memory.
func (j *Journal) Begin() []byte { return append(j.buf[:0], zeros[:headerSize]...) }

// Write appends a commit group to the log with one write and one sync, and returns the group's number. frame
// must come from [Journal.Begin].
//
// [ErrNoSpace] means that the group was not stored, and the journal remains usable. After any other error it is
// unknown whether the group is on disk, and the journal rejects writes until it is reopened.
func (j *Journal) Write(frame []byte) (group uint64, err error) {
	if err := j.Claim(len(frame) - headerSize); err != nil {
		return 0, err
	}

	f := j.files[j.activeFile]
	frame = j.fillHeaderAndPadFrame(frame, j.lastGroup+1)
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

// Claim preallocates disk space for the next write, for a payload of up to n bytes. The reservation lasts until
// [Journal.Turn] rotates the log. If the disk is full or n exceeds 1 GiB, Claim returns [ErrNoSpace] and
// changes nothing.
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

// Turn rotates the write-ahead log to its next file. Call it once at the start of each checkpoint, after the
// previous checkpoint has completed. Do not call it again when a checkpoint is retried.
//
// Turn skips the rotation if nothing has been written since the last one. It also skips it if the next file is
// still needed to recover from the second-newest checkpoint, which can happen after startup.
func (j *Journal) Turn() error {
	if j.writeErr != nil {
		return j.writeErr
	}

	covered := j.checkpointGroups[0]
	j.checkpointGroups = [2]uint64{j.checkpointGroups[1], j.lastGroup}

	next := (j.activeFile + 1) % len(j.files)
	// Rotate only if the active file holds the newest commit group. Otherwise, several checkpoints without
	// writes would cycle back to the file with the newest frames, and the next write would overwrite them.
	if j.files[j.activeFile].lastGroup == j.lastGroup && j.files[next].lastGroup <= covered {
		j.activeFile, j.writeOffset = next, pageSize
	}
	return nil
}

// Size returns the total size of the log's files in bytes, including preallocated space.
func (j *Journal) Size() int64 {
	n := int64(0)
	for _, f := range j.files {
		n += f.size.Load()
	}
	return n
}

// Close closes the log's files. It does not sync them, because Write has already synced every commit group.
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
