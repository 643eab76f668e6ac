package durable

import (
	"encoding/json/v2"
	"strings"
	"time"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// streamMetadata holds the content type and expiry with which a stream was created. It is stored as JSON in the
// topic's label.
type streamMetadata struct {
	ContentType string    `json:"contentType"`
	TTL         *int64    `json:"ttl,omitzero"` // in seconds
	ExpiresAt   time.Time `json:"expiresAt,omitzero"`
	// Life is the topic's original ExpireAfterMs setting, for a stream with a fixed deadline. If the current
	// setting differs, an admin has changed it, and the deadline no longer applies. Life is 0 for streams
	// created by release 0.4.
	Life int64 `json:"life,omitzero"`
	// Filled is true if creating the stream takes a second write after creating its topic, to store initial
	// records or to close the stream. The server may crash in between, so the stream is treated as nonexistent
	// until that write is done.
	Filled bool `json:"filled,omitzero"`
}

// metadataFromTopicLabel parses the stream metadata that is stored as JSON in a topic's free-text label. For an
// ordinary topic without such metadata, it returns the content type application/json and false.
func metadataFromTopicLabel(text string) (meta streamMetadata, isStream bool) {
	if json.Unmarshal([]byte(text), &meta) != nil || meta.mediaType() == "" {
		return streamMetadata{ContentType: place.MediaJSON}, false
	}
	return meta, true
}

// CheckLabel rejects a change to a topic's label that would add, alter or remove the stream metadata stored
// there. Otherwise, for example, a text stream could turn into a JSON stream, which would break its readers and
// writers.
func CheckLabel(t *store.Topic, wanted string) error {
	if !strings.HasPrefix(t.Name, store.DurablePrefix) || wanted == t.Config.Label {
		return nil
	}

	_, isStream := metadataFromTopicLabel(t.Config.Label)
	_, wouldBeStream := metadataFromTopicLabel(wanted)
	switch {
	case isStream:
		return problem.Invalid("/label",
			"cannot be changed, because the topic is a Durable Stream and its label has the stream's content type")
	case wouldBeStream:
		return problem.Invalid("/label", "can name the content type of a Durable Stream only when the topic is created")
	}
	return nil
}

// mediaType returns the stream's content type in lower case and without parameters, or "" if it is invalid.
func (m *streamMetadata) mediaType() string {
	t, _ := place.ParseType(m.ContentType)
	return t.Media
}

// firstDifferingHeader compares the metadata of two streams. It returns the HTTP header name of the first
// property that differs, or "" if they match.
func (m *streamMetadata) firstDifferingHeader(other *streamMetadata) string {
	switch {
	case m.mediaType() != other.mediaType():
		return "Content-Type"
	case (m.TTL == nil) != (other.TTL == nil), m.TTL != nil && *m.TTL != *other.TTL:
		return headerTTL
	case !m.ExpiresAt.Equal(other.ExpiresAt):
		return headerExpiresAt
	}
	return ""
}
