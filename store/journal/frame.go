package journal

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
)

const (
	pageSize   = 4 << 10
	headerSize = 32
	maxPayload = 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frameSize returns the size in bytes of the frame for a payload of the given length: header plus payload,
// rounded up to whole pages.
func frameSize(payloadLen int) int64 { return roundUp(headerSize+int64(payloadLen), pageSize) }

func roundUp(n, unit int64) int64 { return (n + unit - 1) / unit * unit }

// fillHeaderAndPadFrame fills in a frame's header (store ID, commit group number, payload length and checksum), and
// pads the frame with zeros to a page boundary.
func (j *Journal) fillHeaderAndPadFrame(frame []byte, group uint64) []byte {
	payloadLen := len(frame) - headerSize
	frame = append(frame, zeros[:frameSize(payloadLen)-int64(len(frame))]...)

	copy(frame, j.id[:])
	binary.BigEndian.PutUint64(frame[16:], group)
	binary.BigEndian.PutUint32(frame[24:], uint32(payloadLen))
	binary.BigEndian.PutUint32(frame[28:], frameChecksum(frame, payloadLen))

	j.buf = frame
	return frame
}

func frameChecksum(frame []byte, payloadLen int) uint32 {
	return crc32.Update(crc32.Checksum(frame[:28], castagnoli), castagnoli, frame[headerSize:headerSize+payloadLen])
}

// A frameLocation says in which log file and at which offset the frame of a commit group is stored.
type frameLocation struct {
	group      uint64
	file       int
	off        int64
	payloadLen int
}

// scanFrames finds the valid frames in all log files, and returns them sorted by commit group number. It also
// sets each file's lastGroup. Unreadable pages are skipped, and the first read error is returned together with
// the frames.
func (j *Journal) scanFrames() (found []frameLocation, readErr error) {
	for i, f := range j.files {
		f.lastGroup = 0
		for off := int64(pageSize); off < f.size.Load(); {
			loc, ok, err := j.loadFrame(i, off)
			if err != nil && readErr == nil {
				readErr = err
			}
			if !ok {
				off += pageSize
				continue
			}

			found = append(found, loc)
			off += frameSize(loc.payloadLen)
			f.lastGroup = max(f.lastGroup, loc.group)
		}
	}

	slices.SortFunc(found, func(a, b frameLocation) int { return cmp.Compare(a.group, b.group) })
	return found, readErr
}

// loadFrame reads the frame at an offset into j.buf. ok reports whether its store ID, length and checksum are
// valid.
func (j *Journal) loadFrame(file int, off int64) (loc frameLocation, ok bool, err error) {
	f := j.files[file]
	if err := j.readIntoBuffer(f, off, pageSize); err != nil {
		return frameLocation{}, false, err
	}
	length := int64(binary.BigEndian.Uint32(j.buf[24:]))
	if ID(j.buf[:16]) != j.id || length > maxPayload || off+frameSize(int(length)) > f.size.Load() {
		return frameLocation{}, false, nil
	}

	loc = frameLocation{group: binary.BigEndian.Uint64(j.buf[16:]), file: file, off: off, payloadLen: int(length)}
	if err := j.readIntoBuffer(f, off, frameSize(loc.payloadLen)); err != nil {
		return frameLocation{}, false, err
	}
	return loc, frameChecksum(j.buf, loc.payloadLen) == binary.BigEndian.Uint32(j.buf[28:]), nil
}

// readIntoBuffer reads n bytes at an offset into j.buf. It wraps a read error in ErrDamaged.
func (j *Journal) readIntoBuffer(f *logFile, off, n int64) error {
	j.buf = slices.Grow(j.buf[:0], int(n))[:n]
	if _, err := f.ReadAt(j.buf, off); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// readPayload reads a frame that scanFrames has found, verifies it again, and returns its payload. The result
// points into j.buf, so it is valid only until the next read or write.
func (j *Journal) readPayload(loc frameLocation) ([]byte, error) {
	got, ok, err := j.loadFrame(loc.file, loc.off)
	if err != nil {
		return nil, err
	}
	if !ok || got != loc {
		return nil, fmt.Errorf("%w: group %d at byte %d of %s has changed since it was found",
			ErrDamaged, loc.group, loc.off, j.files[loc.file].Name())
	}
	return j.buf[headerSize : headerSize+loc.payloadLen], nil
}
