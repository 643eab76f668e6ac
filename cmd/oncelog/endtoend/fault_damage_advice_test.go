package endtoend

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// startWithDamagedRecord returns a server whose disk has changed the second of three records in the topic "ill".
func startWithDamagedRecord(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newServerProcess(t, flags...)
	g.createTopic("ill", 1, openapi.TopicConfig{})
	for _, text := range []string{"first", "the second record", "third"} {
		appendText(t, g, "ill", text)
	}
	g.stop()

	path := filepath.Join(g.data, "oncelog.db")
	file := trimUnwritten(mustReadFile(t, path))
	must(t, os.WriteFile(path, bytes.ReplaceAll(file, []byte("second record"), []byte("second rec0rd")), 0o600))
	g.start()
	return g
}

func TestDamageFailsTheHealthCheckUntilItIsErased(t *testing.T) {
	t.Parallel()
	g := startWithDamagedRecord(t)
	g.wantOutputContains(exitOK, "findings")

	g.wantOutputContains(exitDamaged, "verify", "(offsets 1 to 1)", "restore --damaged", "topic erase")
	awaitResponse(t, g.url+"/findings", "topic erase")
	g.wantOutputContains(exitDamaged, "findings", "Stored data is damaged.")

	g.oncelog("topic", "erase", "ill", "--partition", "0", "--offset", "1")
	g.wantOutputContains(exitOK, "verify")
	awaitResponse(t, g.url+"/findings", `"open":0`)
	g.oncelog("tidy")
	g.stop()

	cut := newDamagedServer(t, g, func(file []byte) []byte { return file[:100_000] })
	wantExit(t, exitFailure, "restore --damaged", "serve", "--data", cut.data, "--listen", "127.0.0.1:0")
}

func TestDamagedDirectoryIsReplacedFromTheBucket(t *testing.T) {
	t.Parallel()
	m := newStoreInMockS3(t)
	g := startWithDamagedRecord(t, m.withServeFlags()...)
	g.wantOutputContains(exitDamaged, "verify", "move its data directory aside", "secret.key")
	awaitResponse(t, g.url+"/findings", "secret.key")
	g.stop()

	must(t, os.Truncate(filepath.Join(g.data, "oncelog.db"), 100_000))
	wantExit(t, exitDamaged, "secret.key", m.withServeFlags("serve", "--data", g.data, "--listen", "127.0.0.1:0")...)

	must(t, os.Rename(g.data, filepath.Join(t.TempDir(), "aside")))
	g.start()
	g.wantOutputContains(exitOK, "verify", "3 records")
}
