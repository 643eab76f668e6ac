package repair

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/wal"
	"github.com/oncelog/oncelog/store/journal"
)

// These constants describe the files of package journal, which itself refuses a log that lacks a file or a header.
const (
	logPageBytes   = 4 << 10
	logGrowthBytes = 1 << 20

	frameGroupAt    = 16
	frameLengthAt   = 24
	frameChecksumAt = 28
	frameHeaderLen  = 32
)

// A frame is a commit group in a file of the write-ahead log.
type frame struct {
	group    uint64
	payload  *io.SectionReader
	isIntact bool
}

// A salvagedLog holds the commit groups that the bbolt file lacks.
type salvagedLog struct {
	files      []*os.File
	replayable []frame  // up to the first missing group
	stranded   []frame  // intact, but after a missing group, on which they may depend
	problems   []string // why commit groups may be lost
}

// ReadLog finds the intact frames of the write-ahead log. wasOpen says whether the store needs its log, and
// hasBadSectors whether parts of the log were unreadable.
func (s *Source) ReadLog(id journal.ID, wasOpen, hasBadSectors bool) error {
	var checkpointed uint64
	switch stored := s.meta[layout.KeyGroup]; {
	case stored != nil:
		if err := row.Decode(stored, &checkpointed); err != nil {
			return err
		}
	case !wasOpen:
		return nil
	case s.isMetaDamaged:
		return errors.New("the store's position in its journal is lost")
	}

	var frames []frame
	for _, name := range journal.Files {
		found, err := s.log.readFile(filepath.Join(s.dir, name), id)
		if err != nil {
			return err
		}
		frames = append(frames, found...)
	}
	if hasBadSectors {
		s.log.addProblem("parts of the journal cannot be read")
	}

	s.log.splitAtFirstGap(frames, checkpointed)
	if !wasOpen && len(s.log.replayable)+len(s.log.stranded) == 0 {
		s.log.problems = nil
	}
	return nil
}

func (l *salvagedLog) addProblem(format string, args ...any) {
	l.problems = append(l.problems, fmt.Sprintf(format, args...))
}

func (l *salvagedLog) readFile(path string, id journal.ID) ([]frame, error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		l.addProblem("%s is missing", filepath.Base(path))
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l.files = append(l.files, file)

	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() == 0 || info.Size()%logGrowthBytes != 0 {
		l.addProblem("%s seems to be cut off", info.Name())
	}

	var header journal.ID
	_, errHeader := file.ReadAt(header[:], 0)
	frames, err := findFrames(file, info.Size(), id)
	if errHeader == nil && header != id && len(frames) == 0 {
		l.addProblem("%s has nothing of this store", info.Name())
	}
	return frames, err
}

// findFrames returns every frame of a file that begins with the store's ID, intact or not.
func findFrames(file io.ReaderAt, size int64, id journal.ID) (frames []frame, err error) {
	header, buffer := make([]byte, frameHeaderLen), make([]byte, 16*logPageBytes)
	for at := int64(logPageBytes); at+frameHeaderLen <= size; at += logPageBytes {
		if _, err := file.ReadAt(header, at); err != nil {
			return nil, err
		}
		if journal.ID(header) != id {
			continue
		}

		length := int64(binary.BigEndian.Uint32(header[frameLengthAt:]))
		payload := io.NewSectionReader(file, at+frameHeaderLen, length)
		sum := crc32.New(row.Castagnoli)
		sum.Write(header[:frameChecksumAt])
		read, err := io.CopyBuffer(sum, payload, buffer)
		if err != nil {
			return nil, err
		}

		frames = append(frames, frame{
			group:    binary.BigEndian.Uint64(header[frameGroupAt:]),
			payload:  payload,
			isIntact: read == length && sum.Sum32() == binary.BigEndian.Uint32(header[frameChecksumAt:]),
		})
	}
	return frames, nil
}

// splitAtFirstGap sorts the frames after a checkpoint into those that can be replayed and the rest. Older frames
// that are invalid are normal, because the files are overwritten in place.
func (l *salvagedLog) splitAtFirstGap(frames []frame, checkpointed uint64) {
	slices.SortFunc(frames, func(a, b frame) int { return cmp.Compare(a.group, b.group) })

	next := checkpointed + 1
	for _, f := range frames {
		switch {
		case f.isIntact && f.group == next:
			l.replayable = append(l.replayable, f)
			next++
		case f.isIntact && f.group > next:
			l.stranded = append(l.stranded, f)
		}
	}

	switch {
	case len(l.stranded) > 0:
		l.addProblem("commit %d of the journal is missing, so the %d after it cannot be used", next, len(l.stranded))
	case slices.ContainsFunc(frames, func(f frame) bool { return f.group == next }):
		l.addProblem("the journal's last commit is damaged, or was interrupted by the crash")
	case len(frames) > 0 && frames[len(frames)-1].group+1 < checkpointed:
		l.addProblem("the journal is older than %s", disk.FileName)
	}
}

func (l *salvagedLog) close() (err error) {
	for _, f := range l.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

// eachEntry visits the entries of intact frames.
func eachEntry(frames []frame, visit func(*wal.Entry) error) error {
	for _, f := range frames {
		payload := row.Reader{Rest: make([]byte, f.payload.Size())}
		if n, err := f.payload.ReadAt(payload.Rest, 0); n < len(payload.Rest) {
			return err
		}

		for len(payload.Rest) > 0 {
			var entry wal.Entry
			if err := entry.DecodeFrom(&payload); err != nil {
				return fmt.Errorf("commit %d of the journal: %w", f.group, err)
			}
			if err := visit(&entry); err != nil {
				return err
			}
		}
	}
	return nil
}
