package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// Kafka forgets a group if no gateway renews it, if a Kafka client has joined it, or if somebody deletes it with Kafka's
// tools. Its consumer or producer name would then look new, and silently start from the beginning. The settings topic
// therefore has a mark for each consumer and name that has been saved. One that has a mark but no group is refused,
// until a user deletes it.

const (
	groupMarkPrefix = "marks/"

	// markTimeout limits how long a commit waits for its mark. After a failure, commits write no marks for
	// markRetryDelay, so that an unavailable settings topic does not slow each of them down.
	markTimeout    = 5 * time.Second
	markRetryDelay = time.Minute
)

// A groupMark says that a consumer or a named producer has been saved. It is stored as JSON in the settings topic.
type groupMark struct {
	key string // of the record; "" in the zero value, which stands for no mark

	Owner   string `json:",omitzero"` // besides an admin, only the owner may delete the mark
	Topic   string `json:",omitzero"` // of a consumer
	TopicID string `json:",omitzero"`

	// These fields make the record a deletion note instead; see group_marks_deletions.go.
	DeletedConsumer string `json:",omitzero"`
	DeletedAt       int64  `json:",omitzero"` // in Unix milliseconds
}

func (m groupMark) isDeletionNote() bool { return m.DeletedConsumer != "" }

func (m groupMark) toRecord() *batch.Record {
	value, _ := json.Marshal(m) // strings and numbers can always be encoded
	return newSettingsTopicRecord(m.key, value)
}

func consumerMarkKey(topicID, name string) string { return groupMarkPrefix + topicID + "/" + name }

func producerMarkKey(name string) string { return groupMarkPrefix + "producers/" + name }

func (c *consumerState) mark() groupMark {
	return groupMark{key: consumerMarkKey(c.topic.ID, c.name), Owner: c.owner, Topic: c.topic.Name, TopicID: c.topic.ID}
}

func (n *namedProducer) mark() groupMark {
	if n.Deleted {
		return groupMark{}
	}
	return groupMark{key: producerMarkKey(n.Name), Owner: n.Owner}
}

// groupMarks is this server's copy of the marks in the settings topic. The zero value is ready to use.
type groupMarks struct {
	mu            sync.Mutex
	byKey         map[string]groupMark
	deletionNotes map[string]groupMark // the few entries of byKey that are deletion notes
	failedAt      time.Time            // when a commit last failed to write its mark

	writes sharedCalls[groupMark, struct{}]
}

// applyRecord applies a record of the settings topic. A value that is not a mark deletes it.
func (g *groupMarks) applyRecord(key string, value []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()

	mark := groupMark{key: key}
	if json.Unmarshal(value, &mark) != nil {
		delete(g.byKey, key)
		delete(g.deletionNotes, key)
		return
	}

	if g.byKey == nil {
		g.byKey, g.deletionNotes = map[string]groupMark{}, map[string]groupMark{}
	}
	g.byKey[key] = mark
	if mark.isDeletionNote() {
		g.deletionNotes[key] = mark
	}
}

func (g *groupMarks) clear() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.byKey)
	clear(g.deletionNotes)
}

func (g *groupMarks) get(key string) (mark groupMark, exists bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	mark, exists = g.byKey[key]
	return mark, exists
}

func (g *groupMarks) has(key string) bool {
	_, exists := g.get(key)
	return exists
}

func (g *groupMarks) all() []groupMark {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.byKey))
}

func (g *groupMarks) isWriteDue(mark groupMark) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.byKey[mark.key] != mark && ageOf(g.failedAt) > markRetryDelay
}

func (g *groupMarks) noteFailure() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failedAt = time.Now()
}

// ensureMark writes a mark, unless the settings topic has it. It is called after each commit, which cannot be undone,
// so a failure is only logged. A later commit or the renewal of groups then writes the mark.
func (s *Store) ensureMark(ctx context.Context, mark groupMark) {
	if !s.marks.isWriteDue(mark) {
		return
	}

	ctx, cancel := context.WithTimeout(detachContext(ctx), markTimeout)
	defer cancel()
	_, err := s.marks.writes.do(ctx, mark, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.writeInternalRecords(ctx, mark.toRecord())
	})

	if err != nil && store.CodeOf(err) != store.CodeDraining {
		s.marks.noteFailure()
		s.log.WarnContext(ctx, "could not note a consumer or producer name in "+settingsTopic+" yet",
			slog.String("mark", mark.key), slog.Any("error", err))
	}
}

