package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// Consumers, named producers and the results of transactions are stored as the offsets of consumer groups.
//
// A broker that is cut off from the others goes on answering for its groups, with their old offsets. It only cannot
// write. So what a transaction has read counts only once a broker that has written for it says the same; see verify.
// Other reads rely on a vote; see stillCoordinator.

// offsetsTopic is Kafka's own topic for offsets. It always exists, but Confluent Cloud hides it from its customers.
const offsetsTopic = "__consumer_offsets"

// view is what a broker has said about the offsets of a group: those in a topic, or in all for "".
type view struct {
	group, topic string
	broker       int32
	offsets      kadm.OffsetResponses
}

// transactionKey is the key of the transaction that the reads of a context belong to.
type transactionKey struct{}

// settledKey marks a context whose reads wait for open transactions, as those inside a transaction do.
type settledKey struct{}

// offsets returns the offsets of a consumer group: those in a topic, or in all for "".
func (s *Store) offsets(ctx context.Context, group, topic string) (kadm.OffsetResponses, error) {
	t, inside := ctx.Value(transactionKey{}).(*transaction)
	v, err := s.view(ctx, group, topic, inside || ctx.Value(settledKey{}) != nil)
	if inside && err == nil {
		t.read = append(t.read, v)
	}
	return v.offsets, err
}

// view asks the coordinator of a group. With settled, it waits for all transactions that could change the offsets.
func (s *Store) view(ctx context.Context, group, topic string, settled bool) (v view, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, settled
	err = s.repeat(ctx, func(ctx context.Context) error {
		resp, broker, err := askCoordinator[*kmsg.OffsetFetchResponse](ctx, s.coordinators(), req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil && ctx.Value(transactionKey{}) == nil {
			err = s.stillCoordinator(ctx, broker, group)
		}
		if err != nil {
			return onGroup("Describe", group).explain(err)
		}
		v = view{group: group, topic: topic, broker: broker}
		for _, of := range resp.Topics {
			for _, p := range of.Partitions {
				if topic == "" || of.Topic == topic || of.Topic == "" { // without a name it has an error, and may be this one
					o := kadm.Offset{Topic: of.Topic, Partition: p.Partition, At: p.Offset, Metadata: *cmp.Or(p.Metadata, new(""))}
					v.offsets.Add(kadm.OffsetResponse{Offset: o, Err: kerr.ErrorForCode(p.ErrorCode)})
				}
			}
		}
		return v.offsets.Error()
	})
	return v, err
}

// askCoordinator sends a request about one group, and also returns the broker that has answered.
func askCoordinator[R kmsg.Response](ctx context.Context, c shared, req kmsg.Request) (resp R, broker int32, err error) {
	got, err := ask(ctx, c, func(ctx context.Context, _ *kadm.Client) (kgo.ResponseShard, error) {
		only := c.unguarded.RequestSharded(ctx, req)[0]
		return only, only.Err
	})
	resp, _ = got.Resp.(R)
	return resp, got.Meta.NodeID, err
}

// groupOffset is an offset of a consumer group with metadata, which are written as JSON.
type groupOffset struct {
	of       store.Partition
	next     int64
	metadata any
}

// save changes the offsets of a consumer group.
func (t *transaction) save(ctx context.Context, group string, offsets ...groupOffset) error {
	t.open = true
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = t.id, group, t.pid, t.epoch
	req.MemberID = "oncelog" // without a member, Kafka also changes groups that Kafka programs are using
	for _, o := range offsets {
		text, err := json.Marshal(o.metadata)
		if err != nil {
			return err
		}
		p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = int32(o.of.Number), o.next, new(string(text))
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: o.of.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}})
	}
	resp, broker, err := askCoordinator[*kmsg.TxnOffsetCommitResponse](ctx, t.coordinators(), req)
	if err != nil {
		return err
	}
	t.savedAt[group] = broker
	for _, of := range resp.Topics {
		for _, p := range of.Partitions {
			if err == nil && p.ErrorCode != 0 {
				err = onTopic("Read", of.Topic).explain(kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return onGroup("Read", group).explain(err)
}

// verify fails with an error that starts the transaction again if it has read old offsets. It must have saved
// something in each group that it has read.
func (t *transaction) verify(ctx context.Context) error {
	for _, before := range t.read {
		now, err := t.view(ctx, before.group, before.topic, false) // without its own changes
		if err != nil {
			return err
		}
		if now.broker != t.savedAt[now.group] || !reflect.DeepEqual(now.offsets, before.offsets) {
			return kerr.NotCoordinator
		}
	}
	return nil
}

// verifyRefusal is verify for a transaction that has saved nothing, and will be aborted. A refusal says that the unit
// is not stored, so it must not rest on old offsets either.
func (t *transaction) verifyRefusal(ctx context.Context) error {
	for _, v := range t.read {
		err := t.saveAnything(ctx, v.group)
		if noSuchTopic(err) || err != nil && !transient(err) && !wasAborted(err) {
			return nil // it may not write there, so it cannot find out more
		}
		if err != nil {
			return err
		}
	}
	return t.verify(ctx)
}

// saveAnything saves an offset that will be aborted, under the first topic that the broker knows.
func (t *transaction) saveAnything(ctx context.Context, group string) (err error) {
	topics := []string{offsetsTopic}
	for _, v := range t.read {
		topics = slices.AppendSeq(topics, maps.Keys(v.offsets))
		if v.topic != "" {
			topics = append(topics, v.topic)
		}
	}
	for _, topic := range append(topics, settingsTopic) {
		if err = t.save(ctx, group, groupOffset{of: store.Partition{Topic: topic}}); !noSuchTopic(err) {
			break
		}
	}
	return err
}
