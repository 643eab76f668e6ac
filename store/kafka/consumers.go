package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/position"
	"github.com/oncelog/oncelog/store/offsets"
)

// consumer is the state of a consumer: the offsets of a Kafka consumer group with the same name.
// Their metadata contain the leases. Only transactions with the consumer's id change them, so no
// partition is leased twice.
type consumer struct {
	topic     *topic
	name      string
	exists    bool
	foreign   bool // a Kafka program has committed
	owner     string
	positions []standing // by partition
}

// standing is the offset of a consumer in a partition, with its metadata.
type standing struct {
	next   int64
	bounds store.Bounds
	lease
}

func (at *standing) progress() position.Position {
	return position.Position{Next: at.next, Done: at.Done.Set}
}

// lease is the metadata of an offset, for which brokers allow 4,096 bytes by default. Times are in milliseconds since 1970.
type lease struct {
	TopicID     string `json:",omitzero"` // that of another topic with this name does not count
	SavedAt     int64  `json:",omitzero"`
	Owner       string `json:",omitzero"`
	CommittedAt int64  `json:",omitzero"`
	Generation  int64  `json:",omitzero"`
	Holder      string `json:",omitzero"` // "" if it was released
	TTL         int64  `json:",omitzero"`
	Ends        int64  `json:",omitzero"`

	Done position.Stored `json:",omitzero"`
	Past position.Past   `json:",omitzero"` // lost when an older gateway or a Kafka program commits
}

// maxDoneBytes limits the done offsets of a consumer in all partitions together. They are saved as one batch, of which
// brokers take 1 MiB by default. If that were full, not even a claim could be saved.
const maxDoneBytes = 256 << 10

func (l *lease) held(now int64) bool { return l.Holder != "" && now < l.Ends }

func (l *lease) release(now int64) { l.Holder, l.Ends = "", min(l.Ends, now) }

// bounds returns a topic and the bounds of all of its partitions.
func (s *Store) bounds(ctx context.Context, name string) (t *topic, out []store.Bounds, err error) {
	err = s.repeat(ctx, func(ctx context.Context) error {
		if t, err = s.topic(ctx, name, time.Second); err == nil {
			out, err = t.bounds(ctx, s.client, t.all...)
		}
		return err
	})
	return t, out, err
}

// newConsumer finds the state of a consumer in the offsets of its group.
func newConsumer(t *topic, name string, bounds []store.Bounds, offsets kadm.OffsetResponses) *consumer {
	c := &consumer{topic: t, name: name, positions: make([]standing, t.Partitions)}
	for i := range c.positions {
		at := &c.positions[i]
		at.bounds, at.next, at.Past = bounds[i], bounds[i].Earliest, position.NewPast()
		if o, ok := offsets.Lookup(t.Name, int32(i)); ok {
			var l lease
			_ = json.Unmarshal([]byte(o.Metadata), &l) // other programs have other metadata
			if l.TopicID == "" || l.TopicID == t.ID {
				c.exists, at.next, at.lease = true, o.At, l
				c.foreign = c.foreign || l.TopicID == ""
				c.owner = cmp.Or(c.owner, l.Owner) // another program may have written some of them
			}
		}
	}
	return c
}

// consumer returns a consumer if the principal may use it, or is an admin.
func (s *Store) consumer(ctx context.Context, topic, name, principal string, admin bool) (*consumer, error) {
	of, bounds, err := s.bounds(ctx, topic)
	if err != nil {
		return nil, err
	}
	if !store.ValidTopicName(name) {
		return nil, store.UnknownConsumer(topic, name)
	}
	offsets, err := s.offsets(ctx, name, topic)
	c := newConsumer(of, name, bounds, offsets)
	if err == nil && !admin {
		err = c.use(principal)
	}
	return c, err
}

// use fails unless the principal may use the consumer. One without an owner belongs to the principal from now on.
func (c *consumer) use(principal string) error {
	switch c.owner {
	case principal:
		return nil
	case "":
		if c.foreign {
			return store.Errorf(store.CodeForbidden, "%q is the consumer group of a Kafka program; use another name, or delete the group in Kafka first", c.name)
		}
		c.owner = principal
		return nil
	}
	return store.Errorf(store.CodeForbidden, "consumer %q belongs to another caller; use a token with the name that created it, or choose another consumer name", c.name)
}

