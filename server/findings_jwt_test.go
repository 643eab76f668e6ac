package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
)

func forgedJWT(subject string) string {
	return "Authorization: Bearer " + jwttest.NewKey("k").Sign(jwttest.Claims("shop", subject))
}

// Anybody who can sign up could otherwise page the operator.
func TestMistakesOfSubjectsRaiseNoAlert(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	p := l.createTopic("t")
	l.createTopic("other")
	l.allowSubjects(t, "produce", "t")
	anna, e := shopJWT("anna"), l.unchecked()
	pid := l.newPID(anna)
	e.doJSON("POST", p+"/batches", producerBatch(pid, 1, 0), anna).wantStatus(200)

	e.doJSON("POST", p+"/batches", producerBatch(pid, 1, 9), anna, "Prefer: wait=0").wantProblem("out-of-order-sequence")
	e.doJSON("POST", p+"/batches", producerBatch(pid, 0, 0), anna).wantProblem("producer-fenced")
	e.do("POST", "/topics/other/records", "1", anna).wantProblem("forbidden")
	e.do("POST", "/topics/t.missing/records", "1", anna).wantProblem("unknown-topic")
	e.do("POST", "/topics/t/record", "1", anna).wantProblem("not-found")
	e.do("PUT", "/producers/p", "", anna).wantProblem("forbidden")
	e.do("POST", "/topics/t/records", "1", forgedJWT("anna")).wantProblem("unauthenticated")
	e.do("POST", "/topics/t/records", "1", shopJWTFor("anna", -time.Second)).wantStatus(401)
	e.get("/topics/t/records?idempotencyKeyFrom=digest&message=1", anna).wantProblem("method-not-allowed")

	l.waitFor("the refusals are listed", func() bool {
		return strings.Contains(string(l.get("/findings", l.root).body), "2 appends with a JWT were refused: 401")
	})
	l.get("/findings?check=true", l.root).wantStatus(200)
	l.get("/metrics", l.root).wantBodyContains("\noncelog_gaps_lasting_total 0\n",
		`oncelog_appends_refused_total{code="unauthenticated"} 2`)
	l.get("/producers/"+decimal(pid), anna).wantStatus(200).wantBodyContains("out-of-order-sequence", "producer-fenced")
}

// The status page would otherwise always be red, because some device always has an expired token.
func TestExpiredJWTOfASubjectIsNoSeriousRefusal(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowSubjects(p.t, "produce")
		p.request(201, "PUT /topics/t", "{}", p.auth.root)
		p.request(401, postToT, "1", shopJWTFor("anna", -time.Second))
		p.request(401, postToT, "1")
		time.Sleep(2 * time.Second)

		_, samples := openStatusStream(p.t, p.s, "?history=1", p.auth.root).takeSamples(p.t)
		if got := samples[len(samples)-1].Totals.Refused; got != 1 {
			p.t.Errorf("got %d serious refusals, want only the one without a token", got)
		}
	})
}

func TestServiceThatKeepsAnExpiredJWTRaisesAnAlert(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowSubjects(p.t, "produce")
		p.auth.allowService(p.t, "shop", "produce")
		forged := "Authorization: Bearer " + jwttest.NewKey("k").Sign(jwttest.Claims("shop", "shop").With(jwttest.Fields{"exp": 1}))
		ofSubject, kept := shopJWTFor("anna", -time.Second), shopJWTFor("shop", -time.Second)

		for range 2 {
			for _, token := range []string{forged, ofSubject, kept} {
				p.request(401, "POST /producers", "", token)
			}
			time.Sleep(29 * time.Second)
		}
		for _, token := range []string{forged, ofSubject, shopJWTFor("shop", -time.Hour)} {
			p.request(401, "POST /producers", "", token)
		}
		p.request(401, "GET /metrics", "", kept)
		p.wantOpen("")

		p.request(401, "POST /producers", "", kept)
		if advice := p.wantOpen("unauthenticated")[0].Advice; !strings.Contains(advice, "renew") {
			p.t.Errorf("the advice is %q, want it to be about renewing the token", advice)
		}
		p.request(503, "GET /findings?check=true", "", p.auth.root)
	})
}

