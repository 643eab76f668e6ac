package main

import (
	"bytes"
	"unicode/utf8"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/store/batch"
)

const (
	// maxParts is how many requests an import with idempotency keys has under way at most.
	maxParts = 16
	// maxSplitBytes limits the values in all of them together.
	maxSplitBytes = 4 << 20
)

// parallelBatchSplitter divides the next lines of an import into parts that can be sent at once. The server limits the size of a request,
// so one request at a time stores little in each round trip.
//
// The lines of one record key are all in one part, which keeps their order. It takes only lines for which the order of
// the parts cannot matter: the import must stop at a bad line, and of two lines with one idempotency key, the first counts.
type parallelBatchSplitter struct {
	pointer    string // to the idempotency key, or [input.Digest]
	partitions int

	parts  [][]input.Record
	sizes  []int          // of the values in each part
	partOf map[string]int // by idempotency key
	lines  int
}

func newParallelBatchSplitter(pointer string, partitions int) *parallelBatchSplitter {
	parts := min(partitions, maxParts)
	return &parallelBatchSplitter{pointer: pointer, partitions: partitions, parts: make([][]input.Record, parts), sizes: make([]int, parts), partOf: map[string]int{}}
}

// tryAdd adds a line, unless the order would matter or its part would have more than mostBytes.
func (s *parallelBatchSplitter) tryAdd(l *input.Record, maxBytes int) bool {
	if l.Keyless || input.SyntaxFault(l.Value) != nil {
		return false
	}
	part := batch.KeyPartition(l.Key, s.partitions) % len(s.parts)
	if s.sizes[part]+len(l.Value) > maxBytes {
		return false
	}
	if s.pointer != input.Digest { // equal digests mean equal record keys
		id := literalIdempotencyKey(l.Value, s.pointer)
		if other, seen := s.partOf[id]; id == "" || seen && other != part {
			return false
		}
		s.partOf[id] = part
	}
	s.parts[part], s.sizes[part] = append(s.parts[part], *l), s.sizes[part]+len(l.Value)
	s.lines++
	return true
}

// takeBatches returns the parts, and begins new ones.
func (s *parallelBatchSplitter) takeBatches() [][]input.Record {
	parts := s.parts
	s.parts, s.lines = make([][]input.Record, len(parts)), 0
	clear(s.sizes)
	clear(s.partOf)
	return parts
}

// literalIdempotencyKey returns the idempotency key at a pointer if the server is sure to take it as it is written, and otherwise "".
func literalIdempotencyKey(value []byte, pointer string) string {
	id, _ := batch.ValueAt(value, pointer)
	if text, quoted := bytes.CutPrefix(id, []byte(`"`)); quoted && utf8.Valid(text) && !bytes.Contains(text, []byte(`\`)) {
		return string(text[:len(text)-1])
	}
	if len(bytes.Trim(id, "0123456789")) == 0 {
		return string(id)
	}
	return ""
}
