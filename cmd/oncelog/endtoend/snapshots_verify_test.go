package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestSnapshotWithoutItsLogIsNeitherAMatchNorAFailure(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{SegmentBytes: new(int64(1024))})
	s := g.newSender("t", 0)
	for seq := range int64(3) { // each batch fills a segment
		s.stored(0, seq, `"`+strings.Repeat("x", 1024)+`"`)
	}
	g.says(0, "snapshots verify t", `t +0 +1 +true`, `t +0 +2 +true`)

	_, err := g.client.Trim(t.Context(), "t", 0, 1)
	must(t, err)
	g.restart(false)

	g.says(0, "snapshots verify t", `t +0 +1 +- .*cannot be verified`, `t +0 +2 +true`)
	g.says(0, "snapshots verify t --offset 1 -o json", `"match":null,"differences":\[\],"note":"cannot be verified`)
	g.says(0, "verify t", `2 snapshots agree; 1 snapshot cannot be verified`)
}
