package letters

import (
	"hash/maphash"

	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/store/batch"
)

// A letter names its record by an offset. A copy of the topic to another server closes the gaps that trims and erasures
// have left, but does not change the letters, so that offset may then be another record's. A resend that trusted it would
// send the wrong record and close the letter. A letter therefore belongs to a record only if their content is the same.

// content is what an index keeps of the record in a letter.
type content struct {
	key, value uint64 // hashes
	// copied says that the letter has come from another server. Pushes and workers give a letter no timestamp, and
	// oncelog copy gives one to every record.
	copied bool
}

var (
	contentSeed = maphash.MakeSeed()
	noKey       = maphash.Bytes(contentSeed, nil)
)

func contentOf(r *batch.Record) content {
	return content{key: maphash.Bytes(contentSeed, r.Key), value: maphash.Bytes(contentSeed, r.Value), copied: r.Timestamp != batch.NoTimestamp}
}

// StandsFor reports whether the letter was made from the record that is now at its origin.
//
// The record is nil if that offset has been erased or trimmed. A letter from another server is then not trusted: its own
// record may have been erased there, and nothing on this server would tell.
func (l *Letter) StandsFor(r *batch.Record) bool { return compare(l.Topic, r).fits(l) }

// comparison is a record, as far as letters are compared with it.
type comparison struct {
	stored  bool
	content content
	event   string // the digest of its event id; "" if it has none
}

func compare(topic string, r *batch.Record) *comparison {
	if r == nil {
		return &comparison{}
	}
	c := &comparison{stored: true, content: contentOf(r)}
	if digest, ok := event.NewMarker(topic).Find(r.Headers); ok {
		c.event = digest
	}
	return c
}

func (c *comparison) fits(l *Letter) bool {
	switch {
	case !c.stored:
		return !l.content.copied
	case l.Omitted && l.ID != "" && c.event != "" && l.ID != event.PushID(l.Topic, l.Consumer, c.event):
		return false // many events can share a record key, so without a value only the id tells them apart
	}
	return l.has(c.content)
}

// has compares a record's content with as much as the letter has kept.
func (l *Letter) has(c content) bool {
	if !l.Omitted {
		return l.content.key == c.key && l.content.value == c.value
	}
	keyOmitted := l.ID == "" && l.content.key == noKey // only workers leave out the record key too
	return keyOmitted || l.content.key == c.key
}

// hasKey reports whether a letter has a record key, or whether none is asked for.
func (l *Letter) hasKey(key string) bool {
	return key == "" || l.content.key == maphash.String(contentSeed, key)
}

// KeyHash returns a number that letters with the same record key share, and whether the letter has a key at all. It
// differs between processes.
func (l *Letter) KeyHash() (hash uint64, hasKey bool) { return l.content.key, l.content.key != noKey }

// sameRecord reports whether two letters with one origin may have been made from the same record.
func (l *Letter) sameRecord(other *Letter) bool {
	return l.has(other.content) || other.has(l.content)
}

// Verdict is what [Letter.StandsFor] has said about a stored record. It holds for as long as the record's topic exists.
type Verdict struct {
	TopicID   string
	StandsFor bool
}

// Remember keeps a verdict, so that a list of letters need not read their records each time.
func (l *Letter) Remember(v *Verdict) { l.compared.Store(v) }

// Remembered returns the verdict about the topic with an id; nil if there is none.
func (l *Letter) Remembered(topicID string) *Verdict {
	if v := l.compared.Load(); v != nil && v.TopicID == topicID {
		return v
	}
	return nil
}