func (s *Store) deleteMarks(ctx context.Context, keys ...string) error {
	for chunk := range slices.Chunk(keys, maxKeyChanges) {
		var tombstones []*batch.Record
		for _, key := range chunk {
			tombstones = append(tombstones, newSettingsTopicRecord(key, nil))
		}
		if err := s.writeInternalRecords(ctx, tombstones...); err != nil {
			return err
		}
	}
	return nil
}

// keysOfMarksInTopic returns the keys of the marks of a topic's consumers.
func (s *Store) keysOfMarksInTopic(topicID string) (keys []string) {
	for _, mark := range s.marks.all() {
		if mark.TopicID == topicID {
			keys = append(keys, mark.key)
		}
	}
	return keys
}

// deleteMarksOfDeletedTopics cleans up after topics that were deleted with Kafka's tools.
func (s *Store) deleteMarksOfDeletedTopics(ctx context.Context) error {
	namesByID := map[string]string{}
	for _, mark := range s.marks.all() {
		if mark.TopicID != "" {
			namesByID[mark.TopicID] = mark.Topic
		}
	}

	var gone []string
	for id, name := range namesByID {
		exists, err := s.hasTopicID(ctx, name, id)
		if ignoreUnauthorized(err) != nil { // gateways with other Kafka users may have topics of their own
			return err
		}
		if err == nil && !exists {
			gone = append(gone, s.keysOfMarksInTopic(id)...)
		}
	}
	return s.deleteMarks(ctx, gone...)
}

// isForgotten is for a consumer that has no offsets, and reports whether Kafka has forgotten it.
func (s *Store) isForgotten(c *consumerState) bool {
	return len(s.marks.keysOfDeletionNotes(c)) == 0 && s.marks.has(c.mark().key)
}

// checkConsumerIsNew fails if a consumer that has no offsets has had some before, and has not been deleted.
func (s *Store) checkConsumerIsNew(ctx context.Context, c *consumerState) error {
	if err := s.readSettingsNow(ctx); err != nil || !s.isForgotten(c) {
		return err
	}

	// Kafka also deletes the offsets together with their topic, and the cached metadata may be from before that.
	now, err := s.lookupTopic(ctx, c.topic.Name, 0)
	if err != nil {
		return err
	}
	if now.id != c.topic.id {
		return kerr.UnknownTopicID // which is retriable
	}
	return store.Errorf(store.CodeInvalidArgument, "%s", explainForgottenConsumer(c.topic.Name, c.name))
}

// findForgottenName is for a name that could not be loaded, and reports whether Kafka has forgotten it. remains is what
// its group still has.
func (s *Store) findForgottenName(name string, remains *namedProducer) (mark groupMark, isForgotten bool) {
	if remains.ID == 0 {
		return s.marks.get(producerMarkKey(name))
	}
	return remains.mark(), remains.exists() && remains.Name == name // it has lost states
}

// newUnknownError returns the error for a lookup of the marked consumer or name, which Kafka has forgotten.
func (m groupMark) newUnknownError(code store.Code, detail string) error {
	return &store.Error{Code: code, Detail: detail, Err: &store.ForgottenError{Owner: m.Owner}}
}

func explainForgottenConsumer(topic, name string) string {
	return fmt.Sprintf("Kafka no longer has the positions of the consumer %[2]q, which would get all records of %[1]q "+
		"again; stop its workers or delete its push, and run: oncelog consumers delete %[1]s %[2]s; "+
		"then, unless it should start from the beginning, set its position with oncelog consumers seek, "+
		"using the token of its workers", topic, name)
}

func explainForgottenName(name string) string {
	return fmt.Sprintf("Kafka no longer has the progress of the producer %[1]q, which would store its input again; "+
		"remove what is already stored from its input, and run: oncelog producers delete %[1]s", name)
}
