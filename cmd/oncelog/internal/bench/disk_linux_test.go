package bench

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// These benchmarks measure the limits of the disk and of net/http, for comparison with oncelog
// bench. The files are in $TMPDIR, which should be on the same disk as the server's data.
//
//	go test -run xxx -bench . ./cmd/oncelog/internal/bench

const fileBytes = 256 << 20

var sizes = []int{1 << 10, 1 << 20}

// newFile creates a file with all of its blocks allocated, so that writes change no metadata.
func newFile(b *testing.B) *os.File {
	b.Helper()
	f, err := os.Create(filepath.Join(b.TempDir(), "file"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { f.Close() })

	page := make([]byte, 1<<20)
	for range fileBytes / len(page) {
		if _, err := f.Write(page); err != nil {
			b.Fatal(err)
		}
	}

	if err := f.Sync(); err != nil {
		b.Fatal(err)
	}
	return f
}

// BenchmarkSync writes values to a file, with an fdatasync after each.
func BenchmarkSync(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			f, value, at := newFile(b), make([]byte, size), 0
			b.SetBytes(int64(size))
			for b.Loop() {
				if _, err := f.WriteAt(value, int64(at)); err != nil {
					b.Fatal(err)
				}
				if err := unix.Fdatasync(int(f.Fd())); err != nil {
					b.Fatal(err)
				}
				at = (at + size) % fileBytes
			}
		})
	}
}

// BenchmarkBbolt stores values with ascending keys, each in its own transaction.
func BenchmarkBbolt(b *testing.B) {
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			db, err := bbolt.Open(filepath.Join(b.TempDir(), "db"), 0o600,
				&bbolt.Options{FreelistType: bbolt.FreelistMapType, NoFreelistSync: true})
			if err != nil {
				b.Fatal(err)
			}
			defer db.Close()

			value, n := make([]byte, size), uint64(0)
			b.SetBytes(int64(size))
			for b.Loop() {
				n++
				if err := db.Update(func(tx *bbolt.Tx) error {
					bucket, err := tx.CreateBucketIfNotExists([]byte("b"))
					if err != nil {
						return err
					}
					return bucket.Put(binary.BigEndian.AppendUint64(nil, n), value)
				}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkSyncServer sends values to a net/http server that only writes them to a file, with an
// fdatasync after each. A single connection to oncelog can hardly be faster.
func BenchmarkSyncServer(b *testing.B) {
	f, value, at := newFile(b), make([]byte, 1<<10), 0
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = f.WriteAt(got, int64(at))
		}
		if err == nil {
			err = unix.Fdatasync(int(f.Fd()))
		}
		if at = (at + len(got)) % fileBytes; err != nil {
			b.Error(err)
		}
	}))
	defer s.Close()

	w, err := dial(b.Context(), &Target{URL: s.URL}, "text/plain")
	if err != nil {
		b.Fatal(err)
	}
	defer w.conn.Close()

	head := fmt.Appendf(nil, "POST / HTTP/1.1\r\n%sContent-Length: %d\r\n\r\n", w.commonHeaders, len(value))
	for b.Loop() {
		if status, _, err := w.roundTrip(head, value); err != nil || status != http.StatusOK {
			b.Fatalf("got status %d, %v; want 200", status, err)
		}
	}
}

// BenchmarkFileServer reads a file from a net/http server, 1 MiB per request.
func BenchmarkFileServer(b *testing.B) {
	path := newFile(b).Name()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, path) }))
	defer s.Close()

	const page = 1 << 20
	b.SetBytes(page)

	at := 0
	for b.Loop() {
		r, err := http.NewRequestWithContext(b.Context(), http.MethodGet, s.URL, http.NoBody)
		if err != nil {
			b.Fatal(err)
		}

		r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", at, at+page-1))
		resp, err := s.Client().Do(r)
		if err != nil {
			b.Fatal(err)
		}
		if n, err := io.Copy(io.Discard, resp.Body); err != nil || n != page {
			b.Fatalf("read %d bytes, %v; want %d", n, err, page)
		}

		resp.Body.Close()
		at = (at + page) % fileBytes
	}
}