// mayUseConsumer fails if a consumer belongs to somebody else; see [Store.transaction].
func (s *Store) mayUseConsumer(ctx context.Context, topic, name, principal string, admin bool) error {
	if !store.ValidTopicName(name) || reserved(name) {
		return &store.Error{Code: store.CodeInvalidArgument, Detail: consumerNameRule, Pointer: "/consumer"}
	}
	if admin {
		return nil
	}
	return s.repeat(ctx, func(ctx context.Context) error {
		t, err := s.topic(ctx, topic, time.Second)
		if err != nil {
			return err
		}
		offsets, err := s.offsets(ctx, name, topic)
		if err != nil {
			return err
		}
		return newConsumer(t, name, make([]store.Bounds, t.Partitions), offsets).use(principal)
	})
}

const consumerNameRule = "the name of a consumer must be 1 to 249 of A-Z a-z 0-9 . _ -, and must not begin with " + resultPrefix + " or " + namePrefix

// reserved reports whether a group belongs to an idempotency key or to a named producer.
func reserved(group string) bool {
	return strings.HasPrefix(group, resultPrefix) || strings.HasPrefix(group, namePrefix)
}

// neverJoined fails if a Kafka program has joined a group with the classic protocol. The offsets of such a group expire
// counted from when its last member left, however often they are saved.
func (s *Store) neverJoined(ctx context.Context, group string) error {
	resp, _, err := askCoordinator[*kmsg.DescribeGroupsResponse](ctx, s.coordinators(), &kmsg.DescribeGroupsRequest{Groups: []string{group}})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code {
			return kerr.ErrorForCode(g.ErrorCode)
		}
		if g.ProtocolType != "" {
			return store.Errorf(store.CodeInvalidArgument,
				"a Kafka program has used the consumer group %q, so Kafka would forget its positions; use another name, or delete the group in Kafka first", group)
		}
	}
	return nil
}

func (t *transaction) saveConsumer(ctx context.Context, c *consumer) error {
	if !c.exists || c.foreign {
		if err := t.neverJoined(ctx, c.name); err != nil {
			return err
		}
	}
	var offsets []groupOffset
	for i := range c.positions {
		at := &c.positions[i]
		at.TopicID, at.SavedAt, at.Owner = c.topic.ID, time.Now().UnixMilli(), c.owner
		offsets = append(offsets, groupOffset{c.topic.all[i], at.next, &at.lease})
	}
	return t.save(ctx, c.name, offsets...)
}

// generation returns a new number for a lease. It is never used again, even if the consumer is
// deleted.
func (c *consumer) generation(now int64) int64 {
	for i := range c.positions {
		now = max(now, c.positions[i].Generation+1)
	}
	return now
}

// commitPositions checks and commits the positions of a unit.
func (t *transaction) commitPositions(ctx context.Context, u *store.Unit) error {
	if len(u.Positions) == 0 {
		return nil
	}
	c, err := t.consumer(ctx, u.Positions[0].Partition.Topic, u.Positions[0].Consumer, u.Principal, u.Admin) // of all; see plan
	for i := range u.Positions {
		pc := &u.Positions[i]
		if n, reach := pc.Partition.Number, position.Reach(pc); err == nil && n < len(c.positions) && reach > c.positions[n].bounds.HighWatermark {
			c.positions[n].bounds, err = t.boundsFor(ctx, pc.Partition, reach)
		}
		if err == nil {
			err = c.commit(u, pc)
		}
		if err != nil {
			return u.Fault("commits", i, err)
		}
	}
	return t.saveConsumer(ctx, c)
}

func (c *consumer) commit(u *store.Unit, pc *store.PositionCommit) error {
	if pc.Partition.Number >= len(c.positions) {
		return store.UnknownPartition(pc.Partition, len(c.positions))
	}
	if pc.Generation != 0 && !c.exists {
		return store.UnknownConsumer(c.topic.Name, c.name)
	}
	at, now := &c.positions[pc.Partition.Number], time.Now().UnixMilli()
	if pc.Generation != 0 && pc.Generation != at.Generation {
		return &store.Error{Code: store.CodeConsumerFenced, Detail: "the partition was leased again, or its position was set without a generation", Committed: at.next}
	}
	if err := at.progress().Check(u, pc, at.bounds, offsets.MaxRanges); err != nil {
		return err
	}
	after := at.progress().After(pc)
	if more := after.Done.Size() - at.Done.Size(); more > 0 && c.doneBytes()+more > maxDoneBytes {
		return store.Errorf(store.CodeInvalidArgument, "the consumer has too many ranges in done, in all partitions together, for Kafka to store more")
	}
	if pc.Progresses(at.next, at.CommittedAt != 0) {
		at.CommittedAt = now
	}
	at.Past = at.Past.After(at.progress(), pc, at.bounds.Earliest, position.FewPastRanges)
	at.next, at.Done.Set = after.Next, after.Done
	switch {
	case pc.Generation == 0:
		at.Generation = c.generation(now)
		at.release(now)
	case at.Holder != "":
		at.Ends = now + at.TTL
	}
	return nil
}

