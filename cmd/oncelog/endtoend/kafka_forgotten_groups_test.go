package endtoend

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/openapi"
)

// forgetGroup deletes a group as Kafka's own tool does.
func (k *cluster) forgetGroup(group string) {
	k.t.Helper()
	admin := kadm.NewClient(k.client)
	waitUntil(k.t, time.Minute, "the group is deleted", func() bool {
		_, _ = admin.DeleteGroup(k.t.Context(), group) // its last transaction may still be pending
		offsets, err := admin.FetchOffsets(k.t.Context(), group)
		return err == nil && len(offsets) == 0
	})
}

func (k *cluster) forgetName(g *serverProcess, name string) {
	k.t.Helper()
	named, err := g.client.Producer(k.t.Context(), name)
	must(k.t, err)
	k.forgetGroup(fmt.Sprintf("oncelog-name-%x", named.PID>>16))
}

// runRefused runs a command that must fail with the advice.
func runRefused(g *serverProcess, input, advice string, args ...string) {
	g.tb.Helper()
	c := g.startCommand(args...)
	fmt.Fprint(c.in, input)
	c.awaitStderr(advice)
	c.wait(exitFailure)
}

func TestKafkaForgottenConsumerAndImportGoOnOnlyAfterTheirAdvice(t *testing.T) {
	t.Parallel()
	k, name := testCluster(t), fmt.Sprintf("forgotten-%x", rand.Uint64())
	g := k.startGateway()
	k.createTopics(g, 1, name)
	importLines := func(lines string) {
		c := g.startCommand("produce", name, "--name", name)
		fmt.Fprint(c.in, lines)
		c.wait(exitOK)
	}

	importLines("one\n")
	g.oncelog("consumers", "seek", name, name, "--to", "latest")
	k.forgetName(g, name)
	k.forgetGroup(name)

	runRefused(g, "", "oncelog consumers delete "+name+" "+name, "consume", name, "--consumer", name)
	g.oncelog("consumers", "delete", name, name)
	g.oncelog("consumers", "seek", name, name, "--to", "latest")

	runRefused(g, "one\ntwo\n", "oncelog producers delete "+name, "produce", name, "--name", name)
	g.oncelog("producers", "delete", name)
	importLines("two\n")

	worker := g.startCommand("consume", name, "--consumer", name)
	worker.wantLine("two")
	worker.interrupt(exitOK)
}

func TestKafkaRelayWithAForgottenNameGoesOnFromItsConsumer(t *testing.T) {
	t.Parallel()
	k, name := testCluster(t), fmt.Sprintf("forgotten-%x", rand.Uint64())
	source, g := newServerProcess(t), k.startGateway()
	source.createTopic(name, 1, openapi.TopicConfig{})
	k.createTopics(g, 1, name)

	command := []string{"relay", source.url, g.url, name, "--name", name}
	relay := func(value string, flags ...string) {
		source.appendTexts(name, value)
		c := source.startCommand(append(command, flags...)...)
		waitUntil(t, time.Minute, "the relay has committed "+value, func() bool {
			consumer, err := source.client.Consumer(t.Context(), name, "relay-"+name)
			return err == nil && consumer.Lag == 0
		})
		c.interrupt(exitOK)
	}

	relay("one")
	k.forgetName(g, name)
	runRefused(source, "", "--from-consumer", command...)

	relay("two", "--from-consumer")
	if got := g.oncelog("consume", name); got != "one\ntwo\n" {
		t.Errorf("the target has %q, want each record once", got)
	}
}
