package endtoend

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// The oldest dead letter's record is erased, and dismissed keys have filled the list of closed dead letters.
func TestFullListNamesTheDeadLetterThatBlocksIt(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const dismissOldest, oldest = "dead-letters dismiss t shop --partition 0 --offset 0", 12
	h, g := newFaultyHandler(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	h.repair()
	for _, topic := range []string{"t", "dead", "again"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
	}
	g.failFirstRecordInWorker(t)
	g.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "0")

	next := 1
	fail := func(keys ...string) {
		var originals, letters []batch.Record
		for _, key := range keys {
			r := jsonRecord(key, "1")
			originals = append(originals, r)
			r.Headers = []batch.Header{{Name: "oncelog-origin", Value: fmt.Sprint("t/0/", next)}}
			letters = append(letters, r)
			next++
		}
		time.Sleep(time.Millisecond) // gives these dead letters a time of their own
		g.appendRecords("t", 0, originals...)
		g.appendRecords("dead", 0, letters...)
	}
	for n := range oldest {
		fail(fmt.Sprint("customer", n))
	}
	fail(slices.Repeat([]string{"open"}, 100)...)

	// Each dismissed dead letter takes a range. Halving their number leaves no space for another one.
	for ranges := 1 << 14; ranges > 0; ranges /= 2 {
		key := fmt.Sprint("test", ranges)
		for keys := range slices.Chunk(slices.Repeat([]string{key, "open"}, ranges), 1000) {
			fail(keys...)
		}
		if _, err := g.client.DismissDeadLetters(t.Context(), "t", "shop", openapi.DismissRequest{Key: key}); !errors.Is(err, producer.CodeTooLarge) {
			must(t, err)
		}
	}
	// A range of small offsets is shorter, and may still fit.
	for _, offset := range []int64{110, 90} {
		if _, err := g.client.DismissDeadLetter(t.Context(), "t", "shop", 0, offset); !errors.Is(err, producer.CodeTooLarge) {
			must(t, err)
		}
	}

	g.wantOutputContains(1, "dead-letters retry t shop --to again --key customer11", dismissOldest, "erased")

	g.oncelog("consumers", "seek", "t", "shop", "--to", "latest")
	g.putPush("t", "shop", openapi.PushRequest{URL: h.URL, DeadLetterTopic: "dead", Concurrency: new(4)})
	g.wantOutputContains(1, "push resend t shop --all", "offset 0  gone", dismissOldest)
	if accepted, _ := h.progress(); accepted != 0 {
		t.Fatalf("the target got %d records whose dead letters stay open, want none", accepted)
	}

	g.wantOutputContains(0, dismissOldest)
	resend := g.startCommand("push", "resend", "t", "shop", "--all")
	eventually(t, func() error {
		accepted, _ := h.progress()
		return errorUnless(accepted >= oldest, "the target got %d records, want at least %d", accepted, oldest)
	})
	resend.interrupt(exitFailure)
}

// failFirstRecordInWorker appends a record to t, of which a worker of the consumer shop makes a dead letter.
func (g *serverProcess) failFirstRecordInWorker(t *testing.T) {
	t.Helper()
	g.appendRecords("t", 0, textRecord("first"))
	claims, err := g.client.Claim(t.Context(), "t", "shop", openapi.ClaimRequest{Member: "m"})
	must(t, err)

	letter := openapi.AppendRecord{ValueText: new("first"), Headers: []openapi.Header{{Name: "oncelog-origin", Value: "t/0/0"}}}
	_, err = g.client.Transaction(t.Context(), "letter", openapi.TransactionRequest{
		Appends: []openapi.TransactionAppend{{Topic: "dead", Records: []openapi.AppendRecord{letter}}},
		Commits: []openapi.TransactionCommit{{Topic: "t", Consumer: "shop", NextOffset: 1, Generation: claims[0].Generation}},
	})
	must(t, err)
}
