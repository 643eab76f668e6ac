package repair

import (
	"errors"
	"io"
	"runtime"
	"syscall"
)

// sectorBytes is the smallest unit that a disk can fail to read.
const sectorBytes = 512

// A SectorReader reads a file, and returns zeros for each sector that gives an I/O error. That needs an [io.Seeker].
// With any other reader, the error is passed on.
type SectorReader struct {
	From        io.Reader
	ZeroedBytes int64
}

// Read implements [io.Reader].
func (r *SectorReader) Read(p []byte) (int, error) {
	n, err := r.From.Read(p)
	file, canSeek := r.From.(io.ReadSeeker)
	if !canSeek || !isMediumError(err) {
		return n, err
	}
	if n > 0 {
		return n, nil
	}

	at, errAt := file.Seek(0, io.SeekCurrent)
	size, errSize := file.Seek(0, io.SeekEnd)
	if _, errBack := file.Seek(at, io.SeekStart); errors.Join(errAt, errSize, errBack) != nil || at >= size {
		return 0, err
	}

	// The bad sector may be any of those that were requested, so try the first one alone.
	p = p[:min(int64(len(p)), sectorBytes-at%sectorBytes, size-at)]
	if n, _ := file.Read(p); n > 0 {
		return n, nil
	}

	clear(p)
	r.ZeroedBytes += int64(len(p))
	_, err = file.Seek(at+int64(len(p)), io.SeekStart)
	return len(p), err
}

func isMediumError(err error) bool {
	const windowsErrorCRC = syscall.Errno(23)
	return errors.Is(err, syscall.EIO) || runtime.GOOS == "windows" && errors.Is(err, windowsErrorCRC)
}
