package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// A server is a temporary data directory, the process that serves it, and the connections to that process.
type server struct {
	program, dir string
	env          []string

	cmd         *exec.Cmd
	exited      chan struct{}
	connections []*connection

	receivedBytes atomic.Int64 // of all responses
	peakMemoryKiB atomic.Int64 // without the page cache
}

// withServer runs work against a new server. Its environment is only env, so that a variable such as ONCELOG_BUCKET
// cannot connect it to real data.
func withServer(ctx context.Context, program string, env []string, work func(s *server) error) (err error) {
	dir, err := os.MkdirTemp(*parentDir, "oncelog-fleet-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	s := &server{program: program, dir: dir, env: append([]string{}, env...)}
	defer s.stop(syscall.SIGKILL)
	if err := s.start(ctx); err != nil {
		return err
	}
	return work(s)
}

// start returns when the server is ready. Its errors go to standard error.
func (s *server) start(ctx context.Context) error {
	urlFile := filepath.Join(s.dir, "url")
	if err := os.RemoveAll(urlFile); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, s.program, "serve", "--data", filepath.Join(s.dir, "data"),
		"--listen", "127.0.0.1:0", "--listen-file", urlFile, "--log-level", "error", "--log-format", "text")
	cmd.Env, cmd.Stderr = s.env, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}

	exited := make(chan struct{})
	s.cmd, s.exited = cmd, exited
	go s.watchMemory(cmd.Process.Pid, exited)
	go func() {
		_ = cmd.Wait() // A server that fails prints the reason itself.
		close(exited)
	}()

	for {
		select {
		case <-exited:
			return fmt.Errorf("%s did not start: %s", s.program, cmd.ProcessState)
		case <-time.After(5 * time.Millisecond):
		}
		if url, _ := os.ReadFile(urlFile); len(url) > 0 {
			return s.connect(ctx, strings.TrimPrefix(strings.TrimSpace(string(url)), "http://"))
		}
	}
}

func (s *server) stop(signal os.Signal) {
	for _, c := range s.connections {
		_ = c.Close() // No request is in flight.
	}
	s.connections = nil

	if s.cmd != nil {
		_ = s.cmd.Process.Signal(signal) // This fails only if the process has already exited.
		<-s.exited
	}
}

func (s *server) watchMemory(pid int, exited <-chan struct{}) {
	for {
		select {
		case <-exited:
			return
		case <-time.After(20 * time.Millisecond):
		}
		if kib, err := readProcessNumber(pid, "status", "RssAnon:"); err == nil && kib > s.peakMemoryKiB.Load() {
			s.peakMemoryKiB.Store(kib)
		}
	}
}

// takePeakMemoryMiB returns the most memory that the server has had since the last call.
func (s *server) takePeakMemoryMiB() int64 { return s.peakMemoryKiB.Swap(0) >> 10 }

// writtenBytes returns how much the server has written to anything but its connections.
func (s *server) writtenBytes() (int64, error) {
	all, err := readProcessNumber(s.cmd.Process.Pid, "io", "wchar:")
	return all - s.receivedBytes.Load(), err
}

// tidiedMiB returns the disk space of the data file after a pass of tidying.
func (s *server) tidiedMiB() (float64, error) {
	if _, err := s.connections[0].call("POST", "/tidy", ""); err != nil {
		return 0, err
	}

	var stat syscall.Stat_t
	err := syscall.Stat(filepath.Join(s.dir, "data", "oncelog.db"), &stat)
	return float64(stat.Blocks*512) / (1 << 20), err
}

func readProcessNumber(pid int, file, name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0, err
	}

	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == name {
			return strconv.ParseInt(fields[1], 10, 64)
		}
	}
	return 0, fmt.Errorf("the server's %s has no %s", file, name)
}
