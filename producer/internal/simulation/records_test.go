package simulation

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/oncelog/oncelog/producer"
)

// recordKind says what goes wrong with a record.
type recordKind string

const (
	good      recordKind = "good"
	noise     recordKind = "noise"     // good, but the push's filter excludes it
	slow      recordKind = "slow"      // its first call takes longer than a worker's lease
	flaky     recordKind = "flaky"     // its first call fails
	poison    recordKind = "poison"    // every call fails, if the consumer has a dead-letter topic
	stuck     recordKind = "stuck"     // every call fails, until the trial is over
	oversized recordKind = "oversized" // it is above sizeLimit
)

// record is a record of the input topic, with what the test knows of it.
type record struct {
	id, partition, key, size int
	kind                     recordKind
	byOperator               bool // The operator has appended it, so it may overtake the records of the producer.

	// These fields are the outcome that the producer has reported.
	hasOutcome        bool
	ack               producer.Ack
	err               error
	producerForgotten bool // The server had lost track of the producer by then.
	abandoned         bool // Close has run out of time before the record was acknowledged.

	removed bool // by a trim or an erasure
	erased  bool
	undone  bool // by a rollback; a retry may have stored it again
}

func (r *record) String() string {
	return fmt.Sprintf("record %d (%s, key %d, partition %d)", r.id, r.kind, r.key, r.partition)
}

// value returns the record's id, padded to its size. Dead letters and results have the same value.
func (r *record) value() []byte { return fmt.Appendf(nil, "%-*d", r.size, r.id) }

func (r *record) toSend() producer.Record {
	return producer.Record{
		Topic: inputTopic, Partition: &r.partition, Key: fmt.Appendf(nil, "%d.%d", r.partition, r.key), Value: r.value(),
		Headers: []producer.Header{{Name: "wanted", Value: strconv.FormatBool(r.kind != noise)}},
	}
}

// recordOf returns the record with the given value.
func (w *world) recordOf(value []byte) *record {
	w.mu.Lock()
	defer w.mu.Unlock()
	id, err := strconv.Atoi(string(bytes.TrimSpace(value)))
	if err != nil || id >= len(w.records) || len(value) != w.records[id].size {
		w.failf("got the value %q, which was never sent", value)
		return &record{id: -1}
	}
	return w.records[id]
}
