package status

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// Clients such as wget first send each request without credentials, and add the password only after the 401 with the
// Basic challenge. That 401 becomes a finding only after challengeGrace, or a monitor could see it between the two
// requests. On a slow link, the second request still ends the finding if it comes within challengeTimeout.
const (
	challengeGrace   = 900 * time.Millisecond
	challengeTimeout = time.Minute
)

const headerIdempotencyKey = "Idempotency-Key"

// authChallengeFingerprint identifies a request by what is known before its body is read.
func authChallengeFingerprint(r *http.Request) Fingerprint {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // the second request may use a new connection
	return requestIdentity{
		remoteHost: host, userAgent: r.UserAgent(), url: r.URL.RequestURI(), contentLength: r.ContentLength,
		idempotencyKey: r.Header.Get(headerIdempotencyKey),
	}.fingerprint()
}

// BasicAuthenticated resolves the 401 that a request with a valid Basic password has answered, if there was one. It does
// not wait for the append, which may be a long upload and gets its own finding if it is refused.
func (m *Monitor) BasicAuthenticated(r *http.Request) {
	if retries := &m.incidents.Retries; !retries.empty() {
		retries.resolveNewest(authChallengeFingerprint(r), m.config.Now().Add(-challengeTimeout))
	}
}

// appendFingerprints are the ways to recognise an append when it is sent again. A success in the same topic is not
// enough, because a healthy sender would then hide one that loses all its records.
type appendFingerprints struct {
	callerAndKey, callerAndBody, keyAndBody, body Fingerprint
}

func fingerprintAppend(r *http.Request, topic string, caller *access.Caller, bodyDigest uint64) (f appendFingerprints) {
	f.body = BodyFingerprint(topic, "", bodyDigest)
	key := r.Header.Get(headerIdempotencyKey)
	if key != "" && bodyDigest != 0 {
		f.keyAndBody = requestIdentity{topic: topic, idempotencyKey: key, bodyDigest: bodyDigest}.fingerprint()
	}
	if caller == nil {
		return f
	}
	if key != "" {
		f.callerAndKey = requestIdentity{topic: topic, idempotencyKey: key, caller: caller.Name}.fingerprint()
	}
	f.callerAndBody = BodyFingerprint(topic, caller.Name, bodyDigest)
	return f
}

// expectedForRetry returns the fingerprint that the retry of a refused append must have.
func (f appendFingerprints) expectedForRetry(code store.Code) Fingerprint {
	switch code { //nolint:exhaustive // most codes need no rule of their own
	case access.CodeUnauthenticated: // an equal body is not enough, since a sender with a valid token may send it too
		return f.keyAndBody
	case access.CodeForbidden: // the retry may have another caller's token
		return cmp.Or(f.keyAndBody, f.callerAndKey, f.callerAndBody)
	case store.CodeKeyReused: // the key belongs to another record
		return f.callerAndBody
	default: // there is no caller if the request was refused before authentication, as it is for a wrong path
		return cmp.Or(f.callerAndKey, f.callerAndBody, f.keyAndBody, f.body)
	}
}

// RequestSucceeded resolves the earlier refusals of an append that is now stored.
func (m *Monitor) RequestSucceeded(r *http.Request, caller *access.Caller, bodyDigest uint64) {
	if m.incidents.Retries.empty() {
		return
	}
	if topic, appends := m.isAppendAttempt(r, ""); appends {
		f := fingerprintAppend(r, topic, caller, bodyDigest)
		m.incidents.Retries.Resolve(f.callerAndKey, f.callerAndBody, f.keyAndBody, f.body)
	}
}

// TopicDeleted ends the findings about the incidents in a topic.
func (m *Monitor) TopicDeleted(topic string) { m.incidents.resolveAllInTopic(topic) }

// detectDeletedTopics notices the deletions for which no request calls TopicDeleted: a topic can expire, or be deleted
// through another gateway. A topic that has never existed keeps its findings, since its sender needs to be corrected.
func (m *Monitor) detectDeletedTopics(st store.Engine, now time.Time) {
	ctx, cancel := context.WithTimeout(store.Peek(context.Background()), samplePeriod) // a cluster may not respond
	defer cancel()
	for _, series := range m.incidents.unresolvedKeysWithTopic(now) {
		if series.code == string(store.CodeUnknownTopic) {
			continue
		}
		if _, err := st.Topic(ctx, series.topic); err == nil || store.CodeOf(err) == store.CodeUnknownTopic {
			m.incidents.setTopicExists(series, err == nil)
		}
	}
}
