package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// The cache keeps for two minutes whatever does not forbid that, as Varnish does by default.
func TestCommandsSeeChangesThroughACachingProxy(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	cache := runProxyRecipe(t, "nginx", 0, "127.0.0.1:8080", g.listen,
		"upstream oncelog", "proxy_cache_path cache keys_zone=site:1m;\nupstream oncelog",
		"proxy_http_version", "proxy_cache site; proxy_cache_valid 200 404 2m;\nproxy_http_version") + "/log"

	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("anna"))
	g.oncelog("consume", "t", "--url", cache)
	g.oncelog("erase", "--contains", "anna", "--dry-run", "--url", cache)

	g.appendRecords("t", 0, textRecord("ben"))
	if got := g.oncelog("consume", "t", "--url", cache); got != "anna\nben\n" {
		t.Errorf("consume has printed %q, want both records", got)
	}

	g.createTopic("copies", 1, openapi.TopicConfig{})
	g.appendRecords("copies", 0, textRecord("anna"))
	g.oncelog("erase", "--contains", "anna", "--yes", "--url", cache)
	if left := g.oncelog("consume", "t") + g.oncelog("consume", "copies"); strings.Contains(left, "anna") {
		t.Errorf("erase has succeeded, but the topics still have %q", left)
	}
}
