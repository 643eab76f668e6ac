package endtoend

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A watchedGrowth is a topic that grows from two partitions to four. The test follows its steps in the settings topic.
type watchedGrowth struct {
	*cluster
	topic    openapi.Topic
	settings *kgo.Client
}

// awaitRecord reads the settings topic up to a record of the growth whose value matches.
func (w *watchedGrowth) awaitRecord(what string, matches func(value []byte) bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute)
	defer cancel()

	for ctx.Err() == nil {
		for _, r := range w.settings.PollRecords(ctx, 1).Records() {
			if string(r.Key) == "growths/"+w.topic.ID+"/2" && matches(r.Value) {
				return
			}
		}
	}
	w.t.Fatalf("the growth was never %s", what)
}

func (w *watchedGrowth) awaitAnnounced() {
	w.awaitRecord("announced", func([]byte) bool { return true })
}

func (w *watchedGrowth) awaitAdded() {
	waitUntil(w.t, time.Minute, "the partitions exist", func() bool { return len(w.partitions(w.topic.Name)) == 4 })
}

func (w *watchedGrowth) awaitFinished() {
	w.awaitRecord("finished", func(value []byte) bool { return bytes.Contains(value, []byte("ends")) })
}

// awaitEnded also accepts a finished growth, because a loaded machine can delay the kill.
func (w *watchedGrowth) awaitEnded() {
	w.awaitRecord("withdrawn", func(value []byte) bool { return value == nil || bytes.Contains(value, []byte("ends")) })
}

// Each case runs the growth up to a step, and then says what happens after the gateway is killed.
func TestKafkaKeysStayInOrderWhenAGatewayIsKilledDuringAGrowth(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		step  func(*watchedGrowth)
		after func(*watchedGrowth, *serverProcess)
	}{
		"announced, and withdrawn": {(*watchedGrowth).awaitAnnounced, func(w *watchedGrowth, g *serverProcess) {
			w.awaitEnded()
			g.oncelog("topic", "update", w.topic.Name, "--partitions", "4")
		}},
		"announced, and repeated at once": {(*watchedGrowth).awaitAnnounced, func(w *watchedGrowth, g *serverProcess) {
			g.oncelog("topic", "update", w.topic.Name, "--partitions", "4")
		}},
		"announced, and its request arrives late": {(*watchedGrowth).awaitAnnounced, func(w *watchedGrowth, _ *serverProcess) {
			_, err := kadm.NewClient(w.client).UpdatePartitions(w.t.Context(), 4, w.topic.Name)
			must(w.t, err)
		}},
		"added":    {(*watchedGrowth).awaitAdded, func(*watchedGrowth, *serverProcess) {}},
		"finished": {(*watchedGrowth).awaitFinished, func(*watchedGrowth, *serverProcess) {}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := testCluster(t)
			victim, survivor := k.startGateway(), k.startGateway()
			w := k.watchGrowth(survivor)

			go func() {
				_, _ = victim.client.UpdateTopic(t.Context(), w.topic.Name, openapi.PutTopicRequest{Partitions: new(4)}, nil)
			}()
			c.step(w)
			victim.kill()
			c.after(w, survivor)

			w.wantOldRecordFirst(survivor)
		})
	}
}

// watchGrowth creates the topic with a record in each partition. Their transaction leaves a marker behind each, which a
// consumer must pass too.
func (k *cluster) watchGrowth(g *serverProcess) *watchedGrowth {
	k.t.Helper()
	name := "growth-" + rand.Text()
	k.createTopics(g, 2, name)
	topic, err := g.client.Topic(k.t.Context(), name)
	must(k.t, err)

	p, err := producer.New(g.url)
	must(k.t, err)
	defer p.Close(k.t.Context())
	must(k.t, p.Transact(k.t.Context(), func(tx *producer.Tx) error {
		_ = tx.Send(producer.Record{Topic: name, Partition: new(1), Value: []byte("other")})
		return tx.Send(producer.Record{Topic: name, Partition: new(0), Value: []byte("old")})
	}))

	settings, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(k.addresses, ",")...), kgo.ConsumeTopics("__oncelog-settings"))
	must(k.t, err)
	k.t.Cleanup(settings.Close)
	return &watchedGrowth{k, topic, settings}
}

// wantOldRecordFirst appends a record to an added partition, and expects that a consumer gets it, but only after that of
// its parent.
func (w *watchedGrowth) wantOldRecordFirst(g *serverProcess) {
	t, name := w.t, w.topic.Name
	t.Helper()
	eventually(t, func() error {
		topic, err := g.client.Topic(t.Context(), name)
		return errorUnless(topic.Partitions == 4, "got %d partitions and %v, want 4", topic.Partitions, err)
	})
	g.appendRecords(name, 2, textRecord("new"))

	claims, err := g.client.Claim(t.Context(), name, name+"-idle", openapi.ClaimRequest{Member: "m", MaxPartitions: new(4)})
	must(t, err)
	if len(claims) != 2 {
		t.Errorf("a consumer that has handled nothing got the leases %+v, want those of the two earlier partitions", claims)
	}

	consume := g.startCommand("consume", name, "--consumer", name)
	late := time.AfterFunc(3*time.Minute, func() { consume.stdoutPipe.Close() })
	defer late.Stop()
	var lines []string
	for range 3 {
		line, err := consume.out.ReadString('\n')
		if err != nil {
			t.Fatalf("the consumer got only %q: %v", lines, err)
		}
		lines = append(lines, strings.TrimSpace(line))
	}
	if old := slices.Index(lines, "old"); old < 0 || old > slices.Index(lines, "new") {
		t.Errorf("the consumer got %q, want old before new", lines)
	}
}

func TestKafkaTopicUpdateSaysWhetherTheOrderIsKept(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, topic := k.startGateway(), "growth-"+rand.Text()
	k.createTopics(g, 1, topic)
	g.appendTexts(topic, "old")
	_, err := g.client.Claim(t.Context(), topic, topic, openapi.ClaimRequest{Member: "m"})
	must(t, err)

	g.wantOutputMatches(0, "topic update "+topic+" --partitions 2", `is behind; to keep each key in order`)
	g.wantOutputMatches(0, "topic update "+topic+" --partitions 3", `warning: 3 is not a multiple of 2.* a consumer that is behind`)
}
