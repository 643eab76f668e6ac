package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
)

// result is what a unit has stored. The transaction of the unit stores it as the metadata of an
// offset, in a consumer group that belongs to the idempotency key.
type result struct {
	Shape      string // a hash of the positions, the topics, and the numbers of records
	Payload    string // a hash of the records
	AppendedAt int64  // milliseconds since 1970
	Partitions []int
	Offsets    []int64
}

// plan returns what a unit will store, without the offsets, the id for the transaction, and the consumer
// group for the result. topics are those of the appends.
func plan(u *store.Unit, topics []*topic) (r result, id, group string, err error) {
	r.AppendedAt = time.Now().UnixMilli()
	var payload []byte
	shape := fmt.Append(nil, u.Positions)
	for i := range u.Appends {
		shape = fmt.Appendf(shape, "%x %d ", topics[i].id, u.Appends[i].Batch.Count)
		payload = fmt.Appendf(payload, "%x ", u.Appends[i].Batch.Digest)
		r.Partitions = append(r.Partitions, u.Appends[i].Partition.Number)
	}
	r.Shape, r.Payload = hash(shape), hash(payload)
	if u.Key != nil {
		group = resultPrefix + hash(fmt.Appendf(nil, "%q %q", u.Principal, u.Key.Text))
		id = resultPrefix + hash([]byte(u.Principal)) + "-" + group[len(resultPrefix):][:4] // brokers and clients remember each id
	}
	for i := range u.Positions {
		consumer := consumerID(u.Positions[i].Partition.Topic, u.Positions[i].Consumer)
		if i > 0 && id != consumer {
			return r, "", "", store.Errorf(store.CodeUnsupported, "in a Kafka cluster all commits of a transaction must be for the same consumer of the same topic")
		}
		id = consumer // so that nobody can claim its partitions at the same time
	}
	return r, id, group, nil
}

// transact stores a unit with several appends or with positions.
func (s *Store) transact(ctx context.Context, u *store.Unit) (acks []store.Ack, err error) {
	if len(u.Appends) > 0 && u.Key == nil {
		return nil, store.Errorf(store.CodeUnsupported, "in a Kafka cluster a transaction needs an Idempotency-Key; the pid of a named producer will do instead if the transaction commits no consumer's position")
	}
	topics, err := s.admitAll(ctx, u)
	if err != nil {
		return nil, err
	}
	now, id, group, err := plan(u, topics)
	if err != nil {
		return nil, err
	}
	if len(u.Positions) > 0 {
		if err := s.mayUseConsumer(ctx, u.Positions[0].Partition.Topic, u.Positions[0].Consumer, u.Principal, u.Admin); err != nil {
			return nil, u.Fault("commits", 0, err)
		}
	}
	if len(u.Appends) == 0 {
		s.awaitOthers(ctx, id, leaderTimeout/2) // longer than usual: a worker may be renewing its lease while its results are stored
	}
	err = s.transaction(ctx, u, id, func(ctx context.Context, t *transaction) error {
		if u.Key != nil {
			earlier, err := t.loadResult(ctx, group)
			if err != nil {
				return err
			}
			if earlier != nil {
				acks, err = s.repeated(ctx, u, topics, earlier, &now)
				return err
			}
		}
		if err := t.commitPositions(ctx, u); err != nil {
			return err
		}
		if acks, err = t.append(ctx, u, topics, time.UnixMilli(now.AppendedAt)); err != nil || u.Key == nil {
			return err
		}
		now.Offsets = nil
		for i := range acks {
			now.Offsets = append(now.Offsets, acks[i].BaseOffset)
			acks[i].KeyExpiresAt = acks[i].AppendedAt.Add(s.expiry())
		}
		results := map[string]groupOffset{} // one in each topic, because Kafka deletes it with the topic
		for i := range u.Appends {
			results[u.Appends[i].Partition.Topic] = groupOffset{of: u.Appends[i].Partition, metadata: &now}
		}
		return t.save(ctx, group, slices.Collect(maps.Values(results))...)
	})
	return acks, err
}

// repeated answers a unit whose key has a result already.
func (s *Store) repeated(ctx context.Context, u *store.Unit, topics []*topic, earlier, now *result) (_ []store.Ack, err error) {
	if u.Key.AnyPayload && len(earlier.Offsets) == len(u.Appends) {
		return earlier.acks(u, s.expiry()), nil
	}
	same := earlier.Shape == now.Shape
	for i := 0; same && earlier.Payload != now.Payload && i < len(u.Appends); i++ {
		if same, err = s.rewritten(ctx, &u.Appends[i], earlier.Partitions[i], earlier.Offsets[i]); err != nil {
			return nil, err
		}
	}
	if same {
		return earlier.acks(u, s.expiry()), nil
	}
	if err := s.stillCurrent(ctx, topics); err != nil { // their ids are part of the shape
		return nil, err
	}
	return nil, keyReused(store.Partition{Topic: u.Appends[0].Partition.Topic, Number: earlier.Partitions[0]}, earlier.Offsets[0])
}

// stillCurrent fails with errChanged if one of the topics has been created again.
func (s *Store) stillCurrent(ctx context.Context, topics []*topic) error {
	start := time.Now()
	for _, t := range topics {
		now, err := s.topic(ctx, t.Name, time.Since(start))
		if err != nil {
			return err
		}
		if now.id != t.id {
			return errChanged
		}
	}
	return nil
}

const (
	resultPrefix   = "oncelog-key-"
	consumerPrefix = "oncelog-consumer-"
)

// consumerID returns the id for the transactions of a consumer.
func consumerID(topic, consumer string) string { return consumerPrefix + topic + "/" + consumer }

// loadResult returns the result of an earlier unit with the same key, or nil.
func (t *transaction) loadResult(ctx context.Context, group string) (out *result, err error) {
	offsets, err := t.offsets(ctx, group, "")
	offsets.Each(func(o kadm.OffsetResponse) { // the same in each topic
		if err == nil {
			out = &result{}
			err = json.Unmarshal([]byte(o.Metadata), out)
		}
	})
	return out, err
}

// acks returns those for a repeated unit.
func (r *result) acks(u *store.Unit, expiry time.Duration) []store.Ack {
	var acks []store.Ack
	at := time.UnixMilli(r.AppendedAt).UTC()
	for i := range u.Appends {
		ack := newAck(&u.Appends[i], r.Offsets[i], at)
		ack.Duplicate, ack.KeyExpiresAt = true, at.Add(expiry)
		if r.Partitions[i] != u.Appends[i].Partition.Number {
			ack.Partition = &r.Partitions[i]
		}
		acks = append(acks, ack)
	}
	return acks
}
