package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// spareDiskBytes is the disk space that a benchmark leaves to other programs.
const spareDiskBytes = 2 * gib

// checkRoom returns an error unless the disk of dir can take that many more bytes.
func checkRoom(dir string, bytes int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return err
	}
	if disk.Type == unix.TMPFS_MAGIC {
		return fmt.Errorf("%s is in memory; choose a directory on a disk with -dir", dir)
	}

	free, needed := int64(disk.Bavail)*disk.Bsize, bytes+spareDiskBytes
	if free < needed {
		return fmt.Errorf("the disk of %s has %d MiB free, but %d MiB are needed", dir, free/mib, needed/mib)
	}
	return nil
}

// forEachFile visits the regular files in or below path. It skips those that a server deletes meanwhile.
func forEachFile(path string, visit func(file string) error) error {
	return filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return ignoreMissing(err)
		}
		return ignoreMissing(visit(file))
	})
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// diskUsage is the size of files in bytes. The holes of a sparse file count towards its length only.
type diskUsage struct{ allocated, length int64 }

func measureDiskUsage(path string) (diskUsage, error) {
	var usage diskUsage
	err := forEachFile(path, func(file string) error {
		var stat unix.Stat_t
		if err := unix.Stat(file, &stat); err != nil {
			return err
		}
		usage.allocated += stat.Blocks * 512
		usage.length += stat.Size
		return nil
	})
	return usage, err
}

// dropFromPageCache evicts the files below dir. Linux keeps the pages that a running process has mapped.
func dropFromPageCache(dir string) error {
	return forEachFile(dir, func(file string) error {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		// Only clean pages can be evicted, hence the sync.
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

// findNumber returns the number after name in text that has a name and a value on each line, as many files in /proc
// and Prometheus's format do.
func findNumber(text []byte, name string) (int64, error) {
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == name {
			value, err := strconv.ParseFloat(fields[1], 64)
			return int64(value), err
		}
	}
	return 0, fmt.Errorf("there is no value for %s", name)
}

func readNumber(file, name string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return findNumber(text, name)
}

// bytesReadFromDisk counts the reads of a process that the page cache could not serve.
func bytesReadFromDisk(pid int) (int64, error) {
	return readNumber(fmt.Sprintf("/proc/%d/io", pid), "read_bytes:")
}

// bytesWrittenToDisk counts the writes of the whole machine. The figure for one process would be too high: Linux
// charges it for a whole folio of the page cache when it changes a single page.
func bytesWrittenToDisk() (int64, error) {
	n, err := readNumber("/proc/vmstat", "pgpgout")
	return n * kib, err
}
