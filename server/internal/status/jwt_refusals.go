package status

import (
	"fmt"
	"net/http"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// handleRefusalOfJWT deals with the refusals of subjects, and of JWTs that identify no caller. It returns false for all
// others, such as those of a service with a valid JWT, which count as they would with a static token.
//
// Among very many devices, some always have an expired token or make a mistake, and anybody can forge a token. The only
// one of these refusals that raises an alert is therefore that of an expired token which a service keeps sending.
func (m *Monitor) handleRefusalOfJWT(r *http.Request, caller *access.Caller, p *openapi.Problem) bool {
	isJWT, lockedOutGrant := m.config.Access.DescribeJWT(bearerToken(r))
	isUnauthenticated := p.Code == access.CodeUnauthenticated
	isOfNoCaller := isJWT && (caller == nil || isUnauthenticated)
	isOfSubject := caller != nil && caller.IsSubject()
	if !isOfNoCaller && !isOfSubject {
		return false
	}

	if isUnauthenticated && lockedOutGrant != "" && !isMonitoringRequest(r) {
		m.recordLockedOutService(lockedOutGrant, p)
	} else if _, appends := m.isAppendAttempt(r, p.Code); appends {
		m.recordRefusedJWT(p)
	}
	return true
}

// recordLockedOutService raises an alert for a service that does not renew its JWT.
func (m *Monitor) recordLockedOutService(grant string, p *openapi.Problem) {
	m.refused.add(p.Code)
	m.refusedTokens.Note(m.config.Now(), Incident{
		Code:   p.Code,
		Urgent: tokenAlertDuration,
		Advice: fmt.Sprintf("A service of the grant %q keeps sending a JWT that has expired, and can neither write nor read. "+
			"Find out why it does not renew its token, and check the clocks of the issuer and the server.", grant),
		Sentence: describeRefusedTokens(p),
	})
}

// recordRefusedJWT lists a refused append without raising an alert.
func (m *Monitor) recordRefusedJWT(p *openapi.Problem) {
	code, status := p.Code, p.Status
	m.refused.addRoutine(code)
	m.refusedJWTs.Note(m.config.Now(), Incident{
		Code:   code,
		Advice: "A few are normal if many users or devices send records, so these do not fail the health check.",
		Reason: problem.Shorten(p.Detail),
		Quote:  quoteAnswerInAdvice,
		Sentence: func(_ string, times int64) string {
			if times == 1 {
				return fmt.Sprintf("One append with a JWT was refused: %d %s.", status, code)
			}
			return fmt.Sprintf("%s appends with a JWT were refused: %d %s.", Grouped(times), status, code)
		},
	})
}

// NoteLostPositionOfSubject lists a subject's cursor that suggests a rollback, without raising an alert.
func (m *Monitor) NoteLostPositionOfSubject() {
	m.refusedJWTs.Note(m.config.Now(), Incident{
		Code: string(store.CodePositionLost),
		Sentence: func(string, int64) string {
			return "A reader with a JWT sent a cursor for records that the store does not have."
		},
		Advice: "Users can edit their cursors, so this does not fail the health check. " +
			"If the server was started on an older copy of its data, " +
			`the steps to take are under "After a restore" in docs/recovery.md.`,
	})
}

// keyOutageFindings reports the issuers whose keys could not be fetched twice in a row.
func (m *Monitor) keyOutageFindings() (findings []openapi.Finding) {
	for _, outage := range m.config.Access.KeyOutages() {
		if outage.Failures < 2 {
			continue
		}
		findings = append(findings, openapi.Finding{
			Level:    LevelAttention,
			Code:     CodeIssuerKeys,
			Since:    codec.FormatTime(outage.Since),
			Sentence: fmt.Sprintf("The keys of the issuer %q cannot be fetched.", outage.Issuer),
			Advice: "Check that the server can reach the provider. Keys that were fetched earlier stay in use. " +
				"Tokens with any other key get a 503, and their senders retry. The last error was: " +
				problem.Shorten(outage.Err.Error()),
		})
	}
	return findings
}
