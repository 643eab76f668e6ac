package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Run these benchmarks with -benchtime 1x.

// newRecordKeyBench starts a server on which subjects need the record key device:{sub} in the topic inbox, and in no other.
func newRecordKeyBench(b *testing.B, flags ...string) *jwtBench {
	b.Helper()
	j := newJWTBench(b, flags...)
	j.runOnDataDir("token", "create", "--issuer", "shop", "--keys", j.keyFile(b), "--audience", "oncelog", "--scope", "produce",
		"--topic-prefix", "inbox", "--record-key", "device:{sub}")
	j.createTopic("inbox", 1, openapi.TopicConfig{})
	return j
}

// deviceName returns a subject that is as long as a UUID.
func deviceName(n int) string { return fmt.Sprintf("%036d", n) }

// deviceReading is a JSON value of 100 bytes.
var deviceReading = `{"celsius":21.5,"note":"` + strings.Repeat("x", 74) + `"}`

// BenchmarkRecordKey compares the server's processor time for the same appends to a topic with a prescribed record key,
// and to one without. The batches are binary, because the check weighs most where decoding is cheapest.
func BenchmarkRecordKey(b *testing.B) {
	for _, c := range []struct {
		caller            string
		records, requests int
	}{{"subject", 1, 5000}, {"subject", 100, 2000}, {"subject", 1000, 400}, {"static", 100, 2000}} {
		b.Run(fmt.Sprintf("%s/records=%d", c.caller, c.records), func(b *testing.B) {
			j := newRecordKeyBench(b)
			client := j.client
			if c.caller == "subject" {
				client = j.clientWithToken(j.signer.token(deviceName(0)))
			}

			body := batchWithRecordKeys(deviceReading, slices.Repeat([]string{"device:" + deviceName(0)}, c.records)...)
			cost := func(topic string) float64 {
				return j.processorSeconds(func() {
					j.repeat(c.requests, func(int) error {
						_, err := client.AppendBatch(b.Context(), topic, 0, producer.BatchOptions{}, body)
						return err
					})
				})
			}
			cost("inbox")

			// The symmetric order cancels a drift, such as that of a growing store.
			compare := func() float64 {
				first, unchecked := cost("inbox"), cost("t")+cost("t")
				return (first + cost("inbox")) / unchecked
			}
			for b.Loop() {
				b.ReportMetric(medianRatio(9, compare), "cpu-ratio")
			}
		})
	}
}

// BenchmarkDevicesInOneTopic reports the server's peak resident memory when 100,000 devices each append one record to a
// shared topic, and when each appends it to a topic of its own. A device uses either a producer id or an idempotency key.
func BenchmarkDevicesInOneTopic(b *testing.B) {
	for _, mode := range []string{"producer-id", "idempotency-key"} {
		b.Run(mode, func(b *testing.B) {
			for b.Loop() {
				shared := peakMiBWithDevices(b, mode == "producer-id", func(string) string { return "inbox" })
				separate := peakMiBWithDevices(b, mode == "producer-id", func(device string) string { return "own." + device + ".all" })
				b.ReportMetric(shared, "MiB-one-topic")
				b.ReportMetric(separate, "MiB-topic-each")
			}
		})
	}
}

func peakMiBWithDevices(b *testing.B, withProducerID bool, topicOf func(device string) string) float64 {
	b.Helper()
	const devices = 100_000
	j := newRecordKeyBench(b, "--stream-prefix", "own.=7d", "--max-auto-partitions", "200000")
	defer j.stop()

	j.repeat(devices, func(n int) error {
		ctx, device := b.Context(), deviceName(n)
		client, err := producer.NewClient(j.url, producer.WithToken(j.signer.token(device)), producer.WithHTTPClient(j.http))
		if err != nil {
			return err
		}

		body := batchWithRecordKeys(deviceReading, "device:"+device)
		if !withProducerID {
			_, err = client.AppendBatch(ctx, topicOf(device), 0, producer.BatchOptions{IdempotencyKey: device}, body)
			return err
		}

		id, err := client.AllocateProducer(ctx)
		if err != nil {
			return err
		}
		_, err = client.AppendBatch(ctx, topicOf(device), 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: id.PID}}, body)
		return err
	})

	_, peak := j.memory()
	return float64(peak) / (1 << 20)
}
