package endtoend

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestNamedProduceThroughKills kills a command that copies a file, and at times the server
// too, until a run gets to the end.
func TestNamedProduceThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("lines", 1, openapi.TopicConfig{})
	var text strings.Builder
	for n := range 20_000 {
		fmt.Fprintln(&text, "line", n)
	}
	args := []string{"produce", "--name", "nightly", "lines", "--batch-bytes", "1KiB"}
	stored := func() int64 {
		p, err := g.client.Partition(t.Context(), "lines", 0)
		if err != nil {
			t.Fatal(err)
		}
		return p.NextOffset
	}
	for round := range 4 {
		c := g.run(args...)
		go c.in.Write([]byte(text.String())) // it is killed before it has read all
		for before := stored(); stored() < min(before+500, 20_000); {
		}
		if round%2 == 1 {
			g.kill()
		}
		if err := c.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		c.cmd.Wait() //nolint:errcheck // it was killed
		if round%2 == 1 {
			g.start()
		}
	}
	if n := stored(); n >= 20_000 {
		t.Logf("%d lines were stored before the last run, so no kill came in the middle", n)
	}
	c := g.run(args...)
	if _, err := c.in.Write([]byte(text.String())); err != nil {
		t.Fatal(err)
	}
	said := c.wait(exitOK)
	if got := g.oncelog("consume", "lines"); got != text.String() {
		t.Errorf("%d bytes are stored, not %d, or others\n%s", len(got), text.Len(), said)
	}
	g.oncelog("verify", "lines") // the sequence goes on over epochs
}

// TestProduceNoticesALoss: the server is restored from a backup that is older than the id of the producer.
func TestProduceNoticesALoss(t *testing.T) {
	t.Parallel()
	g, file := newServerProcess(t), filepath.Join(t.TempDir(), "backup")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.oncelog("backup", file)
	c := g.run("produce", "t")
	fmt.Fprintln(c.in, "lost")
	_, err := g.client.Records(t.Context(), "t", 0, producer.Read{Wait: time.Minute})
	must(t, err)
	g.stop()
	g.data += "-restored"
	g.oncelog("restore", file, g.data)
	g.start()
	fmt.Fprintln(c.in, "next")
	if said := c.wait(exitFailure); !strings.Contains(said, "the server has lost records") {
		t.Error(said)
	}
}
