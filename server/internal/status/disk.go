package status

import (
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
)

const (
	lowDiskBytes = 256 << 20
	// sparseStoreFreeBytes is the free space within the store above which it slows checkpoints down: each one writes the whole
	// list of free pages, which then has 8 MiB.
	sparseStoreFreeBytes = 32 << 30
)

// diskFindings describes a disk that runs low, and a store that should be compacted.
func diskFindings(st *store.Stats, ready bool) (out []openapi.Finding) {
	if left := st.DiskFree + st.FreeBytes - st.ReturnedBytes; ready && st.DiskFree >= 0 && left < lowDiskBytes {
		out = append(out, openapi.Finding{
			Level: LevelAttention, Code: CodeDiskLow, Sentence: fmt.Sprintf("Only %d MiB are left for records.", left>>20),
			Advice: "Free space on the disk, or trim topics. When the reserve is reached, appends are refused.",
		})
	}
	if st.FreeBytes > sparseStoreFreeBytes {
		out = append(out, openapi.Finding{
			Level: LevelAttention, Code: CodeStoreSparse, Sentence: fmt.Sprintf("The store's file has %d GiB of free pages, which slows down its checkpoints.", st.FreeBytes>>30),
			Advice: "Unless new records will soon fill them, stop the server and run oncelog compact.",
		})
	}
	return out
}

// storeSizes returns the sizes of the store for an event.
func storeSizes(st *store.Stats) openapi.EventStore {
	out := openapi.EventStore{Bytes: st.StoreBytes, FreeBytes: st.FreeBytes, DiskFreeBytes: codec.OffsetOrNil(st.DiskFree)}
	if st.AllocatedBytes > 0 {
		out.AllocatedBytes, out.RecordBytes = new(st.AllocatedBytes), new(st.RecordBytes)
	}
	return out
}
