package status

import (
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
)

const (
	lowDiskBytes = 256 << 20
	// sparseStoreFreeBytes is the amount of free space inside the bbolt file above which compaction is
	// recommended. Every checkpoint writes bbolt's whole freelist, which is 8 MiB at this size and slows
	// checkpoints down.
	sparseStoreFreeBytes = 32 << 30
)

// diskSpaceFindings returns status-page alerts if the disk is almost full, or if the store should be compacted.
func diskSpaceFindings(st *store.Stats, ready bool) (out []openapi.Finding) {
	left := st.DiskFree + st.FreeBytes - st.ReturnedBytes
	if ready && st.DiskFree >= 0 && left < lowDiskBytes {
		out = append(out, openapi.Finding{
			Level:    LevelAttention,
			Code:     CodeDiskLow,
			Sentence: fmt.Sprintf("Only %d MiB are left for records.", left>>20),
			Advice:   "Free space on the disk, or trim topics. When the reserve is reached, appends are refused.",
		})
	}

	if st.FreeBytes > sparseStoreFreeBytes {
		out = append(out, openapi.Finding{
			Level: LevelAttention,
			Code:  CodeStoreSparse,
			Sentence: fmt.Sprintf("The store's file has %d GiB of free pages, which slows down its checkpoints.",
				st.FreeBytes>>30),
			Advice: "Unless new records will soon fill them, stop the server and run oncelog compact.",
		})
	}
	return out
}

// toAPIDiskUsage returns the store's disk usage for the status page.
func toAPIDiskUsage(st *store.Stats) openapi.EventStore {
	out := openapi.EventStore{
		Bytes:         st.StoreBytes,
		FreeBytes:     st.FreeBytes,
		DiskFreeBytes: codec.OffsetOrNil(st.DiskFree),
	}
	if st.AllocatedBytes > 0 {
		out.AllocatedBytes, out.RecordBytes = new(st.AllocatedBytes), new(st.RecordBytes)
	}
	return out
}
