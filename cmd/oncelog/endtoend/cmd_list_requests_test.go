package endtoend

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestListsSkipTopicsThatHaveNothingToList(t *testing.T) {
	t.Parallel()
	g, in := newServerProcess(t, "--push-allow", "127.0.0.1/32"), newInbox(t)
	for n := range 20 {
		g.createTopic("empty-"+strconv.Itoa(n), 1, openapi.TopicConfig{})
	}
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.oncelog("source", "set", "payments", "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
	g.oncelog("push", "set", "payments", "shop", in.URL, "--secret-file", writeTempFile(t, commandSecret))

	var requests atomic.Int64
	url := startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, "/topics/empty-") {
			requests.Add(1)
		}
		return false
	})

	for command, want := range map[string]string{"consumers": "shop", "push": "shop", "source": "github"} {
		if out := g.oncelog(command, "list", "--url", url); !strings.Contains(out, want) {
			t.Errorf("%s list printed %q, want it to contain %q", command, out, want)
		}
		if n := requests.Swap(0); n > 0 {
			t.Errorf("%s list made %d requests about topics that have nothing to list", command, n)
		}
	}
}
