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
	flags := newStoreInMockS3(t).serving()
	writer, standby := unstarted(t, flags...), unstarted(t, flags...)
	create := func(where ...string) []string {
		return append([]string{"token", "create", "--scope", "admin", "--name", "shop"}, where...)
	}
	revoke := func(where ...string) []string { return append([]string{"token", "revoke", "--name", "shop"}, where...) }
	writer.start()
	exitsWith(t, exitOK, "not shown again", create("--data", writer.data)...)
	standby.launch()
	awaitAnswer(t, standby.url+"/readyz", "is a standby")
	awaitAnswer(t, standby.url+"/version", "401 ") // it has the writer's tokens

	copied := filepath.Join(standby.data, "access.json")
	before := contentOf(t, copied)
	exitsWith(t, exitFailure, "running standby", create("--data", standby.data)...)
	exitsWith(t, exitFailure, "running standby", revoke("--data", standby.data)...)
	exitsWith(t, exitOK, "", "token", "list", "--data", standby.data)
	if !bytes.Equal(before, contentOf(t, copied)) {
		t.Error("a refused command has changed the tokens")
	}
	exitsWith(t, exitOK, "not shown again",
		create("--data", standby.data, "--access-file", filepath.Join(t.TempDir(), "other.json"))...)

	standby.kill() // which must leave no mark behind
	exitsWith(t, exitOK, "not shown again", create("--data", standby.data)...)
	standby.launch()
	awaitAnswer(t, standby.url+"/readyz", "is a standby")
	exitsWith(t, exitFailure, "running standby", create("--data", standby.data)...)

	writer.stop()
	awaitAnswer(t, standby.url+"/readyz", "200 ")
	exitsWith(t, exitOK, "revoked", revoke("--data", standby.data)...)
}
