package access_test

import (
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
)

// TestTicket: a ticket is valid for its path and its caller until it expires. It can be used
// repeatedly, and is removed from the query.
func TestTicket(t *testing.T) {
	e := newEnv(t)
	alice := e.caller(bearer(e.token(produce("alice"))))
	ticket := e.ticket(alice, "/events")
	for range 2 {
		r := ask("/events?a=1&ticket=" + ticket + "&b=2")
		if c := e.caller(r); c != alice || r.URL.RawQuery != "a=1&b=2" {
			t.Errorf("authenticated as %q, query %q", c.Name, r.URL.RawQuery)
		}
	}

	for name, target := range map[string]string{
		"another path":   "/topics/t/partitions/0/records?ticket=",
		"below the path": "/events/x?ticket=",
		"encoded path":   "/%65vents?ticket=",
	} {
		if c, err := e.Authenticate(ask(target+ticket), true); err == nil {
			t.Errorf("%s: authenticated as %q", name, c.Name)
		}
	}
	twice := e.ticket(alice, "/events")
	e.refused(ask("/events?ticket="+twice+"&ticket="+twice), access.CodeUnauthenticated)
	other := e.ticket(e.caller(bearer(e.token(produce("bob")))), "/events")
	for _, bad := range []string{"", "x", twice + "x", twice[1:], "%zz", other[:11] + twice[11:], twice[:11] + other[11:]} {
		e.refused(ask("/events?ticket="+bad), access.CodeUnauthenticated)
	}

	late := e.ticket(alice, "/events")
	e.pass(access.TicketLife)
	e.refused(ask("/events?ticket="+late), access.CodeUnauthenticated)
}

// TestTicketOfARevokedToken: the ticket is invalid too.
func TestTicketOfARevokedToken(t *testing.T) {
	e := newEnv(t)
	alice := e.caller(bearer(e.token(produce("alice"))))
	ticket := e.ticket(alice, "/events")
	e.revoke("alice")
	e.refused(ask("/events?ticket="+ticket), access.CodeUnauthenticated)
}

// TestAnonymousTicket: an anonymous server creates tickets too. They become invalid when access
// control is switched on.
func TestAnonymousTicket(t *testing.T) {
	e := newEnv(t)
	everybody := e.caller(request())
	if c := e.caller(ask("/events?ticket=" + e.ticket(everybody, "/events"))); c != everybody {
		t.Errorf("authenticated as %q", c.Name)
	}
	ticket := e.ticket(everybody, "/events")
	e.token(produce("alice"))
	e.refused(ask("/events?ticket="+ticket), access.CodeUnauthenticated)
}

// TestTicketOnlyWhereItIsTaken: on other routes it is a normal query parameter.
func TestTicketOnlyWhereItIsTaken(t *testing.T) {
	e := newEnv(t)
	alice := e.caller(bearer(e.token(produce("alice"))))
	r := ask("/topics?ticket=" + e.ticket(alice, "/topics"))
	if c, err := e.Authenticate(r, false); err == nil {
		t.Errorf("authenticated as %q", c.Name)
	}
	if r.URL.RawQuery == "" {
		t.Error("the query was touched")
	}
}

// TestTicketOfADroppedAuthority: the browser sends no certificate that could be verified again.
func TestTicketOfADroppedAuthority(t *testing.T) {
	s := newSecured(t, access.TLSOptions{})
	s.allow("CN=x")
	caller, err := s.Authenticate(s.requestWith(t, s.users.Issue(certtest.Template{CommonName: "x"})), false)
	if err != nil {
		t.Fatal(err)
	}

	target := "/events?ticket=" + s.ticket(caller, "/events")
	s.caller(ask(target))
	certtest.Replace(t, s.ca, certtest.NewCA(t, "second").PEM())
	if _, err := s.tls.Reload(); err != nil {
		t.Fatal(err)
	}

	s.Distrust()
	s.refused(ask(target), access.CodeUnauthenticated)
}
