package status

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// A producer asks for its ID and its topic before it appends. If its token is refused there, no append ever arrives, so
// the refused appends alone would not show that it is locked out.

// tokenAlertDuration is how long the alert stays active after a refusal. No success resolves it, because a fleet can
// share one name and one address, and a healthy device would then hide one that is locked out.
const tokenAlertDuration = 15 * time.Minute

// keepNameAdvice belongs to all advice about replacing a token.
const keepNameAdvice = "A new token needs the same --name as the old one, which oncelog token list shows. " +
	"Under another name, the sender loses its producers, and its retries are stored again."

// tokenID returns the ID of the request's token. It returns false for the guesses of scanners, which lack a token's
// checksum.
func tokenID(r *http.Request) (string, bool) {
	_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return access.TokenID(strings.TrimSpace(token))
}

// isLockedOut reports whether a refusal shows that a program's token keeps it from working.
func isLockedOut(r *http.Request, caller *access.Caller, code string) bool {
	if _, hasToken := tokenID(r); !hasToken || isMonitoringRequest(r) {
		return false
	}
	if code != access.CodeForbidden {
		return code == access.CodeUnauthenticated
	}

	// Commands find out what they may do by trying, so only the first requests of a producer count.
	collection, name, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/")
	asksForID := collection == "producers" && (r.Method == http.MethodPost || r.Method == http.MethodPut)
	describesTopic := collection == "topics" && r.Method == http.MethodGet && store.ValidTopicName(name)
	return caller != nil && (asksForID || describesTopic && caller.May(access.Produce) == nil)
}

// isMonitoringRequest reports whether a request comes from a monitor or the status page, which report a refusal
// themselves.
func isMonitoringRequest(r *http.Request) bool {
	switch r.URL.Path {
	case "/events", "/findings", "/metrics":
		return true
	}
	return r.Method == http.MethodGet && strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// recordRefusedToken counts a request for which [isLockedOut] is true. id is that of its token.
func (m *Monitor) recordRefusedToken(id string, p *openapi.Problem) {
	code, status := p.Code, p.Status
	m.refused.add(code)
	m.refusedTokens.Note(m.config.Now(), Incident{
		Code:   code,
		Urgent: tokenAlertDuration,
		Advice: fmt.Sprintf("The last token had the id %q. %s The last answer said: %s",
			id, adviceByRefusalCode[store.Code(code)], problem.Shorten(p.Detail)),
		Sentence: func(_ string, times int64) string {
			if times == 1 {
				return fmt.Sprintf("One request with a token was refused: %d %s.", status, code)
			}
			return fmt.Sprintf("%s requests with a token were refused: %d %s.", Grouped(times), status, code)
		},
	})
}
