package letters

import (
	"hash/maphash"

	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/store/batch"
)

// A dead letter refers to its original record by offset. Copying a topic to another server can renumber its
// records, so that offset may then point to a different record. A resend that trusted the offset would deliver
// the wrong record, and mark the dead letter as resent. A dead letter is therefore matched to a record only if
// their content is also the same.

// A recordFingerprint holds hashes of a record's key and value. It lets the index compare a dead letter with
// the original record without keeping the payload in memory.
type recordFingerprint struct {
	keyHash, valueHash uint64
	// copied is true if the dead letter was copied from another server. Consumers write dead letters without a
	// record timestamp, whereas `oncelog copy` sets one on every record, so a timestamp identifies a copy.
	copied bool
}

var (
	fingerprintSeed = maphash.MakeSeed()
	emptyKeyHash    = maphash.Bytes(fingerprintSeed, nil)
)

func fingerprintRecord(r *batch.Record) recordFingerprint {
	return recordFingerprint{
		keyHash:   maphash.Bytes(fingerprintSeed, r.Key),
		valueHash: maphash.Bytes(fingerprintSeed, r.Value),
		copied:    r.Timestamp != batch.NoTimestamp,
	}
}

// MatchesRecord reports whether the dead letter was created from r, the record that is now stored at the dead
// letter's original offset.
//
// Pass nil if that record has been deleted. A dead letter that was written on this server is then assumed to
// match. One that was copied from another server is not, because its record may have been erased there, and
// erased data must not be shown or resent.
func (l *DeadLetter) MatchesRecord(r *batch.Record) bool {
	return newOriginalRecordMatcher(l.Topic, r).matchesDeadLetter(l)
}

// An originalRecordMatcher tests whether dead letters were created from one particular record. It hashes the
// record only once.
type originalRecordMatcher struct {
	stored        bool
	fingerprint   recordFingerprint
	eventIDDigest string // hash of the sender's event ID; empty if the record did not arrive as a webhook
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

func (m *originalRecordMatcher) matchesDeadLetter(l *DeadLetter) bool {
	hasComparableID := l.ID != "" && m.eventIDDigest != ""
	switch {
	case !m.stored:
		return !l.fingerprint.copied
	case l.Omitted && hasComparableID && l.ID != event.PushID(l.Topic, l.Consumer, m.eventIDDigest):
		// The record's value was too large to include in the dead letter, so compare webhook IDs instead. They
		// differ, which means that the dead letter belongs to another event, even if the record keys are equal.
		return false
	case l.Omitted && l.fingerprint.keyHash == emptyKeyHash && !l.fingerprint.copied:
		// The dead letter holds neither a key nor a value to compare, because the record was too large. Assume
		// a match: offsets shift only when topics are copied between servers, and this dead letter was not
		// copied.
		return true
	}
	return l.matchesFingerprint(m.fingerprint)
}

// matchesFingerprint reports whether a record's key and value match the copy in the dead letter. Parts that
// were omitted from the dead letter are not compared.
func (l *DeadLetter) matchesFingerprint(f recordFingerprint) bool {
	if !l.Omitted {
		return l.fingerprint.keyHash == f.keyHash && l.fingerprint.valueHash == f.valueHash
	}
	// Dead letters without a webhook ID come from consumer clients, which may drop the key of an oversized
	// record along with its value. A missing key is then not a mismatch.
	keyOmitted := l.ID == "" && l.fingerprint.keyHash == emptyKeyHash
	return keyOmitted || l.fingerprint.keyHash == f.keyHash
}

// matchesKeyFilter reports whether the dead letter has the given record key. An empty key matches every dead
// letter.
func (l *DeadLetter) matchesKeyFilter(key string) bool {
	return key == "" || l.fingerprint.keyHash == maphash.String(fingerprintSeed, key)
}

// KeyHash returns a hash of the dead letter's record key, and whether there is a key at all. The hash is stable
// only within one process.
func (l *DeadLetter) KeyHash() (hash uint64, hasKey bool) {
	return l.fingerprint.keyHash, l.fingerprint.keyHash != emptyKeyHash
}

// mayBeFromSameRecord reports whether two dead letters that refer to the same offset also have matching
// content, and so may have been created from the same record.
func (l *DeadLetter) mayBeFromSameRecord(other *DeadLetter) bool {
	return l.matchesFingerprint(other.fingerprint) || other.matchesFingerprint(l.fingerprint)
}

// matchResult is the cached result of checking whether a dead letter matches the record at its original offset.
// It stays valid for as long as the record's topic exists.
type matchResult struct {
	TopicID       string
	MatchesRecord bool
}

// cacheMatch caches whether the dead letter matches its original record, so that listing dead letters does not
// have to read the original records every time.
func (l *DeadLetter) cacheMatch(v *matchResult) { l.cachedMatch.Store(v) }

// loadMatch returns the cached result of comparing the dead letter with its original record in the given
// topic, or nil if they have not been compared yet.
func (l *DeadLetter) loadMatch(topicID string) *matchResult {
	if v := l.cachedMatch.Load(); v != nil && v.TopicID == topicID {
		return v
	}
	return nil
}
