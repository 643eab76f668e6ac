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

// Record is a stored record. Its Timestamp is never absent: it is the time of arrival if the producer set none.
type Record struct {
	batch.Record
	Partition int
	Offset    int64
}

// size returns about how many bytes the record has.
func (r *Record) size() int { return pages.RecordSize(&r.Record) }

// clone returns a record that shares no memory with this one's page.
func (r *Record) clone() *Record {
	c := *r
	c.Key, c.Value, c.ContentType = bytes.Clone(r.Key), bytes.Clone(r.Value), strings.Clone(r.ContentType)
	c.Headers = slices.Clone(r.Headers)
	for i := range c.Headers {
		h := &c.Headers[i]
		h.Name, h.Value = strings.Clone(h.Name), strings.Clone(h.Value)
	}
	return &c
}

// webhookIDPrefix begins each webhook-id, and 32 hex digits follow.
const webhookIDPrefix = "msg_"

// Name identifies a push.
type Name struct{ Topic, TopicID, Consumer string }

// webhookID returns the webhook-id that every attempt at a record has, from every server. For an event that a source has stored,
// it depends only on the names of the topic and the consumer, and on the event id. After a restore, senders redeliver
// events that the target has handled already; these get new offsets, and must not get new ids too.
func (n *Name) webhookID(r *Record) string {
	digest, ok := event.NewMarker(n.Topic).Find(r.Headers)
	if !ok {
		return n.recordID(r)
	}
	return event.PushID(n.Topic, n.Consumer, digest)
}

// recordID returns an id that no other record has. It covers the content, because a restore gives an offset to
// another record.
func (n *Name) recordID(r *Record) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %d %d %d %d %d\n", n.TopicID, n.Consumer, r.Partition, r.Offset, r.Timestamp, len(r.Key), len(r.Value))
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

// NewRecord returns a stored record as a push sees it.
func NewRecord(stored batch.Record, partition int, offset int64, appendedAt time.Time) *Record {
	if stored.Timestamp == batch.NoTimestamp {
		stored.Timestamp = appendedAt.UnixMilli()
	}
	return &Record{Record: stored, Partition: partition, Offset: offset}
}

// newDeadLetterRecord returns the record as it is stored in a dead-letter topic after its last attempt.
func (n *Name) newDeadLetterRecord(r *Record, last *Attempt) batch.Record {
	headers := letters.Headers{
		Topic: n.Topic, Original: letters.Position{Partition: r.Partition, Offset: r.Offset}, Consumer: n.Consumer,
		Error: last.failureCause(), ID: last.ID, Answer: last.Answer,
	}
	return headers.Wrap(r.Record)
}
