package journal_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// BenchmarkWrite compares a write with the least that it can cost: a pwrite and an fdatasync in a
// preallocated file. Both start over, or rotate, after 4 MiB.
func BenchmarkWrite(b *testing.B) {
	const round = 4 << 20
	for _, size := range []int{1 << 10, 64 << 10} {
		group := make([]byte, size)
		b.Run(fmt.Sprintf("journal/%dKiB", size>>10), func(b *testing.B) {
			j := openAndReplay(b, b.TempDir(), 0, 0)
			for range 3 { // all files get their size
				if err := j.Claim(round + 64<<10); err != nil {
					b.Fatal(err)
				}
				rotate(b, j)
			}

			b.SetBytes(int64(size))
			written := 0
			for b.Loop() {
				if _, err := j.Write(append(j.Begin(), group...)); err != nil {
					b.Fatal(err)
				}
				if written += size + pageSize; written >= round {
					written = 0
					rotate(b, j)
				}
			}
		})

		b.Run(fmt.Sprintf("bare/%dKiB", size>>10), func(b *testing.B) {
			f, err := os.Create(filepath.Join(b.TempDir(), "bare"))
			if err != nil {
				b.Fatal(err)
			}
			defer f.Close()
			if _, err := f.Write(make([]byte, round+128<<10)); err != nil {
				b.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				b.Fatal(err)
			}

			frame := make([]byte, (size+pageSize)/pageSize*pageSize)
			b.SetBytes(int64(size))
			at := 0
			for b.Loop() {
				if _, err := f.WriteAt(frame, int64(at)); err != nil {
					b.Fatal(err)
				}
				if err := syscall.Fdatasync(int(f.Fd())); err != nil {
					b.Fatal(err)
				}
				if at += len(frame); at >= round {
					at = 0
				}
			}
		})
	}
}
