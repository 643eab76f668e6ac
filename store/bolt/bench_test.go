package bolt_test

import (
	"runtime"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
)

// heapInUse returns how much memory is in use.
func heapInUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// BenchmarkCommit appends records of 1 KiB, one at a time. Compare it with BenchmarkWrite of the
// journal.
func BenchmarkCommit(b *testing.B) {
	s, err := bolt.Open(b.TempDir(), bolt.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	if _, err := s.CreateTopic(ctx, "t", 1, store.DefaultConfig()); err != nil {
		b.Fatal(err)
	}

	var builder batch.Builder
	builder.Add(&batch.Record{Timestamp: batch.NoTimestamp, ValueForm: batch.FormBytes, Value: make([]byte, 1<<10)})
	u := store.Unit{Appends: []store.Append{{Partition: store.Partition{Topic: "t"}, Batch: builder.Build()}}}
	for b.Loop() {
		if _, err := s.Commit(ctx, u); err != nil {
			b.Fatal(err)
		}
	}
}
