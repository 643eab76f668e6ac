package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// heldBytesPerSecond is the rate of a held download. The server would cut off a client that reads nothing.
const heldBytesPerSecond = 512 * kib

// A heldDownload reads a backup slowly into memory, until it is released.
type heldDownload struct {
	size    chan int64 // receives a value when the server begins to send
	failure chan error
	head    bytes.Buffer
	rest    *io.PipeReader

	stopHolding func() error
	cancel      context.CancelFunc
}

func startHeldDownload(ctx context.Context, client *producer.Client) *heldDownload {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	d := &heldDownload{size: make(chan int64, 1), failure: make(chan error, 1), rest: reader, cancel: cancel}

	go func() {
		var first sync.Once
		_, err := client.Backup(ctx, writer, func(done, total int64) {
			if done > 0 {
				first.Do(func() { d.size <- total })
			}
		})
		if err != nil {
			d.failure <- fmt.Errorf("download the backup: %w", err)
		}
		writer.CloseWithError(err)
	}()

	d.stopHolding = startBackground(ctx, func(ctx context.Context) error {
		return poll(ctx, time.Second, func() (bool, error) {
			_, err := io.CopyN(&d.head, reader, heldBytesPerSecond)
			return false, err
		})
	})
	return d
}

// awaitCopy waits until the server has finished its copy, and returns the size.
func (d *heldDownload) awaitCopy(ctx context.Context) (int64, error) {
	select {
	case size := <-d.size:
		return size, nil
	case err := <-d.failure:
		return 0, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// release returns the whole backup, to be read at full speed.
func (d *heldDownload) release() io.Reader {
	_ = d.stopHolding() // The pipe returns the same error to the next reader.
	return io.MultiReader(&d.head, d.rest)
}

func (d *heldDownload) close() {
	d.cancel()
	d.rest.CloseWithError(context.Canceled)
}
