package jwt

import (
	"encoding/json/jsontext"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
	"github.com/oncelog/oncelog/store"
)

// No text is accepted unless the issuer has signed it.
func FuzzToken(f *testing.F) {
	v := verifierFor(ruleFor(FixedSource(publicKeys(f, jwttest.NewKey("k").JWK(), newEd25519Key().JWK(), rsaKey().JWK()))))
	f.Add(jwttest.NewKey("k").Sign(annasClaims()))
	f.Add(newEd25519Key().Sign(annasClaims()))
	f.Add(unsignedPart(fields{"alg": "RS256", "typ": 1}, nil) + ".")

	f.Fuzz(func(t *testing.T, text string) {
		if result, _ := v.checkWithCurrentKeys(text); len(result.Matches) > 0 {
			t.Errorf("%q is accepted, want it refused", text)
		}
	})
}

// Whatever a user can get into the claims, the subject has a valid name, and each {CLAIM} fills one part of a topic's name.
func FuzzClaims(f *testing.F) {
	key := newEd25519Key()
	source := FixedSource(publicKeys(f, key.JWK()))
	f.Add(`"sub":"anna","org":{"ids":[7]}`, "/org/ids/0=7", "feed.{/org/ids/0}.{sub}.")
	f.Add(`"sub":"a.b\u0000","scope":"a b"`, "scope=b", "ds.{sub}.")
	f.Add(`"sub":1e400,"":[[]]`, "/=", "{sub}")

	f.Fuzz(func(t *testing.T, moreClaims, condition, template string) {
		example, err := ExamplePrefix(template)
		if err != nil || CheckCondition(condition) != nil || !store.ValidTopicName("t"+example) {
			return
		}

		v := verifierFor(Rule{Conditions: []string{condition}, TopicPrefixes: []string{template}, NeedsSubject: true, Keys: source})
		result, err := v.checkWithCurrentKeys(key.SignPayload(nil, []byte(`{"iss":"shop","exp":1,`+moreClaims+`}`)))
		if err != nil {
			return
		}

		if err := store.CheckOwner(result.Subject); err != nil || result.Subject == "" {
			t.Errorf("the subject has the name %q (%v), want a valid one", result.Subject, err)
		}
		prefix := result.Matches[0].TopicPrefixes[0]
		if strings.Count(prefix, ".") != strings.Count(example, ".") || HasPlaceholder(prefix) {
			t.Errorf("%q becomes %q, want the form of %q", template, prefix, example)
		}
	})
}

// Each key that comes out of a file or a provider's response can be used.
func FuzzKeys(f *testing.F) {
	key := jwttest.NewKey("k")
	f.Add(key.PEM())
	f.Add(jwttest.KeySet(key.JWK(), newEd25519Key().JWK(), rsaKey().JWK(), fields{"kty": "oct"}))
	f.Add([]byte(`{"issuer":"shop","jwks_uri":"https://keys.example"}`))
	tokens := []string{key.Sign(annasClaims()), rsaKey().Sign(annasClaims()), newEd25519Key().Sign(annasClaims())}

	f.Fuzz(func(t *testing.T, text []byte) {
		if keysURL, err := (Address{Issuer: "shop"}).parseDiscoveryDocument(text); (err == nil) == (keysURL == "") {
			t.Errorf("the discovery document gives %q and the error %v, want exactly one of them", keysURL, err)
		}

		keys, _, err := ParseKeyFile(text)
		if (err == nil) == (len(keys) == 0) {
			t.Fatalf("got %d keys and the error %v, want exactly one of them", len(keys), err)
		}
		for _, key := range keys {
			if err := key.Check(); err != nil {
				t.Fatalf("got the key %+v, which is useless: %v", key, err)
			}
		}

		v := verifierFor(ruleFor(FixedSource(keys)))
		for _, token := range tokens {
			if _, err := v.checkWithCurrentKeys(token); err != nil {
				t.Errorf("checking a token fails with %v, want a result", err)
			}
		}
	})
}

// A record key is the template's text and the claim's whole value, so two values never give the same key.
func FuzzRecordKey(f *testing.F) {
	f.Add("user:{sub}", "anna")
	f.Add("{sub}", "{sub}\x00")
	f.Add("{team}/{sub}", "")
	f.Add("{/a/0}", "7")

	f.Fuzz(func(t *testing.T, template, value string) {
		quoted, err := jsontext.AppendQuote(nil, value)
		if err != nil || CheckRecordKey(template) != nil {
			return
		}

		want := ""
		if text, claim, _ := strings.Cut(template, "{"); value != "" && (claim == "sub}" || claim == "/sub}") {
			want = text + value
		}
		if got := fillRecordKey(template, claims{"sub": quoted}); got != want {
			t.Errorf("%q with the subject %q gives the key %q, want %q", template, value, got, want)
		}
	})
}
