// Package event has the header with which a source marks a record as a sender's event. A push derives its webhook-id
// from that header, so an event keeps its id when the sender delivers it again and it is stored a second time.
//
// The value is TOPIC.ID, where both parts are digests in base64. Digests keep the header short, whatever the topic's name
// and the event id are; it is repeated for each event of a request. Stored records depend on this format.
package event

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/oncelog/oncelog/store/batch"
)

const (
	// HeaderName is the name of the header.
	HeaderName = "oncelog-event"

	topicChars, idChars = 6, 22
)

// Marker writes and reads the header for one topic.
type Marker struct{ prefix string }

// NewMarker returns the marker of the topic with a name.
func NewMarker(topic string) Marker { return Marker{truncatedDigest(topic, topicChars) + "."} }

func truncatedDigest(text string, chars int) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:chars]
}

// Header returns the header for an event id. It must be the last header of its record.
func (m Marker) Header(id string) batch.Header {
	return batch.Header{Name: HeaderName, Value: m.prefix + truncatedDigest(id, idChars)}
}

// Find returns the digest of the event id, if a record with these headers is an event of the topic's own source.
//
// A dead letter has the headers of its record, but it is not that event: two consumers may each give the event up, and a
// push of the dead-letter topic must send both letters. So the header does not count in another topic, nor if other
// headers follow it, as those of a letter do.
func (m Marker) Find(headers []batch.Header) (digest string, ok bool) {
	if len(headers) == 0 || headers[len(headers)-1].Name != HeaderName {
		return "", false
	}
	return strings.CutPrefix(headers[len(headers)-1].Value, m.prefix)
}

// PushID returns the webhook-id under which a consumer's push sends the event whose id has a digest.
func PushID(topic, consumer, digest string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "event %q %q %q", topic, consumer, digest))
	return "msg_" + hex.EncodeToString(sum[:16])
}
