package jwt

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
)

func TestAsymmetricAlgorithmsAreAccepted(t *testing.T) {
	t.Parallel()
	ec, ed := jwttest.NewKey("ec"), newEd25519Key()
	v := verifierFor(ruleFor(FixedSource(publicKeys(t, rsaKey().JWK(), ec.JWK(), ed.JWK().With(fields{"alg": "EdDSA"})))))

	pss := *rsaKey()
	pss.Algorithm = jose.PS384
	for _, key := range []*jwttest.Key{rsaKey(), &pss, ec, ed} {
		wantAccepted(t, v, string(key.Algorithm), key.Sign(annasClaims()))

		withoutID := *key
		withoutID.ID = ""
		wantAccepted(t, v, string(key.Algorithm)+" without a kid", withoutID.Sign(annasClaims()))
	}

	unsigned := unsignedPart(fields{"alg": "Ed25519"}, annasClaims())
	wantAccepted(t, v, "Ed25519", withSignature(unsigned, ed25519.Sign(ed.Private.(ed25519.PrivateKey), []byte(unsigned))))
}

func TestForgedTokensAreRefused(t *testing.T) {
	t.Parallel()
	key, ed, forger := rsaKey(), newEd25519Key(), jwttest.NewKey("rsa")
	v := verifierFor(ruleFor(FixedSource(publicKeys(t, key.JWK().With(fields{"alg": "RS256"}), ed.JWK()))))
	payload := fmt.Appendf(nil, `{"iss":"shop","aud":"oncelog","sub":"anna","exp":%d}`, time.Now().Unix()+300)
	good := strings.Split(key.SignPayload(nil, payload), ".")
	wantAccepted(t, v, "the genuine token", strings.Join(good, "."))

	withHMAC := unsignedPart(fields{"alg": "HS256"}, annasClaims())
	mac := hmac.New(sha256.New, key.PEM())
	mac.Write([]byte(withHMAC))

	otherAlgorithm, otherID := *key, *key
	otherAlgorithm.Algorithm, otherID.ID = jose.PS256, "other"
	mislabelled := unsignedPart(fields{"alg": "ES256"}, annasClaims())

	for what, token := range map[string]string{
		"another key":               forger.Sign(annasClaims()),
		"another Ed25519 key":       newEd25519Key().Sign(annasClaims()),
		"another payload":           good[0] + "." + strings.Split(key.Sign(annasClaims()), ".")[1] + "." + good[2],
		"a line break":              good[0] + "." + good[1] + ".\n" + good[2],
		"other unused bits":         good[0] + "." + good[1] + "." + good[2][:341] + string(good[2][341]+1),
		"no signature":              good[0] + "." + good[1] + ".",
		"the algorithm none":        unsignedPart(fields{"alg": "none"}, annasClaims()) + ".",
		"HMAC with the public key":  withSignature(withHMAC, mac.Sum(nil)),
		"not the key's algorithm":   otherAlgorithm.Sign(annasClaims()),
		"Ed25519 labelled as ES256": withSignature(mislabelled, ed25519.Sign(ed.Private.(ed25519.PrivateKey), []byte(mislabelled))),
		"the ID of no key":          otherID.Sign(annasClaims()),
		"a key in the header":       forger.SignPayload(fields{"jwk": forger.JWK()}, payload),
		"an unknown extension":      key.SignPayload(fields{"crit": []string{"x"}, "x": 1}, payload),
	} {
		wantInvalid(t, v, what, token, "signed with")
	}
}

func TestOnlyAccessTokensAreAccepted(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	v := verifierFor(ruleFor(FixedSource(publicKeys(t, key.JWK()))))
	payload := fmt.Appendf(nil, `{"iss":"shop","aud":"oncelog","sub":"anna","exp":%d}`, time.Now().Unix()+300)

	for _, kind := range []any{nil, "JWT", "JOSE", "at+jwt", "application/at+JWT"} {
		wantAccepted(t, v, fmt.Sprint("typ ", kind), key.SignPayload(fields{"typ": kind}, payload))
	}
	for _, kind := range []any{"logout+jwt", "secevent+jwt", "jwt+x", 1} {
		wantInvalid(t, v, fmt.Sprint("typ ", kind), key.SignPayload(fields{"typ": kind}, payload), "typ")
	}
}

// A lenient decoder would give both subjects the name "\ufffd", or would pick one of two values.
func TestAmbiguousPayloadsAreRefused(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	v := verifierFor(ruleFor(FixedSource(publicKeys(t, key.JWK()))))

	for _, subject := range []string{`"\ud800"`, "\"\xff\"", `"anna","sub":"ben"`} {
		payload := fmt.Appendf(nil, `{"iss":"shop","aud":"oncelog","exp":%d,"sub":%s}`, time.Now().Unix()+300, subject)
		wantInvalid(t, v, subject, key.SignPayload(nil, payload), "JSON")
	}
}

