package endtoend

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

const hadTokens = "this store has had tokens"

// wantRefusalToStart expects that a server on a data directory exits with a usage error that has these words.
func wantRefusalToStart(t *testing.T, words, data string, flags ...string) {
	t.Helper()
	wantExit(t, exitUsage, words, append([]string{"serve", "--listen", "127.0.0.1:0", "--data", data}, flags...)...)
}

// newServerWithAccessFile starts a server whose tokens are outside its data directory, and creates the topic t.
func newServerWithAccessFile(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens.json")
	g := newUnstartedServer(t, append(flags, "--access-file", file)...)
	g.startWithToken(g.createToken("--scope", "admin", "--access-file", file))
	g.createTopic("t", 1, openapi.TopicConfig{})
	return g
}

func TestServerDoesNotStartWithoutItsAccessFile(t *testing.T) {
	t.Parallel()
	misspelt := filepath.Join(t.TempDir(), "token.json")
	wantRefusalToStart(t, "token.json does not exist", t.TempDir(), "--access-file", misspelt)

	g := newServerWithAccessFile(t)
	g.stop()
	wantRefusalToStart(t, hadTokens, g.data)

	g.flags = []string{"--access-file", misspelt, "--insecure"}
	g.start()
	awaitResponse(t, g.url+"/topics", "200 ")
}

func TestRestoredBackupNeedsTokens(t *testing.T) {
	t.Parallel()
	g, restored := newServerWithAccessFile(t), newUnstartedServer(t)
	backup := filepath.Join(t.TempDir(), "monday.db")
	g.oncelog("backup", backup)
	wantExit(t, exitOK, "restored to", "restore", backup, restored.data)

	wantRefusalToStart(t, hadTokens, restored.data)

	restored.startWithToken(restored.createToken("--scope", "admin"))
	awaitResponse(t, restored.url+"/topics", "401 ")
}

func TestStoreFromABucketNeedsTokens(t *testing.T) {
	t.Parallel()
	s3 := newStoreInMockS3(t)
	newServerWithAccessFile(t, s3.withServeFlags()...).stop()

	wantRefusalToStart(t, hadTokens, t.TempDir(), s3.withServeFlags()...)

	restored := t.TempDir()
	wantExit(t, exitOK, "restored to", s3.withBucketFlags("restore", mockBucket, restored)...)
	wantRefusalToStart(t, hadTokens, restored)
}

func TestClientsWaitWhileTheAccessFileIsInvalid(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	file := filepath.Join(g.data, "access.json")
	valid := mustReadFile(t, file)
	follow := g.startCommand("consume", "t", "--follow")
	appendText(t, g, "t", "before")
	follow.wantLine("before")

	must(t, os.WriteFile(file, valid[:len(valid)/2], 0o600))
	awaitResponse(t, g.url+"/readyz", "cannot read its current access tokens")
	follow.awaitStderr("cannot read its current access tokens")

	must(t, os.WriteFile(file, valid, 0o600))
	appendText(t, g, "t", "after")
	follow.wantLine("after")
}
