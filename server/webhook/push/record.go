package push

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store/batch"
)

// Record is a stored record with its partition and offset. Its Timestamp is always set, and defaults to the
// append time if the producer provided none.
type Record struct {
	batch.Record
	Partition int
	Offset    int64
}

// size returns the approximate size of the record in bytes.
func (r *Record) size() int { return pages.RecordSize(&r.Record) }

// clone returns a deep copy of the record, which stays valid after its page is freed.
func (r *Record) clone() *Record {
	c := *r
	c.Key = bytes.Clone(r.Key)
	c.Value = bytes.Clone(r.Value)
	c.ContentType = strings.Clone(r.ContentType)
	c.Headers = slices.Clone(r.Headers)
	for i := range c.Headers {
		h := &c.Headers[i]
		h.Name, h.Value = strings.Clone(h.Name), strings.Clone(h.Value)
	}
	return &c
}

// webhookIDPrefix starts every generated webhook ID, and is followed by 32 hex digits.
const webhookIDPrefix = "msg_"

// Name identifies a push subscription by its topic and consumer.
type Name struct{ Topic, TopicID, Consumer string }

// webhookID returns the value of a record's webhook-id header, which receivers use for deduplication. It is the
// same for every attempt and on every server.
//
// If the record itself arrived as a webhook, the ID is derived from the sender's event ID instead of the
// offset. An event thus keeps its ID if it is stored again at a new offset, as happens when senders redeliver
// after a restore from backup.
func (n *Name) webhookID(r *Record) string {
	digest, ok := event.NewMarker(n.Topic).Find(r.Headers)
	if !ok {
		return n.recordID(r)
	}
	return event.PushID(n.Topic, n.Consumer, digest)
}

// recordID returns an ID that is unique to the record. It hashes the content as well as the position, because
// an offset can be reused for a different record after a restore.
func (n *Name) recordID(r *Record) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %d %d %d %d %d\n",
		n.TopicID, n.Consumer, r.Partition, r.Offset, r.Timestamp, len(r.Key), len(r.Value))
	h.Write(r.Key)
	h.Write(r.Value)
	return webhookIDPrefix + hex.EncodeToString(h.Sum(nil)[:16])
}

func (r *Record) contentType() string {
	switch {
	case r.ValueForm == batch.FormRaw && r.ContentType != "" && validHeaderValue(r.ContentType):
		return r.ContentType
	case r.ValueForm == batch.FormJSON:
		return place.MediaJSON
	case r.ValueForm == batch.FormText:
		return "text/plain; charset=utf-8"
	}
	return place.MediaBytes
}

// NewRecord builds a [Record] from a stored record and its position. It uses appendedAt as the timestamp if the
// record has none.
func NewRecord(stored batch.Record, partition int, offset int64, appendedAt time.Time) *Record {
	if stored.Timestamp == batch.NoTimestamp {
		stored.Timestamp = appendedAt.UnixMilli()
	}
	return &Record{Record: stored, Partition: partition, Offset: offset}
}

// newDeadLetterRecord returns the record to write to the dead-letter topic: the original, with headers that
// describe its origin and its last failed attempt.
func (o *Options) newDeadLetterRecord(r *Record, last *Attempt) batch.Record {
	headers := letters.Headers{
		Topic:    o.Topic,
		Original: letters.Position{Partition: r.Partition, Offset: r.Offset},
		Consumer: o.Consumer,
		Error:    last.failureCause(),
		ID:       last.ID,
	}
	if o.EncryptResponse != nil {
		headers.Response = o.EncryptResponse(last.Answer)
	}
	return headers.Wrap(r.Record)
}
