package endtoend

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestFollowerFromAnOffsetFailsWhenPartitionsAreAdded(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendTexts("t", "first")

	values := g.startCommand("consume", "t", "--follow", "--from", "0")
	records := g.startCommand("consume", "t", "--follow", "--from", "0", "--output", "json")
	onePartition := g.startCommand("consume", "t", "--follow", "--from", "0", "--partition", "0")
	for _, c := range []*commandProcess{values, records, onePartition} {
		_, err := c.out.ReadString('\n')
		must(t, err)
	}

	g.oncelog("topic", "update", "t", "--partitions", "4")
	g.appendTexts("t", "second")
	_, err := g.client.CloseTopic(t.Context(), "t")
	must(t, err)

	for _, c := range []*commandProcess{values, records} {
		if said := c.wait(exitUsage); !strings.Contains(said, "at offset 1: topic t now has several partitions") {
			t.Errorf("%v said %q, want its position and the cause", c.cmd.Args, said)
		}
	}
	onePartition.wantLine("second")
	onePartition.wait(exitOK)
}

func TestExportsAndPlainConsumeKeepEachKeysOrderAcrossAddedPartitions(t *testing.T) {
	t.Parallel()
	const keys = 100
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	// The last count is more than consume prefetches at once.
	for step, partitions := range []int{1, 2, 6, 96} {
		g.oncelog("topic", "update", "t", "--partitions", fmt.Sprint(partitions))
		var lines strings.Builder
		for key := range keys {
			fmt.Fprintf(&lines, "k%d:key%d-step%d\n", key, key, step)
		}
		g.mustRunWithInput(lines.String(), "produce", "t", "--key-separator", ":")
	}

	csv, _ := g.download("/topics/t/export.csv")
	ndjson, _ := g.download("/topics/t/export.ndjson")
	for reader, output := range map[string]string{
		"consume": g.oncelog("consume", "t"), "consume -o json": g.oncelog("consume", "t", "-o", "json"),
		"export.csv": csv, "export.ndjson": ndjson,
	} {
		stepsByKey := map[string]string{}
		for _, match := range regexp.MustCompile(`key(\d+)-step(\d)`).FindAllStringSubmatch(output, -1) {
			stepsByKey[match[1]] += match[2]
		}

		for key := range keys {
			if got := stepsByKey[fmt.Sprint(key)]; got != "0123" {
				t.Errorf("%s has the steps %q for key %d, want 0123", reader, got, key)
			}
		}
	}
}
