package endtoend

import (
	"cmp"
	"context"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// pageStoreVariable makes the servers of the browser tests use another store:
//
//	ONCELOG_PAGE_STORE=bucket bash .ci/minio -- go test -run TestPage ./cmd/oncelog/endtoend
//	ONCELOG_PAGE_STORE=kafka go test -run TestPage ./cmd/oncelog/endtoend
//
// The second needs a cluster as in [testCluster], and deletes all of its topics.
const pageStoreVariable = "ONCELOG_PAGE_STORE"

// newPageServer starts a server for a browser test and marks the test as parallel. A tab takes seconds of CPU time, so
// the test is skipped except in long runs and when screenshots are taken. It is also skipped without a browser.
func newPageServer(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newServerProcess(t, append(preparePageTest(t), flags...)...)
	deleteKafkaTopicsAtEnd(t, g)
	return g
}

// newPageServerWithAuth is [newPageServer] with access control.
func newPageServerWithAuth(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newServerWithAuth(t, append(preparePageTest(t), flags...)...)
	deleteKafkaTopicsAtEnd(t, g)
	return g
}

// preparePageTest skips a browser test or marks it as parallel, and returns the flags that select its server's store.
func preparePageTest(t *testing.T) []string {
	t.Helper()
	if os.Getenv(screenshotsVariable) == "" {
		testrun.Long(t)
	}
	testenv.FindChromium(t)

	switch os.Getenv(pageStoreVariable) {
	case "bucket":
		p := newStoreInMinIO(t)
		return p.withBucketFlags("--bucket", p.url, "--bucket-every", "10ms",
			"--secret-key-file", writeTempFile(t, pageSecretKey))
	case "kafka": // the tests use the same names for their topics, so they cannot share a cluster in parallel
		return []string{"--kafka", testCluster(t).addresses, "--secret-key-file", writeTempFile(t, pageSecretKey)}
	}
	t.Parallel()
	return nil
}

// pageSecretKey is for servers that share a store, which make no key of their own.
const pageSecretKey = "b25seS1mb3ItdGVzdHMtb25seS1mb3ItdGVzdHMtMzI="

func isPageOnKafka() bool { return os.Getenv(pageStoreVariable) == "kafka" }

// skipPageTestOnKafka skips a test of something that a gateway lacks.
func skipPageTestOnKafka(t *testing.T, lack string) {
	t.Helper()
	if isPageOnKafka() {
		t.Skip("a gateway " + lack)
	}
}

// skipPageTestUnlessStandalone skips a test that changes the files of a server, which only a standalone one relies on.
func skipPageTestUnlessStandalone(t *testing.T) {
	t.Helper()
	if os.Getenv(pageStoreVariable) != "" {
		t.Skip("this test changes the server's data directory")
	}
}

func deleteKafkaTopicsAtEnd(t *testing.T, g *serverProcess) {
	t.Helper()
	if !isPageOnKafka() {
		return
	}

	// The gateway may be stopped by then, or need a token, so Kafka's own client deletes the topics.
	admin := kadm.NewClient(testCluster(t).client)
	t.Cleanup(func() {
		if g.running() {
			g.stop()
		}
		g.removeDataDir() // it holds only tokens, so it would fail the check of a store

		topics, err := admin.ListTopics(context.Background())
		must(t, err)
		delete(topics, "__oncelog-settings")
		deleted, err := admin.DeleteTopics(context.Background(), topics.Names()...)
		must(t, cmp.Or(err, deleted.Error()))
	})
}
