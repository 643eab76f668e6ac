package storetest

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func testBookmarks(t *testing.T, f Factory) {
	for name, test := range map[string]func(*bookmarkEnv){
		"latest":        testLatestBookmarkOfEachPartition,
		"not-stored":    testBookmarkOfUnstoredBatchIsIgnored,
		"invalid":       testInvalidBookmarks,
		"trim":          testBookmarkOutlivesRecords,
		"deleted-name":  testBookmarksAreDeletedWithName,
		"deleted-topic": testBookmarksAreDeletedWithTopic,
		"restart":       testBookmarksSurviveRestart,
	} {
		t.Run(name, func(t *testing.T) { test(newBookmarkEnv(t, f)) })
	}
}

// bookmarkEnv has a named producer, and a topic with two partitions.
type bookmarkEnv struct {
	*testEnv
	producer      store.NamedProducer
	first, second store.Partition
}

func newBookmarkEnv(t *testing.T, f Factory) *bookmarkEnv {
	t.Helper()
	e := &bookmarkEnv{testEnv: newTestEnv(t, f)}
	e.skipUnlessSupported("names", "bookmarks")

	e.first, e.second = e.createNamedTopic("rows", 2), store.Partition{Topic: "rows", Number: 1}
	// The name is random, because a Kafka cluster still has the names of earlier tests.
	e.producer = e.claimProducerName("job-"+rand.Text(), 0)
	return e
}

// newAppend builds the producer's append of two records.
func (e *bookmarkEnv) newAppend(p store.Partition, baseSeq int64, bookmark string) store.Append {
	a := idempotentAppend(p, e.producer.ID, e.producer.Epoch, baseSeq, 2)
	a.Bookmark = bookmark
	return a
}

// mustAppend stores two records, and returns the bookmark that the engine should then report.
func (e *bookmarkEnv) mustAppend(p store.Partition, baseSeq int64, bookmark string) store.Bookmark {
	e.t.Helper()
	if ack, err := e.tryAppend(e.ctx, e.newAppend(p, baseSeq, bookmark)); err != nil || ack.Duplicate {
		e.t.Fatalf("append with the bookmark %q: %+v, %v", bookmark, ack, err)
	}
	return store.Bookmark{Partition: p, NextSeq: baseSeq + 2, Text: bookmark}
}

func (e *bookmarkEnv) expectBookmarks(want ...store.Bookmark) {
	e.t.Helper()
	if got, err := e.Bookmarks(e.ctx, e.producer.ID); err != nil || !slices.Equal(got, want) {
		e.t.Fatalf("bookmarks: %+v, %v; want %+v", got, err, want)
	}
}

func testLatestBookmarkOfEachPartition(e *bookmarkEnv) {
	e.mustAppend(e.first, 0, "")
	e.expectBookmarks()

	inSecond := e.mustAppend(e.second, 0, strings.Repeat("<", store.MaxBookmark))
	e.mustAppend(e.first, 2, "replaced")
	inFirst := e.mustAppend(e.first, 4, ` "quoted" \ ~`)
	inOtherTopic := e.mustAppend(e.createNamedTopic("archive", 1), 0, "sorted first")
	e.expectBookmarks(inOtherTopic, inFirst, inSecond)

	// Nothing changes with a claim, a batch without a bookmark, or the bookmark of another name.
	e.producer = e.claimProducerName(e.producer.Name, 1)
	e.mustAppend(e.first, 6, "")
	other := *e
	other.producer = e.claimProducerName(e.producer.Name+"-other", 0)
	other.expectBookmarks(other.mustAppend(e.first, 0, "of another name"))
	e.expectBookmarks(inOtherTopic, inFirst, inSecond)
}

