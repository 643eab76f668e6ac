package server

import (
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/problem"
)

// Anybody can send any Origin header, so only a few origins are logged in each period.
const (
	maxLoggedOrigins = 10
	originLogPeriod  = 10 * time.Minute
)

// refusedOriginLog tells the operator about web pages whose origin is not allowed. The browser hides the response from
// such a page, which learns only "Failed to fetch". It is safe for concurrent use.
type refusedOriginLog struct {
	logger *slog.Logger
	now    func() time.Time

	mu          sync.Mutex
	periodStart time.Time
	logged      []string // the origins that have been logged in this period
}

// warn logs the request's origin, unless it has none or the limits forbid that.
func (l *refusedOriginLog) warn(r *http.Request) {
	origin := problem.Shorten(r.Header.Get("Origin"))
	if origin == "" || !l.admit(origin) {
		return
	}

	l.logger.WarnContext(r.Context(),
		"a request came from a web page whose origin is not allowed; "+
			"if the page is yours, and no proxy adds the CORS headers, add its origin with --cors-origin",
		slog.String("origin", origin), slog.String("remote", r.RemoteAddr))
}

// admit reports whether an origin may be logged now, and remembers it if so.
func (l *refusedOriginLog) admit(origin string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if now := l.now(); now.Sub(l.periodStart) >= originLogPeriod {
		l.periodStart, l.logged = now, nil
	}
	if len(l.logged) == maxLoggedOrigins || slices.Contains(l.logged, origin) {
		return false
	}

	l.logged = append(l.logged, origin)
	return true
}
