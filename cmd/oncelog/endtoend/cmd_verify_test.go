package endtoend

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/openapi"
)

// A topic whose row is damaged appears in none of the server's lists, but verify must still report it.
func TestVerifyMissesNoTopic(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	p := g.startCommand("produce", "t")
	fmt.Fprintln(p.in, "x")
	p.wait(exitOK)
	g.stop()
	g.flipBitInTopicRow("t")
	g.start()
	defer g.flipBitInTopicRow("t") // repairs the row for the clean-up's data check
	defer g.stop()

	for _, format := range []string{"text", "json"} {
		v := g.startCommand("verify", "--output", format)
		if output := v.wait(exitDamaged); !strings.HasSuffix(output, "\noncelog: 1 problem found\n") {
			t.Errorf("%s: verify printed %q, want 1 problem", format, output)
		}
	}
	g.startCommand("verify", "t").wait(exitDamaged)
}

// flipBitInTopicRow changes a bit in the row of a topic, or changes it back.
func (g *serverProcess) flipBitInTopicRow(name string) {
	g.tb.Helper()
	db, err := bbolt.Open(filepath.Join(g.data, "oncelog.db"), 0o600, nil)
	if err != nil {
		g.tb.Fatal(err)
	}
	defer db.Close()

	err = db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("topics"))
		v := bytes.Clone(b.Get([]byte(name)))
		v[len(v)/2] ^= 1
		return b.Put([]byte(name), v)
	})
	if err != nil {
		g.tb.Fatal(err)
	}
}

func TestSnapshotWithoutItsLogIsNeitherAMatchNorAFailure(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{SegmentBytes: new(int64(1024))})
	s := g.newManualProducer("t", 0)
	for seq := range int64(3) { // each batch fills a segment
		s.mustSend(0, seq, `"`+strings.Repeat("x", 1024)+`"`)
	}
	g.wantOutputMatches(0, "snapshots verify t", `t +0 +1 +true`, `t +0 +2 +true`)

	_, err := g.client.Trim(t.Context(), "t", 0, 1)
	must(t, err)
	g.restart(false)

	g.wantOutputMatches(0, "snapshots verify t", `t +0 +1 +- .*cannot be verified`, `t +0 +2 +true`)
	g.wantOutputMatches(0, "snapshots verify t --offset 1 -o json", `"match":null,"differences":\[\],"note":"cannot be verified`)
	g.wantOutputMatches(0, "verify t", `2 snapshots agree; 1 snapshot cannot be verified`)
}
