package endtoend

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func TestSourceShowNamesThePeriodToRedeliver(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.oncelog("source", "set", "billing", "--secret-file", fileWith(t, "secret"), "--preset", "hmac", "--header", "Paddle-Signature", "--prefix", "h1=",
		"--signed", "{timestamp}:{body}", "--timestamp-from", "part:ts", "--verify-token", "hello", "--idempotency-key-from", "body:/event_id")
	for restarts, crash := range []bool{true, false} {
		stopped := time.Now().Truncate(time.Millisecond)
		g.restart(crash)
		var source openapi.Source
		if err := json.Unmarshal([]byte(g.oncelog("source", "show", "billing", "-o", "json")), &source); err != nil || len(*source.Outages) != restarts+1 {
			t.Fatalf("%+v, %v", source, err)
		}
		newest := (*source.Outages)[0]
		from, _ := time.Parse(time.RFC3339, newest.From)
		to, _ := time.Parse(time.RFC3339, newest.To)
		if to.Before(stopped) || !crash && from.Before(stopped) {
			t.Errorf("stopped at %v, crash: %t: %+v", stopped, crash, newest)
		}
		shown := g.oncelog("source", "show", "billing")
		for _, want := range []string{"redeliver", newest.From, newest.To, "{timestamp}:{body}", "part:ts", "hello"} {
			if !strings.Contains(shown, want) {
				t.Errorf("%s is not in %s", want, shown)
			}
		}
	}
}
