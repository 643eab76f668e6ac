package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"io"
	"log"
	"net/http"
	"os"
	"runtime"
	"syscall"
	"time"
)

// minimalLogBytes is the size of the minimal server's file, which it overwrites in a circle.
const minimalLogBytes = 64 << 20

// A minimalServer does the least that a server on net/http must do for a durable append: it hashes the body,
// writes it with group commit, and syncs. It detects no retries and serves no reads, so its rate is an upper
// bound for oncelog's.
type minimalServer struct {
	file  *os.File
	queue chan pendingWrite
}

type pendingWrite struct {
	record []byte
	synced chan struct{}
}

// runMinimalServer is the main function of the minimal server's process. Its arguments are ADDRESS FILE.
func runMinimalServer(ctx context.Context) error {
	file, err := os.Create(flag.Arg(1))
	if err != nil {
		return err
	}
	defer file.Close()

	// A write into existing blocks changes no metadata, which makes its sync cheaper.
	_, err = file.Write(make([]byte, minimalLogBytes))
	if err := errors.Join(err, file.Sync()); err != nil {
		return err
	}

	m := &minimalServer{file: file, queue: make(chan pendingWrite, 4*mostCallers)}
	go func() { log.Fatal(m.commitLoop()) }()

	listener := &http.Server{Addr: flag.Arg(0), Handler: m, ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	return listener.ListenAndServe()
}

func (m *minimalServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		return // There are no topics to create or delete.
	}

	record := make([]byte, sha256.Size+max(r.ContentLength, 0))
	if _, err := io.ReadFull(r.Body, record[sha256.Size:]); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	digest := sha256.Sum256(record[sha256.Size:])
	copy(record, digest[:])

	write := pendingWrite{record, make(chan struct{})}
	m.queue <- write
	<-write.synced

	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"duplicate":false}`)
}

// commitLoop writes all queued records with one write and one sync, again and again, until a write fails.
func (m *minimalServer) commitLoop() error {
	var (
		group  []pendingWrite
		data   []byte
		offset int64
	)
	for {
		group, data = append(group[:0], <-m.queue), data[:0]
		runtime.Gosched() // Handlers that are ready to run can still join this group.
		for len(m.queue) > 0 {
			group = append(group, <-m.queue)
		}

		for _, write := range group {
			data = append(data, write.record...)
		}
		if offset+int64(len(data)) > minimalLogBytes {
			offset = 0
		}

		_, err := m.file.WriteAt(data, offset)
		if err := errors.Join(err, syscall.Fdatasync(int(m.file.Fd()))); err != nil {
			return err
		}
		offset += int64(len(data))

		for _, write := range group {
			close(write.synced)
		}
	}
}
