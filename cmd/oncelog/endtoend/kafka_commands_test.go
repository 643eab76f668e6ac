package endtoend

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// TestKafkaConsumeUntil: consume stops at the right record, although transaction markers take offsets around it.
func TestKafkaConsumeUntil(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, topic := k.startGateway(), "until-"+rand.Text()
	k.createTopics(g, 1, topic)
	p, err := producer.New(g.url)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close(t.Context())

	var after []string
	for _, value := range []string{"old", "new"} {
		send := func(tx *producer.Tx) error { return tx.Send(producer.Record{Topic: topic, Value: []byte(value)}) }
		if err := p.Transact(t.Context(), send); err != nil {
			t.Fatal(err)
		}
		after = append(after, timeBetweenArrivals())
	}

	eventually(t, func() error { // a transaction's records can be read only after its markers
		if all := g.oncelog("consume", topic, "--until", after[1]); all != "old\nnew\n" {
			return fmt.Errorf("consume until the end printed %q, want both records", all)
		}
		return nil
	})

	if first := g.oncelog("consume", topic, "--until", after[0]); first != "old\n" {
		t.Errorf("consume until the time between the records printed %q, want only the old one", first)
	}
}

func TestKafkaListsSourcesAndPushes(t *testing.T) {
	k := testCluster(t)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600); err != nil {
		t.Fatal(err)
	}

	g := newServerProcess(t, "--kafka", k.addresses, "--secret-key-file", secret, "--push-allow", "127.0.0.0/8")
	topic := "lists-" + rand.Text()
	k.createTopics(g, 1, topic)

	g.oncelog("source", "set", topic, "--preset", "github", "--secret-file", secret)
	g.oncelog("push", "set", topic, "shop", g.url)

	for _, command := range []string{"source", "push"} {
		if listed := g.oncelog(command, "list"); !strings.Contains(listed, topic) {
			t.Errorf("%s list printed\n%s\nwant the topic %s", command, listed, topic)
		}
	}
}

// A script that resets a topic through a load balancer sends its two commands to different gateways.
func TestKafkaCreatesATopicThatAnotherGatewayHasJustDeleted(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	a, b := k.startGateway(), k.startGateway()
	topic := "reset-" + rand.Text()
	k.createTopics(a, 1, topic)

	_, err := a.client.Topic(t.Context(), topic) // caches its metadata
	must(t, err)
	must(t, b.client.DeleteTopic(t.Context(), topic))

	_, created, err := a.client.PutTopic(t.Context(), topic, openapi.PutTopicRequest{})
	must(t, err)
	if !created {
		t.Error("PUT has returned the deleted topic instead of creating one")
	}
}
