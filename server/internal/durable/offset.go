package durable

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// streamOffset is a position in a stream. It names the topic and its history, so that a reader notices if the stream was
// created again, or restored from a backup that lacks what it has read.
type streamOffset struct {
	record  int64 // the next one
	topicID string
	history uint32
}

func newStreamOffset(b *store.Bounds, record int64) streamOffset {
	return streamOffset{record: record, topicID: b.TopicID, history: b.History}
}

// String returns the offset as clients get it. Later offsets sort after earlier ones, as the protocol demands. There
// is no underscore in it, because the Yjs server takes such offsets for pairs of numbers and calculates with them.
func (o streamOffset) String() string {
	return fmt.Sprintf("%016d-%s-%08x", o.record, o.topicID, o.history)
}

var offsetPattern = regexp.MustCompile(`^(\d{16})-([0-9A-Za-z-]{1,64})-([0-9a-f]{8})$`)

func parseOffset(text string) (streamOffset, error) {
	parts := offsetPattern.FindStringSubmatch(text)
	if parts == nil {
		return streamOffset{}, problem.Malformed("offset", "must be -1, now, or a "+headerOffset+" of this stream")
	}
	record, _ := strconv.ParseInt(parts[1], 10, 64) // the pattern has checked both
	history, _ := strconv.ParseUint(parts[3], 16, 32)
	return streamOffset{record: record, topicID: parts[2], history: uint32(history)}, nil
}

// checkResumable fails unless a reader at the offset can go on in a partition with these bounds.
func (o streamOffset) checkResumable(b *store.Bounds) error {
	switch {
	case o.topicID != b.TopicID:
		return problem.New(store.CodePositionLost, "the offset is of another stream, or of this one before it was deleted and created again")
	case !b.Continues(o.history, o.record) || o.record > b.HighWatermark:
		return problem.New(store.CodePositionLost, "the stream lacks what came before this offset, as after a restore from a backup")
	}
	return nil
}
