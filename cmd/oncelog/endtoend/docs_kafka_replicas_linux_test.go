package endtoend

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
)

// kafkaScripts defines the scripts of Kafka's distribution that the recipe calls. $kafka is the path of .ci/kafka.
const kafkaScripts = `
kafka-topics.sh() { bash "$kafka" tool org.apache.kafka.tools.TopicCommand "$@"; }
kafka-reassign-partitions.sh() { bash "$kafka" tool org.apache.kafka.tools.reassign.ReassignPartitionsCommand "$@"; }
kafka-configs.sh() { bash "$kafka" tool kafka.admin.ConfigCommand "$@"; }
`

// An advisory says how to find and repair a topic that an older gateway has created with two replicas.
//
// The test is not parallel. The recipe describes all topics of the cluster, and Kafka's tool fails if another test
// deletes one of them meanwhile.
func TestKafkaRecipeRepairsATopicWithTwoReplicas(t *testing.T) {
	k := testCluster(t)
	g, admin := k.startGateway(), kadm.NewClient(k.client)
	const partitions = 3

	// Kafka's tools take a topic's name for a pattern, in which this one also matches the healthy topic's.
	suffix := rand.Text()
	affected, healthy := "replicas."+suffix, "replicas-"+suffix
	_, err := admin.CreateTopic(t.Context(), partitions, 2, nil, affected)
	must(t, err)
	defer func() { must(t, g.client.DeleteTopic(t.Context(), affected)) }()
	k.createTopics(g, 1, healthy)
	g.appendTexts(affected, "a", "b")

	_, section, _ := strings.Cut(testkit.Pages(t)["older-releases"], "# A gateway created topics with too few replicas")
	blocks := shellBlock.FindAllStringSubmatch(section, 4)
	find, reassign, verify, configure := blocks[0][1], blocks[1][1], blocks[2][1], blocks[3][1]

	shell := newDocShell(t)
	env := []string{"kafka=" + filepath.Join(shell.root, ".ci/kafka"), "topic=" + affected}
	shell.root = t.TempDir() // the commands write a file
	ours := strings.NewReplacer("kafka-1:9092", k.addresses, "__oncelog-settings", affected, "[1,2,3]", "[0,1,2]")
	run := func(block string) string { return shell.run(kafkaScripts+ours.Replace(block), env...) }

	if listed := run(find); !strings.Contains(listed, affected) || strings.Contains(listed, healthy) {
		t.Errorf("the recipe lists\n%s\nwant %s, and not %s", listed, affected, healthy)
	}

	run(reassign)
	must(t, poll(longTimeout, func() error {
		output := run(verify)
		return errorUnless(strings.Count(output, "is completed") == partitions, "got\n%s\nwant all completed", output)
	}))
	run(configure)

	eventually(t, func() error { return checkHasThreeReplicas(t, k, affected) })
	if got := g.oncelog("consume", affected); got != "a\nb\n" {
		t.Errorf("the repaired topic has %q, want a and b", got)
	}
}

// checkHasThreeReplicas returns an error unless the topic has three in-sync replicas, and itself requires two.
func checkHasThreeReplicas(t *testing.T, k *cluster, topic string) error {
	t.Helper()
	for _, p := range k.partitions(topic) {
		if len(p.ISR) != 3 {
			return fmt.Errorf("partition %d has the in-sync replicas %v, want three", p.Partition, p.ISR)
		}
	}

	described, err := kadm.NewClient(k.client).DescribeTopicConfigs(t.Context(), topic)
	if err != nil {
		return err
	}
	requiresTwo := slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
		return c.Key == "min.insync.replicas" && c.MaybeValue() == "2" && c.Source == kmsg.ConfigSourceDynamicTopicConfig
	})
	return errorUnless(requiresTwo, "the topic lacks its own min.insync.replicas, want 2")
}
