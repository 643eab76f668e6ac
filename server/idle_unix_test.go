//go:build unix

package server_test

import (
	"runtime"
	"syscall"
	"testing"
	"time"
)

// BenchmarkIdleWithManyTopics reports the share of a core that a server with 100,000 topics and no requests uses.
// An iteration is one second; run it with -benchtime 10x.
func BenchmarkIdleWithManyTopics(b *testing.B) {
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}

	serverWithTopics(b, 100_000)
	time.Sleep(8 * time.Second) // for the checkpoint of the last topics
	runtime.GC()
	before := used()

	for b.Loop() {
		time.Sleep(time.Second)
	}
	b.ReportMetric(100*float64(used()-before)/float64(b.Elapsed()), "%core")
}
