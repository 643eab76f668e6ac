package relay

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

const staleConsumerRefusal = "could skip or repeat records"

func TestFromConsumerStopsAtATargetFromAnOlderBackup(t *testing.T) {
	t.Parallel()
	for kind, backUp := range map[string]func(target, source *testServer) (rebuild func()){
		"the source's backup": (*testServer).backUpOf,
		"its own backup": func(target, source *testServer) func() {
			relayAll(source, target)
			return target.backUp()
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			source, target := newServers(t, 3)
			source.add(0, "a")
			source.add(2, "quiet")
			rebuild := backUp(target, source)
			source.add(0, "b")
			source.add(1, "x") // this partition is empty in the backup
			relayAll(source, target)

			rebuild()
			r := startRelay(source, target, fromConsumer)
			r.wantFailure("orders/1: TARGET has no bookmark")
			r.wantNoOutput("orders/2: ")

			r.followAdvice(source)
			relayAll(source, target, fromConsumer)
			target.wantValues(0, "a", "b")
			target.wantValues(1, "x")
			target.wantValues(2, "quiet")
		})
	}
}

func TestFromConsumerStopsAtACopyThatWasRestoredBeforeTheLastCommit(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	replacement := newTestServer(t)
	replacement.backUpOf(source)()
	source.add(0, "b")
	relayAll(source, target)

	r := startRelay(source, replacement, fromConsumer)
	r.wantFailure(staleConsumerRefusal)

	r.followAdvice(source)
	relayAll(source, replacement, fromConsumer)
	replacement.wantValues(0, "a", "b")
}

func TestFromConsumerStopsAtACopyThatEndsAfterTheConsumer(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 2)
	source.add(0, "a")
	source.add(1, "x")
	relayAll(source, target)
	source.add(1, "y")
	rebuild := target.backUpOf(source)
	source.add(0, "b")
	relayAll(source, target)
	source.seek(1, 1) // as if the relay had lagged behind the backup

	rebuild()
	target.add(0, "local", "local")
	r := startRelay(source, target, fromConsumer)
	r.wantFailure(staleConsumerRefusal)

	r.followAdvice(source)
	relayAll(source, target, fromConsumer)
	target.wantValues(0, "a", "local", "local", "b")
	target.wantValues(1, "x", "y")
}

func TestSeekMayLeaveOutRecordsThatACopyLacks(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	target.backUpOf(source)()
	source.add(0, "left out", "b")
	startRelay(source, target).wantFailure(copyRefusal)

	source.seek(0, 2)
	relayAll(source, target, fromConsumer)

	target.wantValues(0, "a", "b")
}

func TestSeekOfAnotherConsumerDoesNotExcuseMissingRecords(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	replacement := newTestServer(t)
	replacement.backUpOf(source)() // before the last commit, so the time of the restore does not stop the relay
	source.add(0, "b")
	relayAll(source, target)
	_, err := source.client.CommitPosition(t.Context(), topic, "billing", 0, openapi.CommitRequest{NextOffset: 2, Rewind: true})
	must(t, err)

	r := startRelay(source, replacement, fromConsumer)
	r.wantFailure(staleConsumerRefusal)

	r.followAdvice(source)
	relayAll(source, replacement, fromConsumer)
	replacement.wantValues(0, "a", "b")
}

func TestSeekOfAQuietPartitionOutlastsARestoreOfTheTarget(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "left out")
	source.seek(0, 1)
	relayAll(source, target, fromConsumer)

	target.backUp()()
	source.add(0, "a")
	relayAll(source, target, fromConsumer)

	target.wantValues(0, "a")
}

func TestFromConsumerReportsDeletedRecordsThatACopyLacks(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a")
	rebuild := target.backUpOf(source)
	source.add(0, "deleted")
	relayAll(source, target)
	source.trim(0, 2)
	source.add(0, "b")

	rebuild()
	r := startRelay(source, target, fromConsumer)

	r.awaitOutput("has deleted the offsets 1 to 1")
	target.wantValues(0, "a", "b")
	r.stop()
}
