package access_test

import (
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
)

// A ticket is valid for its path and its caller until it expires. It can be used repeatedly, and is removed from the
// query.
func TestTicket(t *testing.T) {
	e := newEnv(t)
	alice := e.authenticate(bearer(e.createToken(produceGrant("alice"))))
	ticket := e.issueTicket(alice, "/events")
	for range 2 {
		r := requestFor("/events?a=1&ticket=" + ticket + "&b=2")
		if c := e.authenticate(r); c != alice || r.URL.RawQuery != "a=1&b=2" {
			t.Errorf("authenticated as %q with the query %q, want alice and a=1&b=2", c.Name, r.URL.RawQuery)
		}
	}

	for name, target := range map[string]string{
		"another path":   "/topics/t/partitions/0/records?ticket=",
		"below the path": "/events/x?ticket=",
		"encoded path":   "/%65vents?ticket=",
	} {
		if c, err := e.Authenticate(requestFor(target+ticket), true); err == nil {
			t.Errorf("%s: authenticated as %q, want a refusal", name, c.Name)
		}
	}
	twice := e.issueTicket(alice, "/events")
	e.wantRefused(requestFor("/events?ticket="+twice+"&ticket="+twice), access.CodeUnauthenticated)
	other := e.issueTicket(e.authenticate(bearer(e.createToken(produceGrant("bob")))), "/events")
	for _, bad := range []string{"", "x", twice + "x", twice[1:], "%zz", other[:11] + twice[11:], twice[:11] + other[11:]} {
		e.wantRefused(requestFor("/events?ticket="+bad), access.CodeUnauthenticated)
	}

	late := e.issueTicket(alice, "/events")
	e.advance(access.TicketLife)
	e.wantRefused(requestFor("/events?ticket="+late), access.CodeUnauthenticated)
}

// A ticket becomes invalid when its token is revoked.
func TestTicketOfARevokedToken(t *testing.T) {
	e := newEnv(t)
	alice := e.authenticate(bearer(e.createToken(produceGrant("alice"))))
	ticket := e.issueTicket(alice, "/events")
	e.revoke("alice")
	e.wantRefused(requestFor("/events?ticket="+ticket), access.CodeUnauthenticated)
}

// An anonymous server creates tickets too. They become invalid when access control is switched on.
func TestAnonymousTicket(t *testing.T) {
	e := newEnv(t)
	everybody := e.authenticate(request())
	if c := e.authenticate(requestFor("/events?ticket=" + e.issueTicket(everybody, "/events"))); c != everybody {
		t.Errorf("authenticated as %q, want the anonymous caller", c.Name)
	}
	ticket := e.issueTicket(everybody, "/events")
	e.createToken(produceGrant("alice"))
	e.wantRefused(requestFor("/events?ticket="+ticket), access.CodeUnauthenticated)
}

// On routes that accept no tickets, ticket is an ordinary query parameter.
func TestTicketOnlyWhereItIsTaken(t *testing.T) {
	e := newEnv(t)
	alice := e.authenticate(bearer(e.createToken(produceGrant("alice"))))
	r := requestFor("/topics?ticket=" + e.issueTicket(alice, "/topics"))
	if c, err := e.Authenticate(r, false); err == nil {
		t.Errorf("authenticated as %q, want a refusal", c.Name)
	}
	if r.URL.RawQuery == "" {
		t.Error("the query is empty, want it unchanged")
	}
}

// A ticket ends when its certificate's authority is dropped, although the browser sends no certificate that could be
// verified again.
func TestTicketOfADroppedAuthority(t *testing.T) {
	s := newTLSEnv(t, access.TLSOptions{})
	s.allow("CN=x")
	caller, err := s.Authenticate(s.requestWithCertificate(t, s.users.Issue(certtest.Template{CommonName: "x"})), false)
	if err != nil {
		t.Fatal(err)
	}

	target := "/events?ticket=" + s.issueTicket(caller, "/events")
	s.authenticate(requestFor(target))
	certtest.Replace(t, s.ca, certtest.NewCA(t, "second").PEM())
	if _, err := s.tls.Reload(); err != nil {
		t.Fatal(err)
	}

	s.Distrust()
	s.wantRefused(requestFor(target), access.CodeUnauthenticated)
}
