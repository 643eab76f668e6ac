package producer_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// BenchmarkResume measures what checksums and bookmarks cost, in the client and in the server. One operation sends the
// same keyed records through a plain, a named and a resuming producer, which take turns at going first. The metric
// resume/named is the ratio of two rates, and should be at least 0.9.
func BenchmarkResume(b *testing.B) {
	const records = 100_000
	for _, partitions := range []int{1, 8} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			url := served.Topics(b, partitions, "t")
			kinds, took := []string{"plain", "named", "resume"}, map[string]time.Duration{}
			for round := 0; b.Loop(); round++ {
				options := map[string][]producer.Option{
					"named":  {producer.WithName(fmt.Sprint("named", round))},
					"resume": {producer.WithName(fmt.Sprint("resume", round)), producer.WithResume()},
				}
				for i := range kinds {
					kind := kinds[(round+i)%len(kinds)]
					took[kind] += timeImport(b, url, records, options[kind])
				}
			}

			for _, kind := range kinds {
				b.ReportMetric(float64(b.N*records)/took[kind].Seconds(), kind+"-records/s")
			}
			b.ReportMetric(took["named"].Seconds()/took["resume"].Seconds(), "resume/named")
		})
	}
}

// timeImport returns how long a new producer takes to store some keyed records.
func timeImport(b *testing.B, url string, records int, options []producer.Option) time.Duration {
	b.Helper()
	ctx, began := b.Context(), time.Now()
	p, err := producer.New(url, options...)
	if err != nil {
		b.Fatal(err)
	}

	done := func(_ producer.Ack, err error) {
		if err != nil {
			b.Error(err)
		}
	}
	r := producer.Record{Topic: "t", Key: []byte("k0"), Value: make([]byte, benchRecordBytes)}
	for i := range records {
		r.Key[1] = byte(i % 128)
		p.SendFunc(ctx, r, done)
	}
	closeProducer(b, p)
	return time.Since(began)
}
