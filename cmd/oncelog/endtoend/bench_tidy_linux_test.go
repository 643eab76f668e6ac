package endtoend

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

var (
	tidyScale    = flag.Float64("tidy.scale", 1, "factor for the number of appends in BenchmarkTidySizes")
	tidyWebhooks = flag.String("tidy.webhooks", "",
		"api.github.com/index.json of npm's @octokit/webhooks-examples; default: made-up events")
)

func scaled(n int) int { return max(int(float64(n)**tidyScale), 1) }

const tidyWriters = 64

// smallEvent returns 100 bytes of JSON.
func smallEvent(rnd *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"user":"u%06d","event":"%s","page":"/products/%04d","at":17670%08d,"session":"%08x"}`,
		rnd.IntN(1e6), []string{"click", "close", "order"}[rnd.IntN(3)], rnd.IntN(1e4), rnd.IntN(1e8), rnd.Uint32())
}

// webhookEvents returns a source of GitHub's examples with other ids, names and texts each time.
func webhookEvents(b *testing.B) func(rnd *rand.Rand) []byte {
	b.Helper()
	if *tidyWebhooks == "" {
		return func(rnd *rand.Rand) (event []byte) {
			for i := range 60 {
				event = fmt.Appendf(event,
					`"link%d":"https://api.example.com/repos/example/hello-world/%s/{number}/comments/{id}?per_page=100&state=open&sort=created&direction=desc",`, i, smallEvent(rnd)[9:16])
			}
			return event
		}
	}

	var kinds []struct{ Examples []json.RawMessage }
	text, err := os.ReadFile(*tidyWebhooks)
	if err != nil {
		b.Fatal(err)
	}
	if err := json.Unmarshal(text, &kinds); err != nil {
		b.Fatal(err)
	}

	varied := regexp.MustCompile(`\d{5,}|[0-9a-f]{40}|Codertocat|Octocoders|Hello-World|"(?:body|title|message|description)":"[^"\\]+`)
	var examples [][]byte
	var places [][][]int
	for _, kind := range kinds {
		for _, example := range kind.Examples {
			var compact bytes.Buffer
			_ = json.Compact(&compact, example)
			examples, places = append(examples, compact.Bytes()), append(places, varied.FindAllIndex(compact.Bytes(), -1))
		}
	}

	return func(rnd *rand.Rand) []byte {
		n := rnd.IntN(len(examples))
		event, replaced := bytes.Clone(examples[n]), map[string][]byte{} // what is equal within an event stays equal
		for _, at := range places[n] {
			word := event[at[0]:at[1]]
			word = word[bytes.LastIndexByte(word, '"')+1:]
			if replaced[string(word)] == nil {
				replaced[string(word)] = scramble(rnd, word)
			}
			copy(word, replaced[string(word)])
		}
		return event
	}
}

// scramble returns a text with other digits and letters in the same places.
func scramble(rnd *rand.Rand, text []byte) []byte {
	return bytes.Map(func(r rune) rune {
		switch {
		case '0' <= r && r <= '9':
			return '1' + rnd.Int32N(9)
		case 'a' <= r && r <= 'z':
			return 'a' + rnd.Int32N(26)
		}
		return r
	}, text)
}

func randomEvent(size int) func(rnd *rand.Rand) []byte {
	return func(rnd *rand.Rand) []byte {
		event := make([]byte, size)
		for i := range event {
			event[i] = byte(rnd.Uint32())
		}
		return event
	}
}

// encodeEventBatches encodes n batches, and returns the average size of their values together.
func encodeEventBatches(n, records int, event func(*rand.Rand) []byte) (batches [][]byte, payload int) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range n {
		var builder batch.Builder
		for range records {
			builder.Add(&batch.Record{Value: event(rnd), Timestamp: batch.NoTimestamp})
		}
		batches, payload = append(batches, builder.Encode().Bytes), payload+builder.PayloadBytes()
	}
	return batches, payload / n
}

// startLoadedServer starts a server, and appends the batches to its topic t from many goroutines. If keyed is set, each
// append has an idempotency key.
func startLoadedServer(b *testing.B, batches [][]byte, keyed bool) *serverProcess {
	b.Helper()
	g := newServerProcess(b)
	g.createTopic("t", 1, openapi.TopicConfig{})

	writers, ctx := errgroup.WithContext(b.Context())
	writers.SetLimit(tidyWriters)
	for n, encoded := range batches {
		writers.Go(func() (err error) {
			if keyed {
				_, err = g.client.AppendBatch(ctx, "t", 0, producer.BatchOptions{IdempotencyKey: strconv.Itoa(n)}, encoded)
			} else {
				_, err = g.client.AppendBatch(ctx, "t", 0, producer.BatchOptions{}, encoded)
			}
			return err
		})
	}

	if err := writers.Wait(); err != nil {
		b.Fatal(err)
	}
	return g
}

// packAll runs rounds of tidying until one takes less than ten seconds, and returns how long they took together.
func (g *serverProcess) packAll() (took time.Duration) {
	for last := time.Hour; last >= 10*time.Second; took += last {
		last = g.timeTidyRound()
	}
	return took
}

func (g *serverProcess) timeTidyRound() time.Duration {
	start := time.Now()
	if err := g.client.Tidy(context.Background()); err != nil {
		g.tb.Error(err)
	}
	return time.Since(start)
}

// BenchmarkTidySizes reports the allocated bytes of oncelog.db for each byte of payload. Run it with -benchtime 1x.
func BenchmarkTidySizes(b *testing.B) {
	for _, c := range []struct {
		name             string
		appends, records int
		event            func(*rand.Rand) []byte
	}{
		{"webhooks", 10_000, 1, webhookEvents(b)},
		{"small", 300_000, 1, smallEvent},
		{"batches", 10_000, 100, smallEvent},
		{"random", 10_000, 1, randomEvent(9700)},
		{"random-batches", 10_000, 100, randomEvent(100)},
	} {
		b.Run(c.name, func(b *testing.B) {
			batches, payload := encodeEventBatches(scaled(c.appends), c.records, c.event)
			g := startLoadedServer(b, batches, c.records == 1)
			b.ReportMetric(g.packAll().Seconds(), "s/tidying")
			allocated := int64(g.metricValue(b, "oncelog_store_allocated_bytes"))
			b.ReportMetric(float64(allocated)/float64(payload*len(batches)), "bytes/byte")
			b.ReportMetric(float64(allocated)/(1<<20), "MiB")
		})
	}
}
