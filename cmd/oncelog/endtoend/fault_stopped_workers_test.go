package endtoend

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// awaitStoppedWorkers waits until the server has one open workers-stopped finding.
func (g *serverProcess) awaitStoppedWorkers() {
	g.tb.Helper()
	eventually(g.tb, func() error {
		resp, err := http.Get(g.url + "/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && !strings.Contains(string(text), `oncelog_findings_open{code="workers-stopped"} 1`+"\n") {
			err = errors.New("there is no finding workers-stopped")
		}
		return err
	})
}

// workAndStop runs a worker for a moment, and leaves records for it.
func (g *serverProcess) workAndStop(topic string) {
	g.tb.Helper()
	stop := g.startWorker(topic, topic)
	eventually(g.tb, func() error {
		_, err := g.client.Consumer(g.tb.Context(), topic, topic)
		return err
	})
	stop()
	g.appendEvents(topic, 300)
}

func TestStoppedWorkersAreMissedAfterAKill(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--stuck-after", "1s")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.workAndStop("orders")
	g.awaitStoppedWorkers()

	g.kill()
	g.start()
	g.awaitStoppedWorkers()
}

func TestKafkaStoppedWorkersAreMissedAtEveryGateway(t *testing.T) {
	k, topic := testCluster(t), "stopped-"+rand.Text()
	other := newServerProcess(t, "--kafka", k.addresses, "--stuck-after", "1s")
	g := newServerProcess(t, "--kafka", k.addresses, "--stuck-after", "1s")
	k.createTopics(other, 1, topic)

	g.workAndStop(topic)
	g.awaitStoppedWorkers()
	g.kill()
	other.awaitStoppedWorkers()
}
