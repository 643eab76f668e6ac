package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A basic cloud volume, such as Amazon's gp3, allows this many reads and bytes per second.
const (
	volumeReads = 3000
	volumeBytes = 125 * mib
)

// A readLimit is a control group that gives its processes the read rates of a basic cloud volume. The zero value
// limits nothing.
type readLimit struct{ group string }

// tryReadLimit creates a limit for the disk of dir if it is wanted and possible. The note says what applies.
func tryReadLimit(dir string, wanted bool) (limit readLimit, note string) {
	if !wanted {
		return readLimit{}, "Reads from the disk are NOT limited."
	}

	limit, err := newReadLimit(dir)
	if err != nil {
		return readLimit{}, fmt.Sprintf("Reads from the disk are NOT limited. The limit cannot be set: %v.", err)
	}
	return limit, fmt.Sprintf("Reads from the disk are limited to %d a second and %d MiB/s.",
		volumeReads, volumeBytes/mib)
}

func newReadLimit(dir string) (readLimit, error) {
	disk, err := diskNumber(dir)
	if err != nil {
		return readLimit{}, err
	}

	parent := "/sys/fs/cgroup/blkio"
	settings := map[string]string{
		"blkio.throttle.read_iops_device": strconv.Itoa(volumeReads),
		"blkio.throttle.read_bps_device":  strconv.Itoa(volumeBytes),
	}
	if isVersion2 := exists("/sys/fs/cgroup/cgroup.controllers"); isVersion2 {
		parent = "/sys/fs/cgroup"
		settings = map[string]string{"io.max": fmt.Sprintf("riops=%d rbps=%d", volumeReads, volumeBytes)}
	}

	group, err := os.MkdirTemp(parent, "oncelog-benchmark-")
	if err != nil {
		return readLimit{}, err
	}
	limit := readLimit{group}
	for file, value := range settings {
		if err := limit.set(file, disk+" "+value); err != nil {
			return readLimit{}, errors.Join(err, limit.remove())
		}
	}
	return limit, nil
}

// diskNumber returns MAJOR:MINOR of the disk that holds dir. Linux accepts no limit for a partition of a disk.
func diskNumber(dir string) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return "", err
	}

	link := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	device, err := filepath.EvalSymlinks(link)
	if err != nil {
		return "", fmt.Errorf("find the disk of %s: %w", dir, err)
	}
	if exists(filepath.Join(device, "partition")) {
		device = filepath.Dir(device)
	}

	number, err := os.ReadFile(filepath.Join(device, "dev"))
	return strings.TrimSpace(string(number)), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (l readLimit) set(file, value string) error {
	f, err := os.OpenFile(filepath.Join(l.group, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// add puts a process under the limit.
func (l readLimit) add(pid int) error {
	if l.group == "" {
		return nil
	}
	return l.set("cgroup.procs", strconv.Itoa(pid))
}

// remove deletes the control group. That fails while it has a process, so it gives killed ones some time to exit.
func (l readLimit) remove() error {
	if l.group == "" {
		return nil
	}

	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := os.Remove(l.group); !errors.Is(err, unix.EBUSY) || time.Since(start) > 10*time.Second {
			return err
		}
	}
}