func (c *consumer) doneBytes() (n int) {
	for i := range c.positions {
		n += c.positions[i].Done.Size()
	}
	return n
}

// describe returns the consumer as it is now.
func (c *consumer) describe() store.Consumer {
	out := store.Consumer{Topic: c.topic.Name, Name: c.name, Owner: c.owner}
	if c.foreign && c.owner == "" {
		out.Owner = "\x00" // names of principals are printable
	}
	for i := range c.positions {
		at := &c.positions[i]
		p := store.ConsumerPosition{
			Partition: i, NextOffset: at.next, Done: at.Done.Set, Generation: at.Generation, Past: at.Past.Shown(),
			Lag: at.progress().Lag(at.bounds.Earliest, at.bounds.HighWatermark),
		}
		if at.CommittedAt > 0 {
			p.CommittedAt = time.UnixMilli(at.CommittedAt).UTC()
		}
		if at.held(time.Now().UnixMilli()) {
			p.Holder, p.ExpiresAt = at.Holder, time.UnixMilli(at.Ends).UTC()
		}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

// Consumers returns the names of the consumers of a topic, with the groups of Kafka programs.
func (s *Store) Consumers(ctx context.Context, topic string) (names []string, err error) {
	groups, err := ask(ctx, s.lists, func(ctx context.Context, admin *kadm.Client) (kadm.ListedGroups, error) {
		return admin.ListGroups(ctx)
	})
	if err != nil {
		return nil, refused(err, "")
	}
	t, err := s.topic(ctx, topic, time.Second)
	if err != nil {
		return nil, err
	}
	const atOnce = 16 // each comes with its offsets in all topics
	for some := range slices.Chunk(slices.DeleteFunc(slices.Sorted(maps.Keys(groups)), reserved), atOnce) {
		offsets, err := ask(ctx, s.lists, func(ctx context.Context, admin *kadm.Client) (kadm.FetchOffsetsResponses, error) {
			found := admin.FetchManyOffsets(ctx, some...)
			return found, found.Error()
		})
		if err != nil {
			return nil, refused(err, "")
		}
		for _, name := range some {
			if newConsumer(t, name, make([]store.Bounds, t.Partitions), offsets[name].Fetched).exists {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// Consumer describes a consumer.
func (s *Store) Consumer(ctx context.Context, topic, name string) (store.Consumer, error) {
	c, err := s.consumer(ctx, topic, name, "", true)
	if err == nil && !c.exists {
		err = store.UnknownConsumer(topic, name)
	}
	if err != nil {
		return store.Consumer{}, err
	}
	return c.describe(), nil
}

// DeleteConsumer deletes the offsets of a consumer.
func (s *Store) DeleteConsumer(ctx context.Context, topic, name, owner string) error {
	if err := s.mayUseConsumer(ctx, topic, name, "", true); err != nil {
		return err
	}
	return s.transaction(ctx, store.Behalf(ctx), consumerID(topic, name), func(ctx context.Context, t *transaction) error {
		c, err := t.Consumer(ctx, topic, name)
		if err := cmp.Or(err, store.SameOwner(name, c.Owner, owner)); err != nil {
			return err
		}
		all := kadm.TopicsSet{}
		for i := range c.Partitions {
			all.Add(topic, int32(i))
		}
		deleted, err := ask(ctx, s.coordinators(), func(ctx context.Context, admin *kadm.Client) (kadm.DeleteOffsetsResponses, error) {
			if err := stillMay(store.Behalf(ctx)); err != nil { // Kafka deletes at once, not with the commit
				return nil, err
			}
			return admin.DeleteOffsets(ctx, name, all)
		})
		return onGroup("Delete", name).explain(cmp.Or(err, deleted.Error()))
	})
}
