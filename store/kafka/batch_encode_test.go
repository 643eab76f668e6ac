package kafka_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

func TestLargeBatchesAreCompressed(t *testing.T) {
	s := open(t)
	options := kafka.Options{Logger: slog.New(slog.DiscardHandler), Brokers: brokers(t), DisableCompression: true}
	withoutCompression, err := kafka.Open(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	defer withoutCompression.Close()

	p := store.Partition{Topic: createTopic(t, s, 1)}
	repetitive := strings.Repeat("order.created ", 1000)
	tests := []struct {
		name, value string
		through     *kafka.Store
		want        kgo.CompressionCodecType
	}{
		{"large", repetitive, s, kgo.CodecSnappy},
		{"small", repetitive[:1000], s, kgo.CodecNone},
		{"random", incompressibleText(20_000), s, kgo.CodecNone},
		{"switched off", repetitive, withoutCompression, kgo.CodecNone},
	}
	for _, test := range tests {
		if _, err := appendWithKey(t, test.through, p, test.name, test.value); err != nil {
			t.Fatal(err)
		}
	}

	native, err := kgo.NewClient(kgo.SeedBrokers(brokers(t)...), kgo.ConsumeTopics(p.Topic))
	if err != nil {
		t.Fatal(err)
	}
	defer native.Close()
	var got []*kgo.Record
	for len(got) < len(tests) {
		fetches := native.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		got = slices.Concat(got, fetches.Records())
	}

	for i, test := range tests {
		if codec := kgo.CompressionCodecType(got[i].Attrs.CompressionType()); codec != test.want {
			t.Errorf("%s: a Kafka client sees the codec %d, want %d", test.name, codec, test.want)
		}
		if string(got[i].Value) != test.value {
			t.Errorf("%s: a Kafka client reads %.40q, want %.40q", test.name, got[i].Value, test.value)
		}
	}
	if _, err := appendWithKey(t, s, p, "large", repetitive+"!"); store.CodeOf(err) != store.CodeKeyReused {
		t.Errorf("the key of a compressed batch with other content got %v, want key-reused", err)
	}
}
