package letters

import (
	"encoding/base64"
	"encoding/json"
)

// A Cursor says how far a dead-letter topic had been read when its dead letters were listed.
type Cursor struct {
	TopicID string  `json:"t"`
	Next    []int64 `json:"n"` // for each partition, the first offset that had not been read
}

// Cursor returns how far the view's dead-letter topic has been read, in the form that [ParseCursor] accepts. It returns
// "" if the consumer has no dead-letter topic.
func (v ConsumerView) Cursor() string {
	if v.snapshot.topic == "" {
		return ""
	}

	c := Cursor{TopicID: v.snapshot.topicID}
	for i := range v.snapshot.partitions {
		c.Next = append(c.Next, v.snapshot.partitions[i].next)
	}
	text, _ := json.Marshal(c) // strings and integers cannot fail
	return base64.RawURLEncoding.EncodeToString(text)
}

// ParseCursor decodes a result of [ConsumerView.Cursor]. It returns nil for "".
func ParseCursor(text string) (c *Cursor, ok bool) {
	if text == "" {
		return nil, true
	}

	data, err := base64.RawURLEncoding.DecodeString(text)
	c = new(Cursor)
	return c, err == nil && json.Unmarshal(data, c) == nil
}

// Until returns a view that lists, counts and dismisses only the dead letters before a cursor. nil selects all of them.
func (v ConsumerView) Until(c *Cursor) ConsumerView {
	v.until = c
	return v
}

func (v ConsumerView) isBeforeCursor(l *DeadLetter) bool {
	c, at := v.until, l.Stored
	return c == nil || c.TopicID == v.snapshot.topicID && at.Partition < len(c.Next) && at.Offset < c.Next[at.Partition]
}
