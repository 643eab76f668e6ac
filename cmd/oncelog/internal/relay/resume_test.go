package relay

import (
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestFirstRunBeginsAtTheEarliestRecord(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	source.add(0, "deleted", "a")
	source.add(1, "deleted")
	source.trim(0, 1)
	source.trim(1, 1)

	relayAll(source, target)
	source.add(1, "b") // the consumer has a position there, but the target no bookmark
	relayAll(source, target)

	target.wantValues(0, "a")
	target.wantValues(1, "b")
}

func TestConsumerNeverOverridesAUsableBookmark(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	source.add(0, "a")
	source.add(1, "c")
	relayAll(source, target)

	source.add(0, "b")
	source.add(1, "d")
	source.seek(0, 2)
	source.seek(1, 0)
	relayAll(source, target, fromConsumer)

	target.wantValues(0, "a", "b")
	target.wantValues(1, "c", "d")
}

func TestOldRecordsAreLeftOutOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "old", "new")
	source.seek(0, 1)

	startRelay(source, target).wantFailure("is at offset 1", "--from-consumer")
	target.wantValues(0)

	relayAll(source, target, fromConsumer)
	target.wantValues(0, "new")
}

func TestStopsIfTheTargetHasForgottenTheName(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	// The flag was meant for the relay's start, and must not cover a loss that happens later.
	r := startRelay(source, target, fromConsumer)
	eventually(t, "the consumer has no lag", func() bool { return source.lag() == 0 })

	must(t, target.client.DeleteProducer(t.Context(), name))
	r.wantFailure("may have forgotten the name")
	source.add(0, "b")
	startRelay(source, target).wantFailure("may have forgotten the name")
	target.wantValues(0, "a")

	relayAll(source, target, fromConsumer)
	target.wantValues(0, "a", "b")
}

func TestStopsAtDeletedRecords(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	source.add(0, "a")
	source.add(1, "c")
	relayAll(source, target)

	source.add(0, "deleted", "deleted", "b")
	source.trim(0, 3)
	source.add(1, "d")
	source.trim(1, 1) // only what the target has

	startRelay(source, target, fromConsumer).wantFailure("orders/0: SOURCE has deleted the offsets 1 to 2")
	r := startRelay(source, target)
	r.wantFailure("orders/0: SOURCE has deleted the offsets 1 to 2")
	r.followAdvice(source)
	startRelay(source, target).wantFailure("has deleted", "--from-consumer")
	target.wantValues(0, "a")

	relayAll(source, target, fromConsumer)
	target.wantValues(0, "a", "b")
	target.wantValues(1, "c", "d")
}

func TestStopsAtDeletedRecordsOfAPartitionWithoutBookmark(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	source.add(0, "a")
	relayAll(source, target)

	source.setPartitions(3)
	for _, partition := range []int{1, 2} {
		source.add(partition, "deleted", "b")
		source.trim(partition, 1)
	}
	r := startRelay(source, target)
	r.wantFailure("orders/1: SOURCE has deleted the offsets 0 to 0", "orders/2: SOURCE has deleted the offsets 0 to 0")

	r.followAdvice(source)
	relayAll(source, target, fromConsumer)
	target.wantValues(1, "b")
	target.wantValues(2, "b")
}

func TestStopsAfterARollbackOfTheSource(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	relayAll(source, target)
	source.add(0, "b") // after the consumer's last commit, so going on from that would repeat it
	rollBack := source.saveDisk()
	source.add(0, "lost")
	running := startRelay(source, target)
	target.wantValues(0, "a", "b", "lost")

	time.Sleep(2 * time.Millisecond) // so that the next records arrive later
	rollBack()
	running.wantFailure("SOURCE has lost records")
	source.add(0, "c", "d")
	r := startRelay(source, target, fromConsumer)
	r.wantFailure("SOURCE has lost records", "--to 2 ")

	r.followAdvice(source)
	relayAll(source, target, fromConsumer)
	target.wantValues(0, "a", "b", "lost", "c", "d")
}

