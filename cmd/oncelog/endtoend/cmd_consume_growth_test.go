package endtoend

import (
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
