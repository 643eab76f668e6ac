package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestAdvisoryListsTheKeysInSeveralPartitions(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	testenv.NeedPrograms(t, "jq")
	g := newServerProcess(t)
	g.oncelog("topic", "create", "orders", "--partitions", "2")
	for partition, lines := range map[string]string{"0": "anna:1\nben:2\nben:3\n", "1": "anna:4\ncleo:5\n"} {
		g.mustRunWithInput(lines, "produce", "orders", "--key-separator", ":", "--partition", partition)
		g.mustRunWithInput("no key\n", "produce", "orders", "--partition", partition)
	}

	const heading = "# Keys went to the wrong partition after their topic was deleted"
	_, section, _ := strings.Cut(testkit.Pages(t)["advisories"], heading)
	block := shellBlock.FindStringSubmatch(section)
	if block == nil {
		t.Fatalf("advisories.md has no command after %q, want one", heading)
	}

	const want = `"anna"` + "\n"
	if got := newDocShell(t).run(block[1], "ONCELOG_URL="+g.url); got != want {
		t.Errorf("the command lists %q, want %q", got, want)
	}
}
