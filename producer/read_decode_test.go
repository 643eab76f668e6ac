package producer

import (
	"errors"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/batch"
)

func encodeRepeated(r *batch.Record, n int) []byte {
	var b batch.Builder
	for range n {
		b.Add(r)
	}
	return b.Encode().Bytes
}

func TestAllocationsForEachRecordOfABatch(t *testing.T) {
	const records = 1000
	value := []byte(`{"order":17}`)
	webhook := batch.Record{
		Value: value, ValueForm: batch.FormRaw, ContentType: "text/plain; charset=utf-8",
		Headers: []Header{{Name: "event", Value: "paid"}},
	}

	for name, c := range map[string]struct {
		record     batch.Record
		read, scan int
	}{
		"JSON":    {batch.Record{Value: value, ValueForm: batch.FormJSON}, 2, 0},
		"text":    {batch.Record{Value: value, ValueForm: batch.FormText}, 3, 0},
		"bytes":   {batch.Record{Value: value}, 3, 0},
		"webhook": {webhook, 6, 1},
	} {
		batches := []StoredBatch{{Bytes: encodeRepeated(&c.record, records)}}
		for scan, want := range map[bool]int{false: c.read, true: c.scan} {
			allocations := testing.AllocsPerRun(3, func() {
				d := batchDecoder{scan: scan}
				d.yieldRecords(t.Context(), batches, 0, func(Stored, error) bool { return true })
			})
			if got := int(allocations) / records; got > want {
				t.Errorf("%s, scan %t: got %d allocations for each record, want at most %d", name, scan, got, want)
			}
		}
	}
}

// FuzzBatchDecoder checks that any bytes give either all their records in order, or some records and one error.
func FuzzBatchDecoder(f *testing.F) {
	for form := range batch.FormRaw + 2 { // The last form does not exist.
		record := batch.Record{Key: []byte("k"), Value: []byte("\ufeff1"), ValueForm: form, ContentType: "application/json"}
		f.Add(encodeRepeated(&record, 2), false)
	}

	f.Fuzz(func(t *testing.T, data []byte, scan bool) {
		var records int64
		var failure error
		d := batchDecoder{scan: scan}
		batches := []StoredBatch{{Bytes: data, AppendedAt: time.UnixMilli(1)}}
		complete := d.yieldRecords(t.Context(), batches, 0, func(r Stored, err error) bool {
			if failure != nil || err == nil && r.Offset != records {
				t.Fatalf("got offset %d after %d records and the error %v, want consecutive offsets until an error",
					r.Offset, records, failure)
			}
			records, failure = records+1, err
			return true
		})
		if complete == errors.Is(failure, CodeForeignAnswer) || complete && records != int64(batch.Count(data)) {
			t.Errorf("got %d records and the error %v; complete: %t; want either all records or an error",
				records, failure, complete)
		}
	})
}

// BenchmarkScanDecoder measures the client's work for each record of Scan, without the network.
func BenchmarkScanDecoder(b *testing.B) {
	const records = 10_000
	record := batch.Record{Value: make([]byte, 100), Timestamp: batch.NoTimestamp}
	batches := []StoredBatch{{Bytes: encodeRepeated(&record, records)}}
	d := batchDecoder{scan: true}
	for b.Loop() {
		d.yieldRecords(b.Context(), batches, 0, func(Stored, error) bool { return true })
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*records), "ns/record")
}
