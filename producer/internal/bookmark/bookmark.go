// Package bookmark defines what the Go producer keeps in a partition's bookmark, the text that the server stores
// with a named producer's latest batch. A bookmark has a version, and optionally the routing and a checksum:
//
//	go1 hash=4 crc=1a2b3c4d    keys are hashed over 4 partitions
//	go1 partition=2            all records go to partition 2, and there is no checksum
//
// Servers keep bookmarks for as long as the name exists, so every later release must be able to read this format,
// and must compute the same checksum.
package bookmark

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	version = "go1"
	// jsonVersion marks a bookmark of the Python or TypeScript client. It has the same routing, but another checksum.
	jsonVersion = "json1"
)

// Routing says where the records of a topic go that have no explicit partition. The zero value means that no
// record has needed that decision yet.
type Routing struct {
	KeyPartitions int  // the number of partitions over which keys are hashed, or 0
	Pinned        bool // all records go to Partition; ignored if KeyPartitions is set
	Partition     int
}

// A Bookmark describes the input that a named producer has stored in one partition.
type Bookmark struct {
	Routing
	Checksum    Checksum // of all records up to the end of the bookmark's batch
	HasChecksum bool
}

// String returns the text for the server. It is empty for the zero Bookmark, which has nothing to store.
func (b Bookmark) String() string {
	if b == (Bookmark{}) {
		return ""
	}

	text := version
	switch {
	case b.KeyPartitions > 0:
		text += " hash=" + strconv.Itoa(b.KeyPartitions)
	case b.Pinned:
		text += " partition=" + strconv.Itoa(b.Partition)
	}
	if b.HasChecksum {
		text += fmt.Sprintf(" crc=%08x", uint32(b.Checksum))
	}
	return text
}

// Parse reads a text that [Bookmark.String] has returned, or the routing in a bookmark of the Python or TypeScript
// client. For any other text, it returns the zero Bookmark.
func Parse(text string) Bookmark {
	if fields, ok := strings.CutPrefix(text, jsonVersion); ok {
		return Bookmark{Routing: Parse(version + fields).Routing}
	}

	var b Bookmark
	for field := range strings.FieldsSeq(text) {
		// Errors need no handling here, because a bad number or version fails the comparison below.
		switch name, value, _ := strings.Cut(field, "="); name {
		case "hash":
			count, _ := strconv.ParseUint(value, 10, 31)
			b.KeyPartitions = int(count)
		case "partition":
			partition, _ := strconv.ParseUint(value, 10, 31)
			b.Partition, b.Pinned = int(partition), true
		case "crc":
			sum, _ := strconv.ParseUint(value, 16, 32)
			b.Checksum, b.HasChecksum = Checksum(sum), true
		}
	}

	if b.String() != text {
		return Bookmark{}
	}
	return b
}
