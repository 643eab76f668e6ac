package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestErrorsHideThePasswordOfAURL(t *testing.T) {
	t.Parallel()
	url := "http://anna:hunter2/hunter2@" + reserveAddress(t)
	for line, want := range map[string]string{
		"produce t --url URL": "%2F for a slash",
		"health URL":          "anna:xxxxx@",
	} {
		args := strings.Fields(strings.ReplaceAll(line, "URL", url))
		if stderr := wantExitWithEnv(t, nil, exitUsage, want, args...); strings.Contains(stderr, "hunter2") {
			t.Errorf("%s has printed %q, want no password", line, stderr)
		}
	}
}

func TestSuggestedCommandsHideThePasswordOfAURL(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.mustRunWithInput("Groß\nGROSS\n"+strings.Repeat(strings.Repeat("x", 1000)+"\n", 100), "produce", "t")
	url := strings.Replace(g.url, "//", "//proxy:hunter2@", 1)

	for _, line := range []string{
		"erase --contains Groß --dry-run",
		"topic update t --retention-bytes 1KiB --max-batch-bytes 1KiB",
	} {
		var output syncBuffer
		code := runCommand(t.Context(), append(strings.Fields(line), "--url", url), strings.NewReader(""), &output, &output)
		if got := output.String(); code != exitOK || !strings.Contains(got, "proxy:xxxxx@") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got exit code %d and %q, want success and a suggestion without the password", line, code, got)
		}
	}
}

func TestCommandExplainsPlainHTTPOnASecurePort(t *testing.T) {
	t.Parallel()
	url := strings.Replace(newSecureServer(t).url, "https", "http", 1)
	wantExit(t, exitFailure, "use https:// instead of http://", "topic", "list", "--url", url)
}
