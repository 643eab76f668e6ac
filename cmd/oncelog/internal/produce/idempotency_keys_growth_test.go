package produce

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/stack"
	"github.com/oncelog/oncelog/store/storetest"
)

// serveGrowingTopic starts a server whose topic t gets more partitions just before the given commit.
func serveGrowingTopic(t *testing.T, beforeCommit int64) *producer.Client {
	t.Helper()
	engine := &storetest.Growing{Engine: memory.Open(memory.Options{}), BeforeCommit: beforeCommit}
	if _, err := engine.CreateTopic(t.Context(), "t", 2, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	s, err := server.New(server.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(stack.New(engine, stack.Options{}))
	web := httptest.NewServer(s)
	t.Cleanup(web.Close)

	client, err := producer.NewClient(web.URL)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// If the topic grows before the second commit, the request has stored the lines of one partition.
func TestImportIsStoredOnceIfAGrowthOvertakesIt(t *testing.T) {
	t.Parallel()
	const lines = 30
	var text strings.Builder
	for id := range lines {
		fmt.Fprintf(&text, `{"id":%d}`+"\n", id)
	}

	for _, commit := range []int64{1, 2} {
		client := serveGrowingTopic(t, commit)
		c := Cmd{IdempotencyKeyFrom: []string{"each:/id"}, KeyFrom: "body:/id", GiveUpAfter: time.Minute}
		c.Topic = "t"

		std := cli.NewStdio(strings.NewReader(text.String()), t.Output(), t.Output())
		if err := c.Run(t.Context(), std, client); err != nil {
			t.Fatal(err)
		}

		stored, err := client.TopicRecords(t.Context(), "t", producer.Read{})
		if err != nil || len(stored.Records) != lines {
			t.Errorf("a growth before commit %d leaves %d records (%v), want %d", commit, len(stored.Records), err, lines)
		}
	}
}
