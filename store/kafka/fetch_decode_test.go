package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// batchAt returns a batch of one record in Kafka's format.
func batchAt(offset int64) []byte { return batchOfProducer(offset, -1, 0) }

func batchOfProducer(offset, producerID int64, attributes int16) []byte {
	record := kmsg.Record{Value: []byte("a")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{
		FirstOffset: offset, Magic: 2, Attributes: attributes, ProducerID: producerID, NumRecords: 1,
		Records: record.AppendTo(nil),
	}
	b.Length = int32(len(b.AppendTo(nil)) - lengthPos - 4)
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[crcPos:], crc32.Checksum(out[attributesPos:], castagnoli))
	return out
}

func TestHighWatermarkOfAFetch(t *testing.T) {
	for name, c := range map[string]struct {
		upTo           offsetQuery
		reported, want int64
	}{
		"the batch was committed while the broker read": {lastStableOffset, 7, 8},
		"more records follow":                           {lastStableOffset, 20, 20},
		"the batch lies behind an open transaction":     {highWatermark, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			response := kmsg.FetchResponseTopicPartition{LastStableOffset: c.reported, RecordBatches: batchAt(7)}
			got, err := indexFetch(&response, 7, c.upTo)
			if err != nil || len(got.batches) != 1 || got.next != 8 || got.bounds.HighWatermark != c.want {
				t.Errorf("%d batches, next %d, high watermark %d, %v; want 1, 8, %d",
					len(got.batches), got.next, got.bounds.HighWatermark, err, c.want)
			}
		})
	}
}

// interleavedTransactions returns a response in which producer 1 commits, aborts, and commits again, while producer 2
// has a longer transaction that it aborts. It ends with a part of a batch.
func interleavedTransactions() *kmsg.FetchResponseTopicPartition {
	const data, marker = transactionalAttribute, transactionalAttribute | controlAttribute
	return &kmsg.FetchResponseTopicPartition{
		AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{
			{ProducerID: 1, FirstOffset: 3}, {ProducerID: 2, FirstOffset: 1},
		},
		RecordBatches: slices.Concat(
			batchOfProducer(0, 1, data), batchOfProducer(1, 2, data), batchOfProducer(2, 1, marker),
			batchOfProducer(3, 1, data), batchAt(4), batchOfProducer(5, 1, marker),
			batchOfProducer(6, 1, data), batchOfProducer(7, 2, data), batchOfProducer(8, 2, marker),
			batchOfProducer(9, 1, marker), batchAt(10)[:40]),
	}
}

func TestFetchLeavesOutAbortedBatchesAndMarkers(t *testing.T) {
	got, err := indexFetch(interleavedTransactions(), 0, lastStableOffset)

	var offsets []int64
	for _, b := range got.batches {
		offsets = append(offsets, b.first)
	}
	if want := []int64{0, 4, 6}; err != nil || !slices.Equal(offsets, want) || got.next != 10 {
		t.Errorf("got the batches %v up to offset %d, and %v; want %v up to offset 10", offsets, got.next, err, want)
	}
}

func TestFetchEndsBeforeADamagedBatch(t *testing.T) {
	damaged := batchAt(1)
	damaged[attributesPos+1] |= controlAttribute // would hide its record

	got, err := indexFetch(&kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batchAt(0), damaged)}, 0,
		lastStableOffset)
	if err != nil || got.next != 1 {
		t.Errorf("a fetch before the damage ends at offset %d with %v, want offset 1 and no error", got.next, err)
	}

	_, err = indexFetch(&kmsg.FetchResponseTopicPartition{RecordBatches: damaged}, 1, lastStableOffset)
	if store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("a fetch at the damage got %v, want records-damaged", err)
	}
}

func FuzzIndexFetch(f *testing.F) {
	f.Add(interleavedTransactions().RecordBatches)
	f.Add(make([]byte, 40))

	f.Fuzz(func(t *testing.T, batches []byte) {
		response := interleavedTransactions()
		response.RecordBatches = batches
		got, err := indexFetch(response, 0, lastStableOffset)
		if err != nil {
			return
		}

		indexed := 0
		for _, b := range got.batches {
			indexed += len(b.encoded)
		}
		if indexed > len(batches) || got.next < 0 {
			t.Fatalf("%d of %d bytes are indexed, up to offset %d; want no more than all, and no negative offset",
				indexed, len(batches), got.next)
		}
		_, _ = got.decodeAll() // must not panic
	})
}

func TestMissingTimestampBecomesTheStartOf1970(t *testing.T) {
	b := fetchedBatch{maxTimestamp: -1, producer: noProducer}

	if got := b.headerAt(0).AppendedAt.UnixMilli(); got != 0 {
		t.Errorf("the batch arrived at %d ms, want 0", got)
	}
}
