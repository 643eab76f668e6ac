package cli

import (
	"fmt"

	"github.com/oncelog/oncelog/openapi"
)

// GrowthWaitNote explains a table's column WAITS_FOR.
const GrowthWaitNote = "oncelog: to keep each key in order, an added partition waits for the older records of its keys"

// FormatGrowthWait returns the cell of the column WAITS_FOR. It is empty if w is nil.
func FormatGrowthWait(w *openapi.PartitionWait) string {
	if w == nil {
		return ""
	}
	return fmt.Sprintf("partition %d to reach offset %d", w.Partition, w.Offset)
}
