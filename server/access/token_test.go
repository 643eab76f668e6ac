package access_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
)

// TestTokenForm checks the format that secret scanners look for.
func TestTokenForm(t *testing.T) {
	form := regexp.MustCompile(`^oncelog_[A-Z2-7]{43}$`)
	e := newUnstartedEnv(t)
	seen := map[string]bool{}
	for range 50 {
		token, g, err := e.file.CreateToken(produceGrant("p"), e.now())
		if err != nil {
			t.Fatal(err)
		}
		if !form.MatchString(token) || seen[token] || seen[g.ID] {
			t.Fatalf("got the token %q with the ID %q, want both new and the token to match %s", token, g.ID, form)
		}
		if !strings.HasPrefix(token, "oncelog_"+g.ID) {
			t.Fatalf("got the token %q, want the ID %q after its prefix", token, g.ID)
		}
		seen[token], seen[g.ID] = true, true
	}
}

// The file has the SHA-256 of the token, but not the token or its secret.
func TestTokenIsStoredHashed(t *testing.T) {
	e := newUnstartedEnv(t)
	token := e.createToken(produceGrant("p"))
	text, err := os.ReadFile(e.file.Path)
	if err != nil {
		t.Fatal(err)
	}

	sum := sha256.Sum256([]byte(token))
	if !bytes.Contains(text, []byte(hex.EncodeToString(sum[:]))) {
		t.Errorf("the file is %s, want the token's hash in it", text)
	}

	for n := len("oncelog_") + 10; n < len(token)-8; n++ {
		if bytes.Contains(text, []byte(token[n:n+8])) {
			t.Fatalf("the file is %s, want no part of the secret in it", text)
		}
	}
}

// Only the complete, unchanged token is accepted.
func TestWrongTokens(t *testing.T) {
	e := newEnv(t)
	token := e.createToken(produceGrant("alice"))
	other := e.createToken(produceGrant("bob"))
	if c := e.authenticate(bearer(token)); c.Name != "alice" {
		t.Fatalf("authenticated as %q, want alice", c.Name)
	}
	if c := e.authenticate(request("Authorization", "bearer  "+token+" ")); c.Name != "alice" {
		t.Fatalf("with the scheme in lower case, authenticated as %q, want alice", c.Name)
	}

	swap := func(i int) string {
		c := byte('A')
		if token[i] == c {
			c = 'B'
		}
		return token[:i] + string(c) + token[i+1:]
	}

	for i := range token {
		// These have a wrong checksum.
		refusal := e.wantRefused(bearer(swap(i)), access.CodeUnauthenticated)
		if !strings.Contains(refusal.Detail, "mistyped") {
			t.Errorf("character %d: got the refusal %q, want one for a mistyped token", i, refusal.Detail)
		}
	}

	foreign, _, err := access.File{Path: t.TempDir() + "/f"}.CreateToken(produceGrant("alice"), e.now())
	if err != nil {
		t.Fatal(err)
	}

	for _, wrong := range []string{
		"", "x", token[:len(token)-1], token + "A", strings.ToLower(token), " ", "Bearer " + token,
		// This has the id of one token and the secret of another. The checksum is wrong, and so
		// is the hash.
		token[:18] + other[18:], other[:18] + token[18:],
		foreign, // valid, but from another server
	} {
		e.wantRefused(bearer(wrong), access.CodeUnauthenticated)
	}

	for _, r := range []struct{ headers []string }{
		{nil},
		{[]string{"Authorization", token}},
		{[]string{"Authorization", "Basic " + token}},
		{[]string{"Authorization", ""}},
		{[]string{"Authorization", "Bearer " + token, "Authorization", "Bearer " + token}},
		{[]string{"X-Token", token}},
	} {
		e.wantRefused(request(r.headers...), access.CodeUnauthenticated)
	}
}

// A token with the right id and checksum is still refused because of its hash.
func TestRightIDWrongSecret(t *testing.T) {
	e := newEnv(t)
	token := e.createToken(produceGrant("alice"))
	forged := access.WithChecksum(token[:18] + strings.Repeat("A", 26))
	if len(forged) != len(token) {
		t.Fatalf("the forged token is %q, want it as long as %q", forged, token)
	}
	refusal := e.wantRefused(bearer(forged), access.CodeUnauthenticated)
	if !strings.Contains(refusal.Detail, "unknown, expired or revoked") {
		t.Errorf("got the refusal %q, want one for an unknown, expired or revoked token", refusal.Detail)
	}
}

// TestChallenge checks the challenge (RFC 6750 section 3), and that errors contain no secret.
func TestChallenge(t *testing.T) {
	e := newEnv(t)
	token := e.createToken(produceGrant("alice"))
	if got := e.wantRefused(request(), access.CodeUnauthenticated).Challenge; got != `Bearer realm="oncelog"` {
		t.Errorf("without credentials, the challenge is %s, want only the realm", got)
	}

	e.revoke("alice")
	refusal := e.wantRefused(bearer(token), access.CodeUnauthenticated)
	if !strings.HasPrefix(refusal.Challenge, `Bearer realm="oncelog", error="invalid_token", error_description="`) {
		t.Errorf("with a revoked token, the challenge is %s, want invalid_token with a description", refusal.Challenge)
	}
	if text := refusal.Error() + refusal.Challenge; strings.Contains(text, token[20:40]) {
		t.Errorf("the refusal is %s, want no part of the secret in it", text)
	}
}
