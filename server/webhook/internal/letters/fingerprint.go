package letters

import (
	"hash/maphash"

	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/store/batch"
)

// A letter names its record by an offset. A copy of the topic to another server closes the gaps that trims and erasures
// have left, but does not change the letters, so that offset may then be another record's. A resend that trusted it would
// send the wrong record and close the letter. A letter therefore belongs to a record only if their content is the same.

// recordFingerprint is what an index keeps of the record in a letter.
type recordFingerprint struct {
	keyHash, valueHash uint64 // hashes
	// copied says that the letter has come from another server. Pushes and workers give a letter no timestamp, and
	// oncelog copy gives one to every record.
	copied bool
}

var (
	fingerprintSeed = maphash.MakeSeed()
	emptyKeyHash    = maphash.Bytes(fingerprintSeed, nil)
)

func fingerprintRecord(r *batch.Record) recordFingerprint {
	return recordFingerprint{keyHash: maphash.Bytes(fingerprintSeed, r.Key), valueHash: maphash.Bytes(fingerprintSeed, r.Value), copied: r.Timestamp != batch.NoTimestamp}
}

// StandsFor reports whether the letter was made from the record that is now at its origin.
//
// The record is nil if that offset has been erased or trimmed. A letter from another server is then not trusted: its own
// record may have been erased there, and nothing on this server would tell.
func (l *Letter) StandsFor(r *batch.Record) bool {
	return newOriginalRecordMatcher(l.Topic, r).matchesDeadLetter(l)
}

// originalRecordMatcher is a record, as far as letters are compared with it.
type originalRecordMatcher struct {
	stored        bool
	fingerprint   recordFingerprint
	eventIDDigest string // the digest of its event id; "" if it has none
}

func newOriginalRecordMatcher(topic string, r *batch.Record) *originalRecordMatcher {
	if r == nil {
		return &originalRecordMatcher{}
	}
	c := &originalRecordMatcher{stored: true, fingerprint: fingerprintRecord(r)}
	if digest, ok := event.NewMarker(topic).Find(r.Headers); ok {
		c.eventIDDigest = digest
	}
	return c
}

func (m *originalRecordMatcher) matchesDeadLetter(l *Letter) bool {
	switch {
	case !m.stored:
		return !l.fingerprint.copied
	case l.Omitted && l.ID != "" && m.eventIDDigest != "" && l.ID != event.PushID(l.Topic, l.Consumer, m.eventIDDigest):
		return false // many events can share a record key, so without a value only the id tells them apart
	}
	return l.matchesFingerprint(m.fingerprint)
}

// matchesFingerprint compares a record's content with as much as the letter has kept.
func (l *Letter) matchesFingerprint(f recordFingerprint) bool {
	if !l.Omitted {
		return l.fingerprint.keyHash == f.keyHash && l.fingerprint.valueHash == f.valueHash
	}
	keyOmitted := l.ID == "" && l.fingerprint.keyHash == emptyKeyHash // only workers leave out the record key too
	return keyOmitted || l.fingerprint.keyHash == f.keyHash
}

// matchesKeyFilter reports whether a letter has a record key, or whether none is asked for.
func (l *Letter) matchesKeyFilter(key string) bool {
	return key == "" || l.fingerprint.keyHash == maphash.String(fingerprintSeed, key)
}

// KeyHash returns a number that letters with the same record key share, and whether the letter has a key at all. It
// differs between processes.
func (l *Letter) KeyHash() (hash uint64, hasKey bool) {
	return l.fingerprint.keyHash, l.fingerprint.keyHash != emptyKeyHash
}

// mayHaveSameOriginal reports whether two letters with one origin may have been made from the same record.
func (l *Letter) mayHaveSameOriginal(other *Letter) bool {
	return l.matchesFingerprint(other.fingerprint) || other.matchesFingerprint(l.fingerprint)
}

// Verdict is what [Letter.StandsFor] has said about a stored record. It holds for as long as the record's topic exists.
type Verdict struct {
	TopicID   string
	StandsFor bool
}

// Remember keeps a verdict, so that a list of letters need not read their records each time.
func (l *Letter) Remember(v *Verdict) { l.cachedVerdict.Store(v) }

// Remembered returns the verdict about the topic with an id; nil if there is none.
func (l *Letter) Remembered(topicID string) *Verdict {
	if v := l.cachedVerdict.Load(); v != nil && v.TopicID == topicID {
		return v
	}
	return nil
}