func TestTimesOfAToken(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	synctest.Test(t, func(t *testing.T) {
		v := verifierFor(ruleFor(FixedSource(publicKeys(t, key.JWK()))))
		now := time.Now().Unix()
		sign := func(times fields) string { return key.Sign(annasClaims().With(times)) }

		got := wantAccepted(t, v, "fractions", sign(fields{"exp": float64(now) + 10.5, "nbf": float64(now) - 0.5}))
		if want := time.Unix(now+70, 0); !got.End.Equal(want) {
			t.Errorf("the token ends at %v, want %v", got.End, want)
		}
		wantAccepted(t, v, "a clock that is a minute ahead", sign(fields{"nbf": now + 60}))
		wantInvalid(t, v, "a token for later", sign(fields{"nbf": now + 61}), "not valid yet")
		wantInvalid(t, v, "nbf as text", sign(fields{"nbf": "0"}), "nbf")
		for _, exp := range []any{nil, "never", fmt.Sprint(now + 10), true, -1, now * 1000} {
			wantInvalid(t, v, fmt.Sprint("exp ", exp), sign(fields{"exp": exp}), "exp")
		}
	})
}

func TestExpiredTokenIsRetryableOnlyIfItsClaimsMatch(t *testing.T) {
	t.Parallel()
	key, withdrawn := jwttest.NewKey("k"), jwttest.NewKey("old")
	v := verifierFor(ruleFor(FixedSource(publicKeys(t, key.JWK()))))
	expired := annasClaims().With(fields{"exp": time.Now().Unix() - 61})

	if _, err := v.Verify(t.Context(), "client", withdrawn.Sign(expired)); !errors.Is(err, ErrExpired) {
		t.Errorf("an expired token of a withdrawn key gets %v, want ErrExpired", err)
	}
	wantInvalid(t, v, "an expired token for another service", key.Sign(expired.With(fields{"aud": "wiki"})), "aud")
}

func TestClaimsMustSatisfyTheRule(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	source := FixedSource(publicKeys(t, key.JWK()))
	roles := func(client, role string) fields { return fields{client: fields{"roles": []string{"other", role}}} }

	for _, c := range []struct {
		audience, condition, claim string
		accepted, refused          []any
	}{
		{"oncelog", "", "iss", []any{"shop"}, []any{nil, "Shop", "shop/", []string{"shop"}}},
		{"oncelog", "", "aud", []any{[]string{"wiki", "oncelog"}}, []any{nil, "wiki oncelog", "oncelog2", []string{}}},
		{"", "", "aud", []any{nil, json.RawMessage("null"), []string{}}, []any{"oncelog", "", []string{"wiki"}, fields{}}},
		{"oncelog", "", "sub", []any{17}, []any{nil, "", []string{"anna"}}},
		{"oncelog", "team=17", "team", []any{17, "17", []int{3, 17}}, []any{nil, 170, "17 3", fields{"17": 17}}},
		{"oncelog", "/org/role=w", "org", []any{fields{"role": "w"}}, []any{[]string{"w"}}},
		{"oncelog", "paid=true", "paid", []any{true, "true"}, []any{false, 1}},
		{"oncelog", "ref=a=b", "ref", []any{"a=b"}, []any{"a"}},
		{"oncelog", "team=*", "team", []any{"*"}, []any{"any"}},
		{"oncelog", "scope=log", "scope", []any{"log", "openid log mail", []string{"log"}}, []any{"logs", "a\u00a0log"}},
		{"oncelog", "scp=log", "scp", []any{"openid log"}, []any{"catalog"}},
		{"oncelog", "/a/log~1x/roles=w", "a", []any{roles("log/x", "w")}, []any{nil, "w", roles("wiki", "w"), roles("log/x", "r")}},
		{"oncelog", "/groups/1=b", "groups", []any{[]string{"a", "b"}}, []any{[]string{"b"}, []string{"b", "a"}}},
	} {
		rule := Rule{Audience: c.audience, NeedsSubject: true, Keys: source}
		unmet, _, _ := strings.Cut(c.condition, "=")
		if c.condition == "" {
			unmet = c.claim
		} else {
			rule.Conditions = []string{"iss=shop", c.condition}
		}

		v := verifierFor(rule)
		sign := func(value any) string { return key.Sign(annasClaims().With(fields{c.claim: value})) }
		for _, value := range c.accepted {
			wantAccepted(t, v, fmt.Sprintf("%q with %s %#v", c.condition, c.claim, value), sign(value))
		}
		for _, value := range c.refused {
			wantInvalid(t, v, fmt.Sprintf("%q with %s %#v", c.condition, c.claim, value), sign(value), "claim "+unmet)
		}
	}
}

