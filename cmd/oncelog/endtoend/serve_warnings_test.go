package endtoend

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A full store starts no new segment, so only the advised trim frees space.
func TestAdviceOnRetentionFreesAFullStore(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--max-store-bytes", "24MiB")
	g.createTopic("t", 1, openapi.TopicConfig{})
	n := 0
	appendMore := func() error {
		n++
		_, err := g.client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{IdempotencyKey: fmt.Sprint(n)}, customers(0, 400))
		return err
	}

	var err error
	for err == nil {
		err = appendMore()
	}
	if !errors.Is(err, producer.CodeStorageFull) {
		t.Fatalf("append = %v, want storage-full", err)
	}
	g.awaitFindings(t, 3, "whole segments")

	stderr := g.startCommand("topic", "update", "t", "--retention-bytes", "2MiB").wait(exitOK)
	_, command, _ := strings.Cut(stderr, "run: oncelog ")
	words := strings.Fields(command)
	if !slices.Contains(words, "-N") {
		t.Fatalf("topic update printed %q, want advice to trim", stderr)
	}

	words[slices.Index(words, "-N")] = "-100"
	g.oncelog(words...)
	eventually(t, appendMore)
}

func TestServerWarnsOnceOfTicketsThatARestartEnds(t *testing.T) {
	t.Parallel()
	for warnings, flags := range [][]string{{"--secret-key-file", writeTempFile(t, strings.Repeat("k", 32))}, nil} {
		g := newServerProcess(t, newStoreInMockS3(t).withServeFlags(flags...)...)
		for range 2 {
			resp, err := http.Post(g.url+"/tickets", "application/json", strings.NewReader(`{"path":"/topics/t/records"}`))
			must(t, err)
			resp.Body.Close()
		}

		g.stop()
		if log := g.logs.tail(100); strings.Count(log, "tickets work only on this server") != warnings {
			t.Errorf("with %q, want %d warnings:\n%s", flags, warnings, log)
		}
	}
}
