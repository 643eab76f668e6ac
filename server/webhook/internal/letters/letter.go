// Package letters knows what a dead letter looks like, and which ones are open.
//
// A dead letter is an ordinary record whose headers name the record that was given up. An [Index] keeps those
// headers of one topic in memory. [Marks] say which letters a consumer has closed, and are all that is stored
// besides the letters. A [Mailbox] puts the two together.
package letters

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// The headers that a record gains as a dead letter.
const (
	headerOrigin   = "oncelog-origin"
	headerError    = "oncelog-error"
	headerConsumer = "oncelog-consumer"
	headerID       = "oncelog-id"
	headerAnswer   = "oncelog-answer"
	headerOmitted  = "oncelog-omitted"
)

func isDeadLetterHeader(h batch.Header) bool {
	switch h.Name {
	case headerOrigin, headerError, headerConsumer, headerID, headerAnswer, headerOmitted:
		return true
	}
	return false
}

// Position is where a record is in its topic.
type Position struct {
	Partition int
	Offset    int64
}

// Compare orders positions by partition, and then by offset.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Partition, other.Partition), cmp.Compare(p.Offset, other.Offset))
}

// Headers are what a dead letter says about the record that it stands for.
type Headers struct {
	Topic    string   // of the original
	Original Position // in that topic
	Error    string
	// Workers, and the pushes of release 0.3, leave these empty.
	Consumer, ID, Answer string
	// Omitted marks a short letter, which has no copy of the record.
	Omitted bool
}

// Wrap returns the dead letter for a record. If there is no room for all headers, the record's own give way.
func (h *Headers) Wrap(r batch.Record) batch.Record {
	added := []batch.Header{
		{Name: headerOrigin, Value: fmt.Sprintf("%s/%d/%d", h.Topic, h.Original.Partition, h.Original.Offset)},
		{Name: headerError, Value: h.Error},
		{Name: headerConsumer, Value: h.Consumer},
		{Name: headerID, Value: h.ID},
	}
	if h.Answer != "" {
		added = append(added, batch.Header{Name: headerAnswer, Value: h.Answer})
	}
	own := Unwrap(r).Headers // it may have been a dead letter before
	r.Headers = append(own[:min(len(own), store.MaxHeaders-len(added))], added...)
	r.Timestamp = batch.NoTimestamp
	return r
}

// Unwrap returns the copy of the record in a dead letter.
func Unwrap(letter batch.Record) batch.Record {
	letter.Headers = slices.DeleteFunc(slices.Clone(letter.Headers), isDeadLetterHeader)
	return letter
}

// Shorten returns a dead letter without the value and the headers of its record.
func Shorten(letter batch.Record) batch.Record {
	added := slices.DeleteFunc(slices.Clone(letter.Headers), func(h batch.Header) bool { return !isDeadLetterHeader(h) })
	return batch.Record{
		Key: letter.Key, KeyForm: letter.KeyForm, Value: []byte{}, ValueForm: batch.FormText, Timestamp: batch.NoTimestamp,
		Headers: append(added, batch.Header{Name: headerOmitted, Value: "true"}),
	}
}

// Parse reads the headers of a record, and reports whether it is a dead letter.
func Parse(headers []batch.Header) (h Headers, ok bool) {
	for _, header := range headers {
		switch header.Name {
		case headerOrigin:
			h.Topic, h.Original, ok = parseOriginHeader(header.Value)
		case headerError:
			h.Error = header.Value
		case headerConsumer:
			h.Consumer = header.Value
		case headerID:
			h.ID = header.Value
		case headerAnswer:
			h.Answer = header.Value
		case headerOmitted:
			h.Omitted = header.Value == "true"
		}
	}
	return h, ok
}

// parseOriginHeader parses TOPIC/PARTITION/OFFSET.
func parseOriginHeader(text string) (topic string, p Position, ok bool) {
	topic, numbers, _ := strings.Cut(text, "/")
	partitionText, offsetText, _ := strings.Cut(numbers, "/")
	partition, partitionErr := strconv.ParseUint(partitionText, 10, 16)
	offset, offsetErr := strconv.ParseUint(offsetText, 10, 53) // JSON has no larger integers
	if partitionErr != nil || offsetErr != nil || partition >= store.MaxPartitions || !store.ValidTopicName(topic) {
		return "", Position{}, false
	}
	return topic, Position{Partition: int(partition), Offset: int64(offset)}, true
}

// Letter is a stored dead letter, without its value. It does not change, except that it remembers a comparison.
type Letter struct {
	Headers
	Stored Position // in the dead-letter topic
	AtMs   int64    // when it was stored

	fingerprint   recordFingerprint
	cachedVerdict atomic.Pointer[Verdict]
}

// compareLetters orders the letters of one topic's records by the original's position, and then newest first.
func compareLetters(a, b *Letter) int {
	if order := a.Original.Compare(b.Original); order != 0 {
		return order
	}
	if a.Stored.Partition == b.Stored.Partition { // the clocks of gateways may differ, so offsets know better
		return cmp.Compare(b.Stored.Offset, a.Stored.Offset)
	}
	return cmp.Or(cmp.Compare(b.AtMs, a.AtMs), b.Stored.Compare(a.Stored))
}
