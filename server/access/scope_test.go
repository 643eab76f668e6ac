package access_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
)

func TestScopeAppliesOnlyToItsOwnPrefixes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		scopes, prefixes string
		rights           map[string]string // by topic
		covered          []string
	}{
		{
			"consume:payments produce:invoices produce:failed.", "",
			map[string]string{"payments": "consume", "invoices": "produce", "failed.1": "produce", "other": ""},
			[]string{"failed.", "invoices", "payments"},
		},
		{
			"consume produce:invoices", "payments refunds",
			map[string]string{"payments": "consume", "refunds": "consume", "invoices": "produce", "other": ""},
			[]string{"invoices", "payments", "refunds"},
		},
		{
			"consume admin:own.", "",
			map[string]string{"own.1": "produce,consume,admin", "other": "consume"},
			[]string{""},
		},
	} {
		e := newEnv(t)
		scopes, prefixes := strings.Fields(c.scopes), strings.Fields(c.prefixes)
		forJWTs := withName("service", shopGrant("", prefixes...))
		forJWTs.Scopes = scopes
		e.allowJWTs(forJWTs)

		for _, token := range []string{e.createToken(access.Grant{Scopes: scopes, TopicPrefixes: prefixes}), shopToken("anna")} {
			direct := e.authenticate(bearer(token))
			for _, caller := range []*access.Caller{direct, e.callerOfTicket(token, direct)} {
				for topic, want := range c.rights {
					wantRights(t, caller, topic, want)
				}

				readsAll := slices.Equal(c.covered, []string{""})
				if (caller.MayAll(access.Consume) == nil) != readsAll || caller.MayAll(access.Produce) == nil || !caller.Limited() {
					t.Errorf("%s: %s has the wrong rights for all topics", c.scopes, caller.Name)
				}
				if got := caller.CoveredPrefixes(); !slices.Equal(got, c.covered) {
					t.Errorf("%s: %s covers %q, want %q", c.scopes, caller.Name, got, c.covered)
				}
			}
		}
	}
}

// callerOfTicket returns the caller that presents a ticket of the given one.
func (e *env) callerOfTicket(token string, caller *access.Caller) *access.Caller {
	e.t.Helper()
	r := request()
	ticket, _ := e.Ticket(bearer(token), caller, r.URL.Path)
	r.URL.RawQuery = "ticket=" + ticket

	holder, err := e.Authenticate(r, true)
	if err != nil {
		e.t.Fatal(err)
	}
	return holder
}

func TestClaimsAreFilledIntoThePrefixOfTheirScope(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	g := shopGrant("", "news.", "feed.{sub}.")
	g.Scopes = []string{"consume", "produce:outbox.{sub}."}
	e.allowJWTs(g)

	token := shopToken("anna")
	direct := e.authenticate(bearer(token))
	for _, anna := range []*access.Caller{direct, e.callerOfTicket(token, direct)} {
		for topic, want := range map[string]string{
			"news.1": "consume", "feed.anna.1": "consume", "outbox.anna.1": "produce", "feed.ben.1": "", "outbox.ben.1": "",
		} {
			wantRights(t, anna, topic, want)
		}
	}
}

func TestBadPrefixesOfScopes(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for want, g := range map[string]access.Grant{
		"no topic or prefix after": {Scopes: []string{"consume:"}},
		"consume:orders,consume:":  {Scopes: []string{"consume:a", "b"}},
		`"a/b" cannot be`:          {Scopes: []string{"consume:a/b"}},
		`"{sub}." cannot be`:       {Scopes: []string{"consume:{sub}."}},
		`"" cannot be`:             {Scopes: []string{"consume"}, TopicPrefixes: []string{"a", ""}},
		"would have no effect":     {Scopes: []string{"consume:a"}, TopicPrefixes: []string{"b"}},
		"more than 100 topic":      {Scopes: slices.Repeat([]string{"consume:a"}, 101)},
	} {
		if _, _, err := e.file.CreateToken(g, e.now()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q gives the error %v, want one with %q", g.Scopes, err, want)
		}
	}

	if _, err := e.file.AllowJWTs(shopGrant("admin:own."), e.now()); err == nil {
		t.Error("subjects got the scope admin, want an error")
	}
}
