package durable

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// topicPrefix begins the name of each stream's topic.
const topicPrefix = "ds."

// topicName returns the name of the topic for a decoded path. Different paths get different names.
func topicName(path string) (string, error) {
	if path == "" {
		return "", problem.New(problem.CodeMalformed, "the stream has no name; add one after "+Root)
	}
	name := []byte(topicPrefix)
	for _, c := range []byte(path[:min(len(path), store.MaxTopicName)]) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-':
			name = append(name, c)
		case c == '/':
			name = append(name, '.')
		default:
			name = fmt.Appendf(name, "_%02x", c)
		}
	}
	if len(name) > store.MaxTopicName {
		return "", problem.New(problem.CodeMalformed, fmt.Sprintf(
			"the stream's path is longer than %d bytes; each byte other than a letter, a digit, - and / counts as three",
			store.MaxTopicName-len(topicPrefix)))
	}
	return string(name), nil
}

// label is what the PUT of a stream has asked for. It is stored as JSON in the label of the topic.
type label struct {
	ContentType string    `json:"contentType"`
	TTL         *int64    `json:"ttl,omitzero"` // in seconds
	ExpiresAt   time.Time `json:"expiresAt,omitzero"`
	// Filled says that the PUT also had records, or closed the stream. That takes a second step, and a crash may come
	// between the two. Until the second has been taken, the stream counts as missing.
	Filled bool `json:"filled,omitzero"`
}

// labelOf returns the label of a topic. A topic that was created through the server's own routes is a JSON stream.
func labelOf(t *store.Topic) label {
	var l label
	if json.Unmarshal([]byte(t.Config.Label), &l) != nil || l.media() == "" {
		return label{ContentType: place.MediaJSON}
	}
	return l
}

// media returns the content type in lower case and without parameters; "": it is not valid.
func (l *label) media() string {
	t, _ := place.ParseType(l.ContentType)
	return t.Media
}

// difference names what a repeated PUT would have to change; "": nothing.
func (l *label) difference(other *label) string {
	switch {
	case l.media() != other.media():
		return "Content-Type"
	case (l.TTL == nil) != (other.TTL == nil), l.TTL != nil && *l.TTL != *other.TTL:
		return headerTTL
	case !l.ExpiresAt.Equal(other.ExpiresAt):
		return headerExpiresAt
	}
	return ""
}

// stream is a stream as it was at one moment of a request.
type stream struct {
	label
	topic  store.Topic
	bounds store.Bounds
}

func (s *stream) partition() store.Partition { return store.Partition{Topic: s.topic.Name} }

func (s *stream) end() offset { return offsetIn(&s.bounds, s.bounds.HighWatermark) }

// unfinished reports whether the PUT that created the stream has yet to fill it.
func (s *stream) unfinished() bool {
	return s.Filled && s.bounds.HighWatermark == 0 && !s.bounds.Closed
}

// missing is the error for a stream that does not exist, or no longer does.
func (c *call) missing() error {
	return store.Errorf(store.CodeUnknownTopic, "topic %s does not exist", c.name)
}

// find returns the request's stream. With a bucket, what it returns may still be lost; see [store.Confirm].
func (c *call) find(ctx context.Context) (*stream, error) {
	s, err := c.lookUp(ctx)
	if err == nil && s.unfinished() {
		return nil, c.missing()
	}
	return s, err
}

// lookUp is find that also returns an unfinished stream. It deletes a stream whose time of expiry has come.
func (c *call) lookUp(ctx context.Context) (*stream, error) {
	t, err := c.engine.Topic(ctx, c.name)
	if err != nil {
		return nil, err
	}
	s := &stream{label: labelOf(&t), topic: t}
	if !s.ExpiresAt.IsZero() && !c.config.Now().Before(s.ExpiresAt) {
		if err := c.remove(ctx, s); err != nil {
			return nil, err
		}
		return nil, c.missing()
	}
	if t.Partitions > 1 {
		return nil, conflict(fmt.Sprintf("the topic %s has %d partitions, and a stream can have only one", t.Name, t.Partitions))
	}
	if err := c.refresh(ctx, s); err != nil {
		return nil, err
	}
	return s, nil
}

// refresh finds out where a stream ends now.
func (c *call) refresh(ctx context.Context, s *stream) (err error) {
	if s.bounds, err = c.engine.Bounds(ctx, s.partition()); err == nil && s.bounds.TopicID != s.topic.ID {
		return c.missing()
	}
	return err
}

// remove deletes a stream, and spares a newer one of the same name.
func (c *call) remove(ctx context.Context, s *stream) error {
	c.writers.take(s.topic.ID)
	return c.config.Remove(ctx, c.topics, c.name, func(ctx context.Context) error { return c.refresh(ctx, s) })
}

// renew restarts the TTL of a stream. That is a write, so it is skipped within a tenth of the TTL after the last use; the
// topic lives a tenth longer to make up for it.
func (c *call) renew(ctx context.Context, s *stream) {
	if s.TTL != nil && c.config.Now().Sub(s.topic.UsedAt).Seconds() > float64(*s.TTL)/10 {
		_, _ = c.streams.RenewTopic(ctx, c.name) // a store that cannot be written can still be read
	}
}

// describe answers a HEAD.
func (c *call) describe(ctx context.Context) error {
	s, err := c.find(ctx)
	if err == nil {
		err = store.Confirm(ctx, c.engine)
	}
	if err != nil {
		return err
	}
	h := c.x.Header()
	h.Set("Content-Type", s.ContentType)
	if s.TTL != nil {
		h.Set(headerTTL, strconv.FormatInt(*s.TTL, 10))
	}
	if !s.ExpiresAt.IsZero() {
		h.Set(headerExpiresAt, s.ExpiresAt.Format(time.RFC3339Nano))
	}
	return c.answer(http.StatusOK, s)
}

// delete answers a DELETE.
func (c *call) delete(ctx context.Context) error {
	s, err := c.find(ctx)
	if err == nil {
		err = c.remove(ctx, s)
	}
	if err == nil {
		c.x.WriteHeader(http.StatusNoContent)
	}
	return err
}
