// Package deadletter keeps an erased record from coming back as a dead letter.
//
// A worker that gives up on a record appends a copy of it to another topic, and in the same unit commits its position
// past the record, or the record as done. One unit may hold the letters of several records. If a record is erased during
// the last attempt, whoever erases it finds no letter yet, so the copy would stay. Only an engine can refuse the letter
// without a race, at the moment when it decides the unit.
package deadletter

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// originHeader names the record that a letter stands for, as TOPIC/PARTITION/OFFSET. The pushes and workers of all
// releases write it.
const originHeader = "oncelog-origin"

// Check refuses a unit that has a letter for an erased record, and moves a position just past that record or commits it
// as done. committed is the position so far. erased reports whether all records from one offset up to another are erased.
//
// The code is CodeConsumerFenced, because workers then claim the partition again and skip the hole. Most other codes
// would end them.
func Check(u *store.Unit, c *store.PositionCommit, committed int64, erased func(from, to int64) bool) error {
	if len(u.Appends) == 0 || c.Done.Empty() && !erased(c.NextOffset-1, c.NextOffset) {
		return nil
	}
	givesUpErased := func(offset int64) bool {
		justPassed := committed <= offset && offset < c.NextOffset && erased(offset, c.NextOffset)
		return justPassed || erased(offset, offset+1) && c.Done.Contains(offset)
	}
	partition := fmt.Sprintf("%s/%d/", c.Partition.Topic, c.Partition.Number)
	var (
		records batch.Reader
		record  batch.Record
	)
	for i := range u.Appends {
		if err := records.ResetVerified(u.Appends[i].Batch.Bytes); err != nil {
			return err
		}
		for range records.Len() {
			if _, err := records.Next(&record); err != nil {
				return err
			}
			if offset, ok := parseOriginOffset(&record, partition); ok && givesUpErased(offset) {
				return &store.Error{
					Code: store.CodeConsumerFenced, Committed: committed,
					Detail: fmt.Sprintf("the record at offset %d has been erased, so its dead letter is not stored; claim again to go on after it", offset),
				}
			}
		}
	}
	return nil
}

// parseOriginOffset returns the offset that a letter stands for, if its header begins with the given partition.
func parseOriginOffset(deadLetter *batch.Record, partitionPrefix string) (offset int64, ok bool) {
	for _, h := range deadLetter.Headers {
		if text, here := strings.CutPrefix(h.Value, partitionPrefix); here && h.Name == originHeader {
			offset, err := strconv.ParseInt(text, 10, 64)
			return offset, err == nil
		}
	}
	return 0, false
}
