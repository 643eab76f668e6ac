//go:build unix

package endtoend

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestTokensAreChangedOnlyOnTheWriter(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	flags := newStoreInMockS3(t).withServeFlags()
	writer, standby := newUnstartedServer(t, flags...), newUnstartedServer(t, flags...)
	create := func(where ...string) []string {
		return append([]string{"token", "create", "--scope", "admin", "--name", "shop"}, where...)
	}
	revoke := func(where ...string) []string { return append([]string{"token", "revoke", "--name", "shop"}, where...) }

	writer.start()
	wantExit(t, exitOK, "not shown again", create("--data", writer.data)...)
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")
	awaitResponse(t, standby.url+"/version", "401 ") // it has the writer's tokens

	copied := filepath.Join(standby.data, "access.json")
	before := mustReadFile(t, copied)
	wantExit(t, exitFailure, "running standby", create("--data", standby.data)...)
	wantExit(t, exitFailure, "running standby", revoke("--data", standby.data)...)
	wantExit(t, exitOK, "", "token", "list", "--data", standby.data)
	if !bytes.Equal(before, mustReadFile(t, copied)) {
		t.Error("a refused command has changed the tokens")
	}
	wantExit(t, exitOK, "not shown again",
		create("--data", standby.data, "--access-file", filepath.Join(t.TempDir(), "other.json"))...)

	standby.kill() // a killed standby must not block later changes
	wantExit(t, exitOK, "not shown again", create("--data", standby.data)...)
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")
	wantExit(t, exitFailure, "running standby", create("--data", standby.data)...)

	writer.stop()
	awaitResponse(t, standby.url+"/readyz", "200 ")
	wantExit(t, exitOK, "revoked", revoke("--data", standby.data)...)
}

func TestTokensAreChangedOnAWriterThatHasUploadedABase(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	writer := newServerProcess(t, newStoreInMockS3(t).withServeFlags("--bucket-keep", "1s")...)

	// Deleting a topic makes a new base due.
	writer.oncelog("topic", "create", "orders")
	writer.appendTexts("orders", "paid")
	writer.oncelog("topic", "delete", "orders")
	waitUntil(t, 2*startTimeout, "a new base", func() bool {
		return writer.logs.find("a base has been uploaded", new(any)) == nil
	})

	wantExit(t, exitOK, "not shown again", "token", "create", "--scope", "admin", "--name", "shop", "--data", writer.data)
	wantExit(t, exitOK, "revoked", "token", "revoke", "--name", "shop", "--data", writer.data)
}
