package access_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/access"
)

func withTopicKeys(g access.Grant) access.Grant {
	g.TopicKeys = true
	return g
}

func TestNameKeepsItsOwnKeys(t *testing.T) {
	t.Parallel()
	type addGrant func(access.File, access.Grant, time.Time) (access.Grant, error)
	createToken := func(f access.File, g access.Grant, now time.Time) (access.Grant, error) {
		_, made, err := f.CreateToken(g, now)
		return made, err
	}

	for kind, c := range map[string]struct {
		add   addGrant
		grant access.Grant
	}{
		"a token":       {createToken, produceGrant("shop")},
		"a certificate": {access.File.AllowCertificate, access.Grant{Certificate: "CN=shop", Scopes: []string{"produce"}}},
		"a service":     {access.File.AllowJWTs, withName("shop", shopGrant("produce"))},
	} {
		for _, end := range []string{"expires", "is revoked"} {
			e := newEnv(t)
			c.grant.ExpiresAt = e.now().Add(time.Hour)
			old, err := c.add(e.file, c.grant, e.now())
			if err != nil {
				t.Fatal(err)
			}

			if end == "is revoked" {
				e.revoke(old.Name)
			}
			e.advance(2 * time.Hour)
			e.createToken(produceGrant("another"))

			c.grant.ExpiresAt = time.Time{}
			if next, err := c.add(e.file, withTopicKeys(c.grant), e.now()); err != nil || next.TopicKeys {
				t.Errorf("after %s %s, its successor is %+v, %v; want it to keep its own keys", kind, end, next, err)
			}
		}
	}
}

func TestNameWithTopicKeysCannotGetItsOwn(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.createToken(withTopicKeys(produceGrant("shop")))

	_, _, err := e.file.CreateToken(produceGrant("shop"), e.now())
	if err == nil || !strings.Contains(err.Error(), "stored again") {
		t.Errorf("a second token with its own keys gets %v, want a refusal", err)
	}

	e.revoke("shop")
	if e.authenticate(bearer(e.createToken(produceGrant("shop")))).UsesTopicKeys() {
		t.Error("a new token of a revoked name uses the topic's keys, want its own")
	}
}

func TestSubjectsNeverUseTopicKeys(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(withTopicKeys(shopGrant("produce")))
	if e.authenticate(bearer(shopToken("anna"))).UsesTopicKeys() {
		t.Error("a subject uses the topic's keys, want its own")
	}

	e.allowJWTs(withTopicKeys(withName("service", shopGrant("produce"))))
	if !e.authenticate(bearer(shopToken("anna"))).UsesTopicKeys() {
		t.Error("a service uses its own keys, want the topic's")
	}
}

func TestTombstoneIsNoGrantAndIsDeleted(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	fileContains := func(text string) bool {
		content, err := os.ReadFile(e.file.Path)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(content), text)
	}
	token := e.createToken(produceGrant("shop"))
	e.revoke("shop")

	e.wantRefused(bearer(token), access.CodeUnauthenticated)
	if grants, err := e.file.Grants(); len(grants) != 0 || err != nil || e.Grants() != 0 {
		t.Errorf("the file lists %+v, %v, and the server has %d grants; want none", grants, err, e.Grants())
	}
	if _, err := e.file.Revoke(func(access.Grant) bool { return true }); err == nil {
		t.Error("a second revocation succeeds, want an error")
	}
	if fileContains("topicKeys") {
		t.Error("a revocation has added a field that servers of 0.25 refuse")
	}

	e.advance(2 * 365 * 24 * time.Hour)
	e.createToken(produceGrant("another"))
	if fileContains("shop") {
		t.Error("the tombstone is still there after two years")
	}
}
