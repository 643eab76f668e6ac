// Package event defines the record header oncelog-event, which identifies the inbound webhook event that a
// record holds. When the server forwards the record as an outgoing webhook, it derives the HTTP header
// webhook-id from oncelog-event. The receiver can thus recognise a duplicate even if the event was stored twice.
// Start reading at [Marker].
//
// The header value is TOPIC.ID, where both parts are base64 digests. The header is repeated for each event of a
// request, and digests keep it short however long the topic name and the event ID are. Stored records depend on
// this format.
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
	// HeaderName is the name of the record header that identifies an inbound webhook event.
	HeaderName = "oncelog-event"

	topicChars, idChars = 6, 22
)

// Marker writes and reads the oncelog-event record header for one topic.
type Marker struct{ prefix string }

// NewMarker returns a Marker that writes and reads the event header of the named topic.
func NewMarker(topic string) Marker { return Marker{truncatedDigest(topic, topicChars) + "."} }

func truncatedDigest(text string, chars int) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:chars]
}

// Header returns the oncelog-event header for an event ID. It must be the last header of the record.
func (m Marker) Header(id string) batch.Header {
	return batch.Header{Name: HeaderName, Value: m.prefix + truncatedDigest(id, idChars)}
}

// Find returns the digest of the sender's event ID if the headers belong to a record that this topic received
// as a webhook.
//
// It ignores an event header that names another topic or is not the last header, because that is a copy, as
// found in dead letters. Otherwise two dead letters of one event would be forwarded with the same webhook ID,
// and the receiver would drop the second as a duplicate.
func (m Marker) Find(headers []batch.Header) (digest string, ok bool) {
	if len(headers) == 0 || headers[len(headers)-1].Name != HeaderName {
		return "", false
	}
	return strings.CutPrefix(headers[len(headers)-1].Value, m.prefix)
}

// PushID returns the webhook-id header to send when an inbound event is forwarded to a consumer's URL. digest
// is the digest of the sender's event ID, as returned by [Marker.Find].
func PushID(topic, consumer, digest string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "event %q %q %q", topic, consumer, digest))
	return "msg_" + hex.EncodeToString(sum[:16])
}
