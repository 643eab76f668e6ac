package produce

import (
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
)

// A chunk is handed over as soon as it reaches either of these limits.
const (
	maxChunkLines = 8192
	maxChunkBytes = 768 << 10
)

// A readAhead passes records on in the background, so that the input is parsed while their receiver waits for the
// server. It collects one chunk of records while the receiver works on the previous one.
type readAhead struct {
	onRecord func(*input.Record) error // may keep the record's bytes

	chunk      []input.Record
	chunkBytes int
	previous   []input.Record
	finished   chan struct{} // closed when the receiver is done with previous; nil before the first chunk
	err        error         // the receiver's error, after which it gets no more records
}

// add copies a record. It may return the receiver's error for an earlier one.
func (a *readAhead) add(r *input.Record) error {
	a.chunk = append(a.chunk, r.Clone())
	a.chunkBytes += len(r.Key) + len(r.Value)

	if len(a.chunk) < maxChunkLines && a.chunkBytes < maxChunkBytes {
		return nil
	}
	return a.handOver()
}

// drain returns once the receiver has got all records, or has failed.
func (a *readAhead) drain() error {
	if err := a.handOver(); err != nil {
		return err
	}
	return a.awaitReceiver()
}

// handOver waits until the receiver is done with the previous chunk, and starts it on the next.
func (a *readAhead) handOver() error {
	if err := a.awaitReceiver(); err != nil {
		return err
	}

	clear(a.previous)
	a.previous, a.chunk, a.chunkBytes = a.chunk, a.previous[:0], 0

	chunk, finished := a.previous, make(chan struct{})
	a.finished = finished
	go func() {
		defer close(finished)
		for i := 0; i < len(chunk) && a.err == nil; i++ {
			a.err = a.onRecord(&chunk[i])
		}
	}()
	return nil
}

func (a *readAhead) awaitReceiver() error {
	if a.finished != nil {
		<-a.finished
	}
	return a.err
}
