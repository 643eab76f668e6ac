package main

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writePublicKey saves a new public key in PEM form, and returns its path.
func writePublicKey(t *testing.T) string {
	t.Helper()
	key, _, err := ed25519.GenerateKey(nil)
	must(t, err)
	der, err := x509.MarshalPKIXPublicKey(key)
	must(t, err)

	path := filepath.Join(t.TempDir(), "public.pem")
	must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600))
	return path
}

func TestWarningOfUncheckedRecordKeys(t *testing.T) {
	provider := httptest.NewServer(http.NotFoundHandler())
	defer provider.Close()
	keys := map[string]string{"OLD": writePublicKey(t), "NEW": writePublicKey(t), "URL": provider.URL}

	// isWarnedAbout creates the grants in a new directory, and reports whether the last one gets the warning.
	isWarnedAbout := func(grants ...string) bool {
		data := t.TempDir()
		var stderr bytes.Buffer
		for _, flags := range grants {
			args := []string{"token", "create", "--data", data}
			for word := range strings.FieldsSeq(flags) {
				args = append(args, cmp.Or(keys[word], word))
			}

			stderr.Reset()
			if code := run(t.Context(), args, strings.NewReader(""), io.Discard, &stderr); code != 0 {
				t.Fatalf("token create %s exits with %d, want 0: %s", flags, code, &stderr)
			}
		}
		return strings.Contains(stderr.String(), "under anybody's key")
	}

	const (
		shop   = "--issuer shop --scope produce "
		oldKey = shop + "--keys OLD "
		newKey = shop + "--keys NEW "
		remote = shop + "--keys URL --require sub=* "
		rule   = "--record-key user:{sub} "
		inbox  = "--topic-prefix inbox. "
		teams  = "--topic-prefix inbox.{team}. "
		strict = oldKey + rule + inbox
	)
	for name, c := range map[string]struct {
		first, second string
		isHarmful     bool
	}{
		"a new signing key":          {strict, newKey + inbox, true},
		"all topics":                 {strict, newKey, true},
		"a rule for all topics":      {oldKey + rule, newKey + inbox, true},
		"a longer prefix":            {strict, newKey + teams, true},
		"a prefix that is a claim":   {strict, newKey + "--topic-prefix {team}.", true},
		"another audience":           {strict, oldKey + inbox + "--audience app", true},
		"another issuer":             {strict, "--issuer fleet --scope produce --keys OLD", true},
		"fewer conditions":           {strict + "--require role=writer", oldKey + inbox, true},
		"the topics of other teams":  {oldKey + rule + teams, oldKey + inbox, true},
		"a copy of fetched keys":     {remote + rule, oldKey, true},
		"fetched instead of copied":  {strict, remote, true},
		"a name for all users":       {strict, oldKey + "--name shop", true},
		"a name and a new key":       {strict, newKey + "--name app --require sub=*", true},
		"a rule that expires":        {strict + "--expires 1h", oldKey, true},
		"a rule that expires first":  {strict + "--expires 1h", oldKey + "--expires 2h", true},
		"a rule that expires last":   {strict + "--expires 2h", oldKey + "--expires 1h", false},
		"a rule that never expires":  {strict, oldKey + "--expires 1h", false},
		"a service with its own key": {strict, newKey + "--require role=import --name import", false},
		"the flag in both":           {strict, newKey + rule + inbox, false},
		"the flag in neither":        {oldKey + inbox, newKey + inbox, false},
		"the same JWTs":              {strict, oldKey + "--require sub=*", false},
		"the same fetched keys":      {remote + rule + inbox, remote, false},
		"the same team":              {oldKey + rule + teams, oldKey + teams, false},
		"more conditions":            {strict, oldKey + "--require role=writer", false},
		"other topics":               {strict, newKey + "--topic-prefix notes.{sub}.", false},
		"other topics after a claim": {oldKey + rule + "--topic-prefix t.{a.b}.in.", newKey + "--topic-prefix t.{a.b}.out.", false},
		"only reading":               {strict, "--issuer shop --scope consume --keys NEW", false},
		"a service":                  {strict, oldKey + "--require role=import --name import", false},
		"a static token":             {strict, "--scope produce", false},
	} {
		for _, order := range [][]string{{c.first, c.second}, {c.second, c.first}} {
			if got := isWarnedAbout(order...); got != c.isHarmful {
				t.Errorf("%s: %q gets a warning: %t, want %t", name, order, got, c.isHarmful)
			}
		}
	}

	for name, grants := range map[string][]string{
		"a new signing key next to a harmless grant": {strict, oldKey, newKey + rule + inbox},
		"a grant that has no part in the harm":       {strict, newKey, oldKey + "--topic-prefix notes."},
		"an expired grant without the flag":          {newKey + "--expires 1ns", strict},
		"an expired grant with the flag":             {strict + "--expires 1ns", newKey},
	} {
		if isWarnedAbout(grants...) {
			t.Errorf("%s gets a warning, want none", name)
		}
	}
}
