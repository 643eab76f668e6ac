package host

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
)

func openSocketPair(t *testing.T, kind int) (reader, writer *os.File) {
	t.Helper()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, kind|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}

	reader, writer = os.NewFile(uintptr(ends[0]), "reader"), os.NewFile(uintptr(ends[1]), "writer")
	t.Cleanup(func() {
		reader.Close()
		writer.Close()
	})
	return reader, writer
}

// The socket is empty after each of these readers.
func TestClosedSocketCountsAsReadOnlyIfNothingWasDiscarded(t *testing.T) {
	const record = "record\n"
	for readBytes, want := range map[int]error{0: syscall.EPIPE, 1: syscall.EPIPE, len(record): nil} {
		reader, writer := openSocketPair(t, syscall.SOCK_STREAM)
		pipe, err := WatchPipe(writer)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pipe.Close)

		_, errWrite := writer.WriteString(record)
		_, errRead := io.ReadFull(reader, make([]byte, readBytes))
		if err := errors.Join(errWrite, errRead, reader.Close()); err != nil {
			t.Fatal(err)
		}

		if err := pipe.AwaitRead(); !errors.Is(err, want) {
			t.Errorf("after a read of %d bytes, got %v, want %v", readBytes, err, want)
		}
	}
}

func TestOnlyAStreamSocketIsWatched(t *testing.T) {
	for kind, want := range map[int]bool{syscall.SOCK_STREAM: true, syscall.SOCK_DGRAM: false} {
		if _, writer := openSocketPair(t, kind); CanWatchPipe(writer) != want {
			t.Errorf("for the socket type %d, got %t, want %t", kind, !want, want)
		}
	}
}