func testBookmarkOfUnstoredBatchIsIgnored(e *bookmarkEnv) {
	e.mustAppend(e.first, 0, "older")
	latest := e.mustAppend(e.first, 2, "latest")

	for _, bookmark := range []string{"older", "changed in the retry", ""} {
		e.expectDuplicate(e.newAppend(e.first, 0, bookmark), 0)
	}
	e.expectRejected(e.newAppend(e.first, 9, "after a gap"), store.CodeOutOfOrderSequence)

	reused := e.newAppend(e.first, 2, "other records")
	reused.Batch = Texts("x", "y")
	e.expectRejected(reused, store.CodeSequenceReused)

	e.claimProducerName(e.producer.Name, 1)
	e.expectRejected(e.newAppend(e.first, 4, "old epoch"), store.CodeProducerFenced)
	e.expectBookmarks(latest)
}

func testInvalidBookmarks(e *bookmarkEnv) {
	unnamed, plain := e.newAppend(e.first, 0, "b"), e.newAppend(e.first, 0, "b")
	unnamed.Producer.ID = e.newProducerID()
	plain.Producer = nil

	for what, appends := range map[string][]store.Append{
		"too long":            {e.newAppend(e.first, 0, strings.Repeat("b", store.MaxBookmark+1))},
		"a line break":        {e.newAppend(e.first, 0, "a\nb")},
		"a delete character":  {e.newAppend(e.first, 0, "\x7f")},
		"not ASCII":           {e.newAppend(e.first, 0, "é")},
		"an unnamed producer": {unnamed},
		"no producer":         {plain},
		"a transaction":       {e.newAppend(e.first, 0, ""), e.newAppend(e.second, 0, "b")},
	} {
		_, err := e.Commit(e.ctx, store.Unit{Appends: appends})
		if got := e.expectErrorCode(what, err, store.CodeInvalidArgument); got.Pointer != "/bookmark" {
			e.t.Errorf("%s: the error points to %q", what, got.Pointer)
		}
	}

	e.expectBounds(e.first, 0, 0)
	e.expectBookmarks()
	if got, err := e.Bookmarks(e.ctx, unnamed.Producer.ID); err != nil || len(got) > 0 {
		e.t.Errorf("bookmarks of an unnamed producer: %+v, %v", got, err)
	}
}

func testBookmarkOutlivesRecords(e *bookmarkEnv) {
	bookmark := e.mustAppend(e.first, 0, "kept")
	if e.hasCapability("roll") {
		e.rollSegment(e.first)
	}

	e.mustTrim(e.first, 2, 2)
	e.expectBookmarks(bookmark)
}

func testBookmarksAreDeletedWithName(e *bookmarkEnv) {
	e.mustAppend(e.first, 0, "deleted")
	deleted := e.producer
	if err := e.DeleteName(e.ctx, deleted.Name, ""); err != nil {
		e.t.Fatal(err)
	}

	e.producer = e.claimProducerName(deleted.Name, 0)
	e.mustAppend(e.first, 0, "")
	e.expectBookmarks()

	_, err := e.Bookmarks(e.ctx, deleted.ID)
	e.expectErrorCode("bookmarks of a deleted name", err, store.CodeUnknownProducerID)
}

func testBookmarksAreDeletedWithTopic(e *bookmarkEnv) {
	e.mustAppend(e.first, 0, "deleted")
	kept := e.mustAppend(e.createTopic(), 0, "kept")
	if err := e.DeleteTopic(e.ctx, e.first.Topic); err != nil {
		e.t.Fatal(err)
	}
	e.expectBookmarks(kept)

	e.mustAppend(e.createNamedTopic(e.first.Topic, 1), 0, "")
	e.expectBookmarks(kept)
}

func testBookmarksSurviveRestart(e *bookmarkEnv) {
	if e.factory.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}

	unchanged := e.mustAppend(e.second, 0, "written once")
	for run, kill := range []bool{true, false, true} {
		latest := e.mustAppend(e.first, int64(2*run), fmt.Sprint("run ", run))
		e.restartEngine(kill)
		e.expectBookmarks(latest, unchanged)
	}
}
