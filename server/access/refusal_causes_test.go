package access_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/batch"
)

func wantDetailSuffix(t *testing.T, refusal *access.Error, want string) {
	t.Helper()
	if !strings.HasSuffix(refusal.Detail, want) {
		t.Errorf("the refusal is %q, want it to end with %q", refusal.Detail, want)
	}
}

func TestRefusalNamesTheScopeIfAPrefixFits(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(shopGrant("produce", "inbox."))
	e.allowJWTs(shopGrant("consume", "feed.{sub}."))
	anna := e.authenticate(bearer(shopToken("anna")))

	for want, err := range map[string]error{
		`scope consume for topic "inbox.a"; the caller has it only for other topics`:     anna.MayTopic(access.Consume, "inbox.a"),
		`scope produce for topic "feed.anna.a"; the caller has it only for other topics`: anna.MayTopic(access.Produce, "feed.anna.a"),
		`scope consume for all topics; the caller has it only for some topics`:           anna.MayAll(access.Consume),
		`topics and prefixes do not cover topic "feed.ben.a"`:                            anna.MayTopic(access.Consume, "feed.ben.a"),
	} {
		wantDetailSuffix(t, wantCode(t, err, access.CodeForbidden), want)
	}
}

func TestRefusalNamesARepeatedBearer(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(shopGrant("produce"))
	static := e.createToken(produceGrant("worker"))

	for _, token := range []string{"Bearer " + static, "Bearer " + shopToken("anna"), " bearer  " + static} {
		refusal := e.wantRefused(bearer(token), access.CodeUnauthenticated)
		wantDetailSuffix(t, refusal, "an extra word Bearer precedes the token; give your client only the token")
	}
}

func TestRefusalShowsHowToWriteARecordKeyInAURL(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(withRecordKey("user:{sub}", shopGrant("produce")))

	for _, c := range []struct{ subject, arrivesAs, want string }{
		{"+1555", "user: 1555", "a + has a special meaning in a URL, so there you must write key=user%3A%2B1555"},
		{"r&d", "user:r", "a & has a special meaning in a URL, so there you must write key=user%3Ar%26d"},
		{"anna", "user:ben", `"user:anna", as text`},
	} {
		err := e.authenticate(bearer(shopToken(c.subject))).MayUseRecordKeys("t", batchWithKeys(batch.FormText, c.arrivesAs))
		wantDetailSuffix(t, wantCode(t, err, access.CodeForbidden), c.want)
	}
}
