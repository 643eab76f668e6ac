package endtoend

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
)

// The load of BenchmarkRelayBacklog.
const (
	relaySenders    = 64
	relayRecords    = 3000 * relaySenders // of one round
	relayRecordSize = 1024
	relayPartitions = 4
)

// BenchmarkRelayBacklog fills a server with single appends that each have an idempotency key, and then relays that
// backlog through a gateway. A relay that is slower than its server would fall behind forever. The benchmark needs a
// broker's address in ONCELOG_TEST_KAFKA.
func BenchmarkRelayBacklog(b *testing.B) {
	brokers := os.Getenv("ONCELOG_TEST_KAFKA")
	if brokers == "" {
		b.Skip("set ONCELOG_TEST_KAFKA to the address that .ci/kafka start DIR 1 prints")
	}
	source, gateway := newServerProcess(b), newServerProcess(b, "--kafka", brokers)

	var accepting, relaying time.Duration
	for b.Loop() {
		topic := "relay-" + rand.Text()
		source.createTopic(topic, relayPartitions, openapi.TopicConfig{})
		gateway.createTopic(topic, relayPartitions, openapi.TopicConfig{})

		began := time.Now()
		var senders errgroup.Group
		for sender := range relaySenders {
			senders.Go(func() error { return sendSinglyWithKeys(source.listen, topic, sender) })
		}
		if err := senders.Wait(); err != nil {
			b.Fatal(err)
		}
		accepting += time.Since(began)

		began = time.Now()
		r := startRelay(b, nil, "relay", source.url, gateway.url, topic, "--name", topic)
		for countStoredByName(gateway, topic) < relayRecords {
			if !r.running() {
				b.Fatal("the relay has stopped")
			}
			time.Sleep(50 * time.Millisecond)
		}
		relaying += time.Since(began)

		r.kill()
		source.oncelog("topic", "delete", topic)
		gateway.oncelog("topic", "delete", topic)
	}

	b.ReportMetric(relayRecords*float64(b.N)/accepting.Seconds(), "accepted/s")
	b.ReportMetric(relayRecords*float64(b.N)/relaying.Seconds(), "relayed/s")
	b.ReportMetric(accepting.Seconds()/relaying.Seconds(), "times-as-fast")
}

// sendSinglyWithKeys sends one sender's share of a round. It writes to the connection itself, because it shares the
// processors with the server, and a slow client would flatter the relay.
func sendSinglyWithKeys(address, topic string, sender int) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()

	responses := bufio.NewReader(conn)
	body := `"` + strings.Repeat(rand.Text(), relayRecordSize)[:relayRecordSize-2] + `"`
	for i := range relayRecords / relaySenders {
		_, err := fmt.Fprintf(conn, "POST /topics/%s/records HTTP/1.1\r\nHost: %s\r\nIdempotency-Key: %d-%d\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", topic, address, sender, i, len(body), body)
		if err != nil {
			return err
		}

		response, err := http.ReadResponse(responses, nil)
		if err != nil {
			return err
		}
		if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode >= 300 {
			return fmt.Errorf("an append gets %s: %s, %w", response.Status, text, err)
		}
	}
	return nil
}

// countStoredByName returns how many records a named producer has stored, or 0 if that cannot be read yet.
func countStoredByName(g *serverProcess, name string) (count int64) {
	bookmarks, _ := g.client.Bookmarks(context.Background(), name)
	for _, item := range bookmarks.Items {
		count += item.NextSeq
	}
	return count
}
