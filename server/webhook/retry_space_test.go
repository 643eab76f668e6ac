package webhook_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A retry of one key fills the space for closed dead letters. The rest is as hard to close as it can be: the oldest
// open ones alternate between two partitions, and the others alternate with dismissed ones.
func TestAdviceForFullStatesRetriesEachOpenDeadLetterOnce(t *testing.T) {
	const oldest, dismissed, ofKey = 3000, 7000, 10_000
	withWebhookEnv(t, 2, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.createTopic("again", 1)
		w.failInWorker(w.engine, "first")
		w.failAlternately(oldest/2, "a", "b")
		w.failAlternately(dismissed, "test", "b")
		w.failAlternately(ofKey, "large-customer", "b")
		_, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{Key: "test"})
		w.must(err)

		_, err = w.retryPages(openapi.RetryRequest{To: "again", Key: "large-customer"})
		w.wantCode(err, store.CodeTooLarge)
		if !strings.Contains(err.Error(), "run oncelog dead-letters retry with --all") {
			w.t.Fatalf("got the error %q, want the advice to retry all", err)
		}

		_, err = w.retryAll("again")
		w.must(err)
		w.wantOpen("")
		if got, want := w.countRecords("again", 1), int64(1+oldest+dismissed+2*ofKey); got != want {
			w.t.Errorf("got %d copies, want %d", got, want)
		}
		w.wantState(1+oldest/2, "unknown") // the first dismissed record must not count as delivered
	})
}

// failAlternately appends count records with one key to partition 0 of t, and as many with another key to partition
// 1. Their dead letters alternate.
func (w *webhookEnv) failAlternately(count int, keys ...string) {
	w.t.Helper()
	const perBatch = 100
	ctx := w.t.Context()
	for range count / perBatch {
		var firstOffsets [2]int64
		for partition, key := range keys {
			var originals batch.Builder
			for range perBatch {
				originals.Add(&batch.Record{Key: []byte(key), Value: []byte("v"), Timestamp: batch.NoTimestamp})
			}
			a := store.Append{Partition: store.Partition{Topic: "t", Number: partition}, Batch: originals.Build()}
			acks, err := w.engine.Commit(ctx, store.Unit{Appends: []store.Append{a}})
			w.must(err)
			firstOffsets[partition] = acks[0].BaseOffset
		}

		var deadLetters batch.Builder
		for n := range int64(2 * perBatch) {
			origin := fmt.Sprintf("t/%d/%d", n%2, firstOffsets[n%2]+n/2)
			deadLetters.Add(&batch.Record{
				Key: []byte(keys[n%2]), Value: []byte("v"), Timestamp: batch.NoTimestamp,
				Headers: headers("oncelog-origin", origin),
			})
		}
		w.advance(time.Millisecond)
		a := store.Append{Partition: store.Partition{Topic: "dead"}, Batch: deadLetters.Build()}
		_, err := w.engine.Commit(ctx, store.Unit{Appends: []store.Append{a}})
		w.must(err)
	}

	seek := store.PositionCommit{Partition: store.Partition{Topic: "t"}, Consumer: "c"}
	bounds, err := w.engine.Bounds(ctx, seek.Partition)
	w.must(err)
	seek.NextOffset = bounds.HighWatermark
	_, err = w.engine.Commit(ctx, store.Unit{Admin: true, Positions: []store.PositionCommit{seek}})
	w.must(err)
}