func TestServiceWithAJWTIsReportedLikeOneWithAStaticToken(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowService(p.t, "shop", "produce", "shop.")
		p.request(403, "GET /topics/sales", "", shopJWT("shop"))
		p.wantOpen("forbidden")
	})
}

// Such a sender is losing its records, as one with a mistyped token is.
func TestJWTRaisesAnAlertOnAServerWithoutSuchGrants(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.request(201, "PUT /topics/t", "{}", p.auth.root)
		p.request(401, postToT, "1", shopJWT("anna"))
		p.wantOpen("unauthenticated")
	})
}

func TestExpiringGrantForSubjectsIsReportedOnce(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowJWTs(p.t, access.Grant{Scopes: []string{"produce"}, ExpiresAt: time.Now().Add(7*day + 2*time.Minute)})
		time.Sleep(3 * time.Minute)
		for _, subject := range []string{"anna", "ben"} {
			p.request(201, "POST /producers", "", shopJWT(subject))
		}

		got := p.wantOpen("token-expiry")[0].Sentence
		if !strings.Contains(got, "for JWTs") || strings.Contains(got, "In all") {
			p.t.Errorf("the finding says %q, want it to be about one grant", got)
		}
	})
}

func TestIssuerWithoutKeysIsReported(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	provider := jwttest.StartProvider(t, key)
	provider.Publish()

	l := newAuthEnv(t)
	g := access.Grant{Scopes: []string{"produce"}, JWT: &access.JWT{Issuer: provider.URL, Audience: "oncelog", Require: []string{"sub=*"}}}
	if _, err := l.file.AllowJWTs(g, time.Now()); err != nil {
		t.Fatal(err)
	}

	token := "Authorization: Bearer " + key.Sign(jwttest.Claims(provider.URL, "anna"))
	l.do("POST", "/producers", "", token).wantProblemDetail("not-ready", "keys of its issuer")
	l.waitFor("a finding names the issuer", func() bool {
		return strings.Contains(string(l.get("/findings", l.root).body), provider.URL)
	})
	l.get("/findings?check=true", l.root).wantProblemDetail("not-ready", "issuer-keys")
}

func TestCursorOfASubjectRaisesNoAlert(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	p := l.createTopic("t")
	l.doJSON("POST", p+"/batches", oneRecordBatch, l.root).wantStatus(200)
	l.allowSubjects(t, "consume")
	anna, e := shopJWT("anna"), l.unchecked()

	withEditedCursor := func(path, parameter string) string {
		cursor, err := codec.ParseCursor(parameter, e.get(path, anna, "Accept: application/x-ndjson").header.Get("Next-Cursor"))
		if err != nil {
			t.Fatal(err)
		}
		cursor.Offsets[0]++
		return path + "?" + parameter + "=" + cursor.String()
	}
	for _, path := range []string{p + "/records", "/topics/t/records", "/topics/t/export.csv"} {
		e.get(withEditedCursor(path, "cursor"), anna).wantProblem("position-lost")
	}
	e.get(withEditedCursor("/topics/t/export.csv", "until"), anna).wantProblem("position-lost")

	l.waitFor("all refusals are listed", func() bool {
		return strings.Contains(string(l.get("/findings", l.root).body), `"times":4`)
	})
	l.get("/findings?check=true", l.root).wantStatus(200)
}

func TestPartitionLimitRaisesAnAlert(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowSubjects(p.t, "produce")
		p.request(201, "PUT /topics/chat.a", "{}", shopJWT("anna"))
		p.request(200, "PUT /topics/chat.a", "{}", shopJWT("anna"))
		p.wantOpen("")

		ben, backend := shopJWTFor("ben", time.Hour), p.auth.token(p.t, "backend", "produce")
		for _, c := range []struct {
			line, token string
			status      int
		}{
			{"PUT /topics/chat.b", ben, 422},
			{"POST /topics/chat.b/records", ben, 404},
			{"PUT /topics/chat.b", backend, 422},
		} {
			p.request(c.status, c.line, "{}", c.token)
			p.wantOpen("partition-limit")
			time.Sleep(5 * time.Minute)
			p.wantOpen("")
		}
	}, withStreams, func(o *server.Options) { o.MaxAutoPartitions = 1 })
}