func TestSubjectIsOptionalUnlessTheRuleAsksForIt(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	rule := Rule{Audience: "oncelog", Keys: FixedSource(publicKeys(t, key.JWK()))}
	withoutSubject := key.Sign(annasClaims().With(fields{"sub": nil}))
	wantAccepted(t, verifierFor(rule), "no subject", withoutSubject)

	rule.Conditions = []string{anySubject}
	wantAccepted(t, verifierFor(rule), "a subject", key.Sign(annasClaims()))
	wantInvalid(t, verifierFor(rule), "no subject", withoutSubject, "claim sub")
}

// Two grants can mean different issuers by the same name.
func TestEachRuleChecksTheSignatureWithItsOwnKeys(t *testing.T) {
	t.Parallel()
	one, other := jwttest.NewKey("k"), jwttest.NewKey("k")
	ofOne, ofOther := FixedSource(publicKeys(t, one.JWK())), FixedSource(publicKeys(t, other.JWK()))
	v := verifierFor(
		Rule{Grant: "A", Audience: "oncelog", Keys: ofOne},
		Rule{Grant: "B", Audience: "oncelog", Keys: ofOther},
		Rule{Grant: "C", Audience: "oncelog", Keys: ofOne},
	)

	for key, want := range map[*jwttest.Key][]string{one: {"A", "C"}, other: {"B"}} {
		var got []string
		for _, m := range wantAccepted(t, v, "a token", key.Sign(annasClaims())).Matches {
			got = append(got, m.Grant)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the token matches %v, want %v", got, want)
		}
	}
}

func TestRefusalNamesTheClaimOfTheClosestRule(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	source := FixedSource(publicKeys(t, key.JWK()))
	wiki, writers := Rule{Audience: "wiki", Keys: source}, Rule{Audience: "oncelog", Conditions: []string{"role=w"}, Keys: source}
	wantInvalid(t, verifierFor(wiki, writers, wiki), "a token without the role", key.Sign(annasClaims()), "claim role")
}

func TestClaimsInTopicPrefixes(t *testing.T) {
	t.Parallel()
	key := jwttest.NewKey("k")
	rule := ruleFor(FixedSource(publicKeys(t, key.JWK())))
	rule.TopicPrefixes = []string{"news", "feed.{/org/id}.{sub}.", "ds.chat.{sub}."}
	v := verifierFor(rule)
	hash := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

	for subject, want := range map[string][2]string{
		"Anna-7":                {"Anna-7", "Anna-7"},
		"user_2x":               {"user_2x", "user_5f2x"},
		strings.Repeat("a", 63): {strings.Repeat("a", 63), strings.Repeat("a", 63)},
		"ben.orders":            {hash("ben.orders"), hash("ben.orders")},
		"ben\n":                 {hash("ben\n"), hash("ben\n")},
		"{/org/id}":             {hash("{/org/id}"), hash("{/org/id}")},
		hash("ben.orders"):      {hash(hash("ben.orders")), hash(hash("ben.orders"))},
	} {
		token := key.Sign(annasClaims().With(fields{"sub": subject, "org": fields{"id": int64(1)<<53 + 1}}))
		got := wantAccepted(t, v, subject, token).Matches[0].TopicPrefixes
		prefixes := []string{"news", "feed.9007199254740993." + want[0] + ".", "ds.chat." + want[1] + "."}
		if !slices.Equal(got, prefixes) {
			t.Errorf("the subject %q gets the prefixes %q, want %q", subject, got, prefixes)
		}
	}

	for _, org := range []any{nil, fields{"id": ""}, fields{"id": []int{1}}} {
		wantInvalid(t, v, fmt.Sprint("org ", org), key.Sign(annasClaims().With(fields{"org": org})), "claim /org/id")
	}
}

// Stored idempotency keys and producer IDs belong to these names, so no release may change them.
func TestNamesOfSubjectsArePinned(t *testing.T) {
	t.Parallel()
	for subject, want := range map[string]string{
		"anna":                   "jwt:RWIADUZMNJYD3FMS/anna",
		"auth0|64f1/é":           "jwt:RWIADUZMNJYD3FMS/auth0|64f1/é",
		"#anna":                  "jwt:RWIADUZMNJYD3FMS/#HEWNXPVZMRGB4YL2X77BHOEYJEFEFPLL",
		"anna\n":                 "jwt:RWIADUZMNJYD3FMS/#AB6TYHJSRWB6XZQOJAP4J546WHRGB3OZ",
		strings.Repeat("a", 200): "jwt:RWIADUZMNJYD3FMS/" + strings.Repeat("a", 200),
		strings.Repeat("a", 201): "jwt:RWIADUZMNJYD3FMS/#VEXP3AQQSNZ6LD42EBLN5YA6QB7CC3HG",
	} {
		if got := principalOfSubject("shop", subject); got != want {
			t.Errorf("the subject %q has the name %q, want %q", subject, got, want)
		}
	}
}
