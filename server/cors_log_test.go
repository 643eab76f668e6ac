package server_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
)

func (e *env) sendPreflight(origin string) {
	e.t.Helper()
	e.do("OPTIONS", "/topics/t/records", "", "Origin: "+origin, "Access-Control-Request-Method: POST")
}

// originsLoggedAsRefused returns the origin of each log line that advises --cors-origin.
func (e *env) originsLoggedAsRefused() (origins []string) {
	for _, line := range e.log.lines(e.t) {
		if line["level"] == "WARN" && strings.Contains(line["msg"].(string), "--cors-origin") {
			origins = append(origins, line["origin"].(string))
		}
	}
	return origins
}

func TestRefusedOriginIsLogged(t *testing.T) {
	t.Parallel()
	const shop = "https://a.shop.example"
	for _, allowed := range [][]string{nil, {"https://*.shop.example"}} {
		e := newEnv(t, func(o *server.Options) { o.CORSOrigins = allowed }).unchecked()
		e.createTopic("t")

		// These come from other clients, from the server's own pages, also behind a proxy, and from a webhook sender.
		e.do("OPTIONS", "/topics/t/records", "")
		e.get("/topics", "Sec-Fetch-Site: cross-site")
		e.get("/topics", "Origin: "+e.url)
		e.get("/topics", "Origin: https://proxy.example", "Sec-Fetch-Site: same-origin")
		e.doJSON("POST", "/topics/t/records", "1", "Origin: "+e.url).wantStatus(200)
		e.doJSON("POST", "/hooks/t", "1", "Origin: https://sender.example")
		expectEqual(t, nil, e.originsLoggedAsRefused())

		// A browser sends simple reads and writes without a preflight.
		e.sendPreflight("https://preflight.example")
		e.get("/topics", "Origin: https://read.example").wantStatus(200)
		e.do("POST", "/topics/t/records", "1", "Origin: https://write.example").wantStatus(403)
		e.sendPreflight(shop)

		want := []string{"https://preflight.example", "https://read.example", "https://write.example"}
		if allowed == nil {
			want = append(want, shop)
		}
		expectEqual(t, want, e.originsLoggedAsRefused())
	}
}

func TestRefusedOriginsCannotFloodTheLog(t *testing.T) {
	t.Parallel()
	var minutes atomic.Int64
	e := newEnv(t, func(o *server.Options) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(minutes.Load()) * time.Minute) }
	}).unchecked()

	var origins []string
	for n := range 12 {
		origins = append(origins, fmt.Sprintf("https://%d.example", n))
		e.sendPreflight(origins[n])
		e.sendPreflight(origins[n])
	}
	expectEqual(t, origins[:10], e.originsLoggedAsRefused())

	minutes.Add(10)
	e.sendPreflight(origins[0])
	expectEqual(t, slices.Concat(origins[:10], origins[:1]), e.originsLoggedAsRefused())

	e.sendPreflight("https://" + strings.Repeat("x", 10_000))
	if got := len(e.originsLoggedAsRefused()[11]); got > 1100 {
		t.Errorf("the logged origin has %d bytes, want it shortened", got)
	}
}
