package bolt_test

import (
	"bytes"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

func TestTopicStoredWithARetentionOfZeroStaysUsable(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		topics, key := row.InTopics.Of(tx), []byte("t")
		value, err := bolt.Reseal(key, bytes.Clone(topics.Get(key)), func(old []byte) []byte {
			return bytes.Replace(old, []byte(`"retentionBytes":-1`), []byte(`"retentionBytes":0`), 1)
		})
		r.succeed(err)
		return topics.Put(key, value)
	})
	r.open()

	// The limit spares the active segment, which must keep its full size.
	for range 10 {
		r.mustAppend(plain(p, 1000))
	}
	r.succeed(r.Sweep(ctx))
	r.expect()

	for _, limit := range []int64{0, store.Keep} {
		_, err := r.UpdateTopic(ctx, "t", func(topic store.Topic) (store.Topic, error) {
			topic.Partitions++
			topic.Config.RetentionBytes = limit
			return topic, nil
		})
		r.succeed(err)
	}
}
