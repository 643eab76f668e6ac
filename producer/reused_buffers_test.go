package producer_test

import (
	"fmt"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/store/batch"
)

func TestCallerMayReuseItsBuffers(t *testing.T) {
	const partitions, records = 4, 8
	p, ctx := newProducer(t, served.Topics(t, partitions, "t")), t.Context()

	buffer, headers := []byte{0}, []producer.Header{{Name: "h"}}
	noError(t, p.Transact(ctx, func(tx *producer.Tx) error {
		for n := range byte(records) {
			buffer[0] = 'a' + n
			headers[0].Value = string(buffer)
			r := producer.Record{Topic: "t", Key: buffer, Value: buffer, Headers: headers}
			p.Send(ctx, r)
			noError(t, tx.Send(r))
		}
		return nil
	}))
	noError(t, p.Flush(ctx))

	got := map[string]int{}
	for partition := range partitions {
		for r, err := range p.Client().Read(ctx, "t", partition, producer.Read{}) {
			noError(t, err)
			got[fmt.Sprintf("%s %s %s in %d", r.Key, r.Value, r.Headers[0].Value, partition)]++
		}
	}

	for n := range byte(records) {
		key := []byte{'a' + n}
		if want := fmt.Sprintf("%s %s %s in %d", key, key, key, batch.KeyPartition(key, partitions)); got[want] != 2 {
			t.Errorf("got the records %v, want %q twice", got, want)
		}
	}
}

// A reusedString hands out strings that the next call overwrites, as fasthttp does with the parts of a request.
type reusedString [16]byte

func (s *reusedString) set(text string) string {
	return unsafe.String(&s[0], copy(s[:], text))
}

// sendWithReusedStrings sends records to three topics in turn. Each has its topic's name in its value and media type.
func sendWithReusedStrings(send func(producer.Record)) {
	var topic, mediaType reusedString
	for n := range 12 {
		name := []string{"anna", "bert", "cleo"}[n%3]
		send(producer.Record{
			Topic: topic.set(name), Key: []byte("k"), Value: []byte(name), ContentType: mediaType.set("text/" + name),
		})
	}

	topic.set("none")
	mediaType.set("text/none")
}

func TestCallerMayReuseTheBytesOfItsStrings(t *testing.T) {
	for name, options := range map[string][]producer.Option{
		"by default": nil, "with WithResume": {producer.WithName("importer"), producer.WithResume()},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				topics := []string{"anna", "bert", "cleo"}
				for _, topic := range topics {
					w.createTopic(topic)
				}
				p := w.producer(append(options, producer.WithLinger(time.Second), producer.WithBatchBytes(1000))...)

				sendWithReusedStrings(func(r producer.Record) { p.Send(t.Context(), r) })
				closeProducer(t, p)

				if got := w.count("topic"); got != len(topics) {
					t.Errorf("got %d lookups, want one for each topic", got)
				}
				for _, topic := range topics {
					wantOwnRecords(t, w, topic)
				}
			})
		})
	}
}

func TestTransactionCopiesTheTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)
		var topic reusedString

		noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error {
			defer topic.set("x")
			return tx.Send(producer.Record{Topic: topic.set("t"), Partition: new(0), Value: []byte("v")})
		}))
		w.wantLog(0, "v")
	})
}

func TestFailureIsRememberedUnderItsOwnTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		var topic reusedString

		p.Send(t.Context(), producer.Record{Topic: topic.set("t"), Partition: new(-1)})
		topic.set("x")

		wantErrorContaining(t, p.CloseTopic(t.Context(), "t"), producer.CodeInvalidArgument)
		closeProducer(t, p) // CloseTopic has reported the failure
	})
}

// wantOwnRecords expects a topic to have the four records that sendWithReusedStrings has meant for it.
func wantOwnRecords(t *testing.T, w *world, topic string) {
	t.Helper()
	var got []string
	for r, err := range mustClient(t, w).ReadTopic(topic, producer.Read{}).Records(t.Context()) {
		noError(t, err)
		got = append(got, string(r.Value)+" "+r.ContentType)
	}

	if want := slices.Repeat([]string{topic + " text/" + topic}, 4); !slices.Equal(got, want) {
		t.Errorf("%s has the records %q, want %q", topic, got, want)
	}
}
