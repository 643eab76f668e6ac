package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// These constants are the byte positions of fields in a Kafka record batch.
const (
	lengthPos     = 8
	crcPos        = 17
	attributesPos = 21
	recordsPos    = 61
)

const transactionalAttribute = 1 << 4 // the bit in a batch's attributes that marks it as transactional

// minCompressedBytes is the size from which a batch is compressed. A smaller one would save less than it costs the
// broker to decompress it.
const minCompressedBytes = 4 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodedRecords are the records of a batch in Kafka's format. They lack the batch's header, which a transaction can
// add only when it has begun.
type encodedRecords struct {
	bytes []byte
	count int32
	codec kgo.CompressionCodecType
}

func encodeRecords(b *batch.Batch) (encodedRecords, error) {
	var r batch.Reader
	if err := r.ResetVerified(b.Bytes); err != nil {
		return encodedRecords{}, err
	}

	out := make([]byte, 0, len(b.Bytes)+len(b.Bytes)/8+16*int(b.Count))
	var rec batch.Record
	var kafkaRecord kmsg.Record
	var encoded []byte
	for i := range b.Count {
		if _, err := r.Next(&rec); err != nil {
			return encodedRecords{}, err
		}
		toKafkaRecord(&kafkaRecord, &rec)
		kafkaRecord.OffsetDelta = i

		// The encoded record starts with a one-byte length of 0, because Length is not set. Replace that byte
		// with the real length.
		encoded = kafkaRecord.AppendTo(encoded[:0])
		out = binary.AppendVarint(out, int64(len(encoded)-1))
		out = append(out, encoded[1:]...)
	}
	return encodedRecords{bytes: out, count: b.Count}, nil
}

// batchSize returns the size of the batch with its header, which is what max.message.bytes limits.
func (r encodedRecords) batchSize() int64 { return recordsPos + int64(len(r.bytes)) }

// compress returns the records compressed with Snappy, or unchanged if that would save less than a tenth. The result is
// never larger, so the brokers accept every batch that they would accept without compression.
func (s *Store) compress(r encodedRecords) encodedRecords {
	if s.disableCompression || len(r.bytes) < minCompressedBytes {
		return r
	}

	compressed := s2.EncodeSnappy(nil, r.bytes)
	if len(compressed) > len(r.bytes)-len(r.bytes)/10 {
		return r
	}
	return encodedRecords{bytes: compressed, count: r.count, codec: kgo.CodecSnappy}
}

// withHeader returns a complete batch in new memory. Every record gets the arrival time as its Kafka timestamp, not
// the client's time, because retention, producer expiry and seeking by time depend on it, and brokers reject
// timestamps in the future.
func (r encodedRecords) withHeader(producer store.ProducerSeq, attributes int16, arrival time.Time) []byte {
	b := kmsg.RecordBatch{
		Length:               int32(r.batchSize() - lengthPos - 4),
		PartitionLeaderEpoch: -1,
		Magic:                2,
		Attributes:           attributes | int16(r.codec),
		LastOffsetDelta:      r.count - 1,
		NumRecords:           r.count,
		FirstTimestamp:       arrival.UnixMilli(),
		MaxTimestamp:         arrival.UnixMilli(),
		ProducerID:           producer.ID,
		ProducerEpoch:        int16(producer.Epoch),
		FirstSequence:        int32(producer.BaseSeq),
		Records:              r.bytes,
	}

	out := b.AppendTo(make([]byte, 0, r.batchSize()))
	binary.BigEndian.PutUint32(out[crcPos:], crc32.Checksum(out[attributesPos:], castagnoli))
	return out
}