func TestRolledBackTargetGetsItsRecordsAgain(t *testing.T) {
	t.Parallel()
	for when, check := range map[string]time.Duration{"while idle": testIntervals.check, "at an append": time.Hour} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 1)
			source.add(0, "a")
			relayAll(source, target)
			rollBack := target.saveDisk()
			source.add(0, "b")
			r := startRelay(source, target, func(_ *Config, every *intervals) { every.check = check })
			eventually(t, "the consumer has no lag", func() bool { return source.lag() == 0 })

			rollBack()
			if when == "while idle" {
				target.wantValues(0, "a", "b")
			}
			source.add(0, "c")

			target.wantValues(0, "a", "b", "c")
			r.stop()
		})
	}
}

func TestRestoredSourceWarnsAgainstResending(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	restore := source.backUp()
	source.add(0, "lost")
	relayAll(source, target)
	lost, err := source.client.ReadBatches(t.Context(), topic, 0, producer.Read{Offset: "1"})
	must(t, err)

	restore()

	arrival := lost.Batches[0].AppendedAt.UTC().Format(time.RFC3339Nano)
	startRelay(source, target).wantFailure("arrived there at "+arrival, "resend or redeliver only later events")
}

// A restore raises the name's epoch, as the claim of a second relay does.
func TestRestoredTargetGetsItsRecordsAgain(t *testing.T) {
	t.Parallel()
	for when, check := range map[string]time.Duration{"while idle": testIntervals.check, "at an append": time.Hour} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 2)
			source.add(0, "a")
			r := startRelay(source, target, func(_ *Config, every *intervals) { every.check = check })
			target.wantValues(0, "a")
			restore := target.backUp()
			source.add(0, "b")
			source.add(1, "x") // the backup has no bookmark for this partition
			eventually(t, "the consumer has no lag", func() bool { return source.lag() == 0 })

			restore()
			if when == "while idle" {
				target.wantValues(0, "a", "b")
			}
			source.add(0, "c")
			target.wantValues(0, "a", "b", "c")
			target.wantValues(1, "x")

			// The restore explains only one new epoch.
			_, err := target.client.ClaimProducer(t.Context(), name)
			must(t, err)
			source.add(0, "d")
			r.wantFailure("fenced: another relay")
		})
	}
}

func TestRestoredTargetDoesNotGetRecordsThatWereLeftOut(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "old")
	source.seek(0, 1)
	r := startRelay(source, target, fromConsumer)
	r.awaitOutput("relaying")
	restore := target.backUp()
	source.add(0, "new")
	eventually(t, "the consumer has no lag", func() bool { return source.lag() == 0 })

	restore()

	r.wantFailure("TARGET has no bookmark", "was restored from a backup")
	target.wantValues(0)
}

// Going on from a bookmark that later batches have passed would repeat them.
func TestStopsIfAProxyHasDroppedLaterBookmarks(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	relayAll(source, target)
	target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		r.Header.Del("Producer-Bookmark")
		server.ServeHTTP(w, r)
	})
	source.add(0, "b")
	relayAll(source, target)

	startRelay(source, target).wantFailure("TARGET has no bookmark")

	target.wantValues(0, "a", "b")
}

func TestNameOfAnotherSourceIsRefusedWithoutFencingItsRelay(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	rightful := startRelay(source, target)
	target.wantValues(0, "a")

	other := newTestServer(t)
	other.createTopic(1, openapi.TopicConfig{})
	other.add(0, "x", "y")

	startRelay(other, target, fromConsumer).wantFailure("belongs to another source")

	source.add(0, "b")
	target.wantValues(0, "a", "b")
	rightful.stop()
}

func TestNameOfAnotherProgramIsRefused(t *testing.T) {
	t.Parallel()
	for bookmark, want := range map[string]string{"page=2": "not a relay", "": "without a bookmark"} {
		source, target := newServers(t, 1)
		source.add(0, "a")
		target.createTopic(1, openapi.TopicConfig{})
		claim, err := target.client.ClaimProducer(t.Context(), name)
		must(t, err)
		_, err = target.client.Append(t.Context(), topic, 0, openapi.AppendRequest{
			PID:      &claim.PID,
			Epoch:    claim.Epoch,
			BaseSeq:  new(int64(0)),
			Bookmark: bookmark,
			Records:  []openapi.AppendRecord{{ValueText: new("imported")}},
		})
		must(t, err)

		startRelay(source, target).wantFailure(want, "another --name")

		target.wantValues(0, "imported")
	}
}
