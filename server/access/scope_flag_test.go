package access_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
)

func TestNameInTheScopeFlagMeansOneTopic(t *testing.T) {
	t.Parallel()
	const topics = "pa pay pay$ pay$x payments pay. pay.eu pay-eu pay_eu"
	for _, c := range []struct{ flag, covered string }{
		{"consume:pay", "pay"},
		{"consume:pay.", "pay. pay.eu"},
		{"consume:pay-", "pay-eu"},
		{"consume:pay_", "pay_eu"},
		{"consume:pay*", strings.TrimPrefix(topics, "pa ")},
		{"consume:pay.$", "pay."},
		{"consume", topics},
	} {
		e := newEnv(t)
		var g access.Grant
		g.SetScopesFromFlag([]string{c.flag})
		token := e.createToken(g)

		direct := e.authenticate(bearer(token))
		for _, caller := range []*access.Caller{direct, e.callerOfTicket(token, direct)} {
			var covered []string
			for topic := range strings.FieldsSeq(topics) {
				if caller.MayTopic(access.Consume, topic) == nil {
					covered = append(covered, topic)
				}
			}
			if got := strings.Join(covered, " "); got != c.covered {
				t.Errorf("%s covers %q, want %q", c.flag, got, c.covered)
			}
		}

		if got := g.ScopesForFlag()[0]; got != c.flag {
			t.Errorf("%s is shown as %s, want it unchanged", c.flag, got)
		}
	}
}

func TestNameInAGrantForJWTsMeansOneTopic(t *testing.T) {
	t.Parallel()
	flag := []string{"consume:pay", "produce:inbox*", "consume:notes.{sub}.all", "consume:feed.{sub}."}
	e := newEnv(t)
	g := shopGrant("")
	g.SetScopesFromFlag(flag)
	e.allowJWTs(g)

	token := shopToken("anna")
	anna := e.authenticate(bearer(token))
	for _, caller := range []*access.Caller{anna, e.callerOfTicket(token, anna)} {
		for topic, want := range map[string]bool{
			"pay": true, "notes.anna.all": true, "feed.anna.news": true,
			"payments": false, "pay.eu": false, "notes.anna.allergies": false, "notes.ben.all": false,
		} {
			if got := caller.MayTopic(access.Consume, topic) == nil; got != want {
				t.Errorf("reading %s is allowed: %t, want %t", topic, got, want)
			}
		}
	}
	wantRights(t, anna, "inboxes", "produce")

	if got := g.ScopesForFlag(); !slices.Equal(got, flag) {
		t.Errorf("the scopes are shown as %q, want them unchanged", got)
	}
}

func TestStoredGrantForJWTsKeepsItsPrefix(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(shopGrant("consume:pay"))

	wantRights(t, e.authenticate(bearer(shopToken("anna"))), "payments", "consume")
}

func TestBadScopesOfSubjects(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for _, scope := range []string{"inspect", "consume:notes.{sub}$", "consume:notes.{sub}.a/b$"} {
		if _, err := e.file.AllowJWTs(shopGrant(scope), e.now()); err == nil {
			t.Errorf("subjects got the scope %s, want an error", scope)
		}
	}
}

func TestBadTopicsOfScopes(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for _, g := range []access.Grant{
		{Scopes: []string{"consume:$"}},
		{Scopes: []string{"consume:a$$"}},
		{Scopes: []string{"consume:a$b"}},
		{Scopes: []string{"consume:a/b$"}},
		{Scopes: []string{"consume"}, TopicPrefixes: []string{"a$"}},
	} {
		if _, _, err := e.file.CreateToken(g, e.now()); err == nil {
			t.Errorf("%q with the prefixes %q was accepted, want an error", g.Scopes, g.TopicPrefixes)
		}
	}
}
