package relay

import (
	"fmt"
	"strconv"

	"github.com/oncelog/oncelog/producer"
)

// A position is a point in a partition of the source.
type position struct {
	offset int64 // of the next record to relay
	// cursor is from a read that ended at or after offset. The source refuses it once it has lost that read's records.
	// It cannot replace offset, because a batch for the target may end in the middle of a page.
	cursor string
}

// read returns the options of a read from p, which fails if the source has deleted or lost the records there.
func (p position) read(limit, maxBytes int) producer.Read {
	return producer.Read{Offset: strconv.FormatInt(p.offset, 10), Within: p.cursor, Limit: limit, MaxBytes: maxBytes}
}

// A bookmark is what the relay stores on the target with each batch.
type bookmark struct {
	position // follows the batch's last record
	// topicID identifies the source. Two servers have different IDs for topics of the same name.
	topicID string
	// arrivalMs is when the batch's last record arrived on the source, by the source's clock. After a rollback of the
	// source, it separates the records that have survived from the new ones that reuse the lost offsets.
	arrivalMs int64
}

// bookmarkFormat is stored on targets, so later releases must keep reading it.
const bookmarkFormat = "relay topic=%s offset=%d arrived=%d cursor=%s"

func (b bookmark) String() string {
	return fmt.Sprintf(bookmarkFormat, b.topicID, b.offset, b.arrivalMs, b.cursor)
}

// parseBookmark returns false if a relay has not written the text.
func parseBookmark(text string) (b bookmark, ok bool) {
	_, err := fmt.Sscanf(text, bookmarkFormat, &b.topicID, &b.offset, &b.arrivalMs, &b.cursor)
	return b, err == nil && b.offset >= 0 && b.String() == text
}
