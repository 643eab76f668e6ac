package durable

import (
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// streamMetadata is what the PUT of a stream has asked for. It is stored as JSON in the label of the topic.
type streamMetadata struct {
	ContentType string    `json:"contentType"`
	TTL         *int64    `json:"ttl,omitzero"` // in seconds
	ExpiresAt   time.Time `json:"expiresAt,omitzero"`
	// Life is the ExpireAfterMs that the topic was given for ExpiresAt. Labels of release 0.4 lack it.
	Life int64 `json:"life,omitzero"`
	// Filled says that the PUT also had records, or closed the stream. That takes a second step, and a crash may come
	// between the two. Until the second has been taken, the stream counts as missing.
	Filled bool `json:"filled,omitzero"`
}

// metadataFromTopicLabel returns what a topic's label says about the stream, and whether it is the label of a stream at all. A topic
// with another label, or with none, is an ordinary topic, which the protocol treats as a JSON stream.
func metadataFromTopicLabel(text string) (l streamMetadata, isStream bool) {
	if json.Unmarshal([]byte(text), &l) != nil || l.mediaType() == "" {
		return streamMetadata{ContentType: place.MediaJSON}, false
	}
	return l, true
}

// CheckLabel fails if a topic may not get a new label, because that would change what the protocol knows of it. Readers
// of a text stream would, for example, suddenly get JSON, and its writers would be refused.
func CheckLabel(t *store.Topic, wanted string) error {
	if !strings.HasPrefix(t.Name, store.DurablePrefix) || wanted == t.Config.Label {
		return nil
	}
	_, isStream := metadataFromTopicLabel(t.Config.Label)
	_, wouldBeStream := metadataFromTopicLabel(wanted)
	switch {
	case isStream:
		return problem.Invalid("/label", "cannot be changed, because the topic is a Durable Stream and its label has the stream's content type")
	case wouldBeStream:
		return problem.Invalid("/label", "can name the content type of a Durable Stream only when the topic is created")
	}
	return nil
}

// mediaType returns the content type in lower case and without parameters; "": it is not valid.
func (m *streamMetadata) mediaType() string {
	t, _ := place.ParseType(m.ContentType)
	return t.Media
}

// firstDifferingHeader names what a repeated PUT would have to change; "": nothing.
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
