package access_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func withRecordKey(template string, g access.Grant) access.Grant {
	g.JWT.RecordKey = template
	return g
}

func batchWithKeys(form batch.Form, keys ...string) *batch.Batch {
	var b batch.Builder
	for _, key := range keys {
		b.Add(&batch.Record{Key: []byte(key), KeyForm: form, Value: []byte("1"), Timestamp: batch.NoTimestamp})
	}
	return new(b.Build())
}

// sampleKeys are the keys that wantKeys tries.
const sampleKeys = "user:anna user:ben user:ann user:annabel user:Anna anna user: device:17 device:"

func wantKeys(t *testing.T, c *access.Caller, topic, want string) {
	t.Helper()
	var got []string
	for key := range strings.FieldsSeq(sampleKeys) {
		if c.MayUseRecordKeys(topic, batchWithKeys(batch.FormText, key)) == nil {
			got = append(got, key)
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s may use the keys %q in %s, want %q", c.Name, got, topic, want)
	}
}

func TestRecordKeysOfSeveralGrants(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(shopGrant("produce"))
	e.allowJWTs(withRecordKey("user:{sub}", shopGrant("produce", "inbox.", "both.", "own.{sub}.")))
	e.allowJWTs(withRecordKey("device:{/device/id}", shopGrant("produce", "readings.", "both.")))
	e.allowJWTs(shopGrant("produce"))
	withDevice := func(id any) *access.Caller {
		claims := jwttest.Claims("shop", "anna").With(jwttest.Fields{"device": jwttest.Fields{"id": id}})
		return e.authenticate(bearer(shopKey.Sign(claims)))
	}

	for topic, want := range map[string]string{
		"inbox.a": "user:anna", "own.anna.a": "user:anna", "readings.a": "device:17", "both.a": "user:anna device:17", "other": sampleKeys,
	} {
		wantKeys(t, withDevice(17), topic, want)
	}

	for _, useless := range []any{nil, "", []int{17}, jwttest.Fields{"id": 17}} {
		anna := withDevice(useless)
		wantKeys(t, anna, "readings.a", "")
		wantKeys(t, anna, "both.a", "user:anna")

		refusal := wantCode(t, anna.MayUseRecordKeys("readings.a", batchWithKeys(batch.FormText, "")), access.CodeForbidden)
		if !strings.Contains(refusal.Detail, "{/device/id}") {
			t.Errorf("with the id %v, the refusal is %q, want it to name the claim", useless, refusal.Detail)
		}
	}

	wantKeys(t, e.authenticate(bearer(e.createToken(produceGrant("worker")))), "inbox.a", sampleKeys)
	service := withName("service", shopGrant("produce"))
	service.JWT.Require = []string{"/device/id=17"}
	e.allowJWTs(service)
	wantKeys(t, withDevice("17"), "inbox.a", sampleKeys)
}

func TestRecordKeyBindsATokenThatLacksTheClaimOfAPrefix(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(withQuota(1, withRecordKey("user:{uid}", shopGrant("produce", "inbox.", "notes.{uid}.", "private."))))
	e.allowJWTs(withRecordKey("user:{sub}", shopGrant("produce", "notes.{uid}.", "own.{sub}.", "both.")))
	e.wantRefused(bearer(shopToken("anna")), access.CodeUnauthenticated)

	e.allowJWTs(shopGrant("produce", "inbox.", "own.", "notes."))
	e.allowJWTs(withRecordKey("{sub}", shopGrant("produce", "both.")))
	for _, uid := range []any{nil, "", []string{"anna"}} {
		anna := e.authenticate(bearer(shopKey.Sign(jwttest.Claims("shop", "anna").With(jwttest.Fields{"uid": uid}))))
		for topic, want := range map[string]string{"inbox.a": "", "own.anna.a": "user:anna", "both.a": "anna", "notes.a": sampleKeys, "notes.ben.a": "user:anna"} {
			wantKeys(t, anna, topic, want)
		}

		wantRights(t, anna, "private.a", "")
		if anna.Meter != nil {
			t.Errorf("with the uid %v, the subject has a quota, want none from a grant that does not accept it", uid)
		}
	}
}

func TestRecordKeyBindsTheSubjectsOfOtherGrants(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *access.Grant){
		"another audience":   func(_ *testing.T, g *access.Grant) { g.JWT.Audience = "other" },
		"an unmet condition": func(_ *testing.T, g *access.Grant) { g.JWT.Require = []string{"role=user"} },
		"a missing claim":    func(_ *testing.T, g *access.Grant) { g.TopicPrefixes = []string{"{uid}."} },
		"another signer": func(t *testing.T, g *access.Grant) {
			t.Helper()
			g.JWT.Keys = nil
			if _, err := g.JWT.CopyKeys(jwttest.NewKey("k").PEM()); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, g := newEnv(t), withRecordKey("user:{sub}", shopGrant("produce", "inbox."))
			change(t, &g)
			e.allowJWTs(g)
			e.allowJWTs(shopGrant("produce"))
			anna := e.authenticate(bearer(shopToken("anna")))
			wantKeys(t, anna, "inbox.a", "user:anna")
			wantKeys(t, anna, "other", sampleKeys)
		})
	}
}

func TestRecordKeyOfOneTopicBindsOtherGrantsOnlyThere(t *testing.T) {
	t.Parallel()
	e, strict := newEnv(t), withRecordKey("user:{sub}", shopGrant("produce:inbox$"))
	strict.JWT.Require = []string{"role=user"}
	e.allowJWTs(strict)
	e.allowJWTs(shopGrant("produce"))

	anna := e.authenticate(bearer(shopToken("anna")))
	wantKeys(t, anna, "inbox", "user:anna")
	wantKeys(t, anna, "inboxes", sampleKeys)
}

func TestSubjectOfAnotherIssuerNeedsARecordKeyOfItsOwn(t *testing.T) {
	t.Parallel()
	e, users := newEnv(t), withRecordKey("user:{sub}", shopGrant("produce", "inbox."))
	users.JWT.Issuer = "users"
	e.allowJWTs(users)
	e.allowJWTs(shopGrant("produce", "inbox."))
	wantKeys(t, e.authenticate(bearer(shopToken("anna"))), "inbox.a", "")

	e.allowJWTs(withRecordKey("{sub}", shopGrant("produce", "inbox.")))
	wantKeys(t, e.authenticate(bearer(shopToken("anna"))), "inbox.a", "anna")
}

func TestRecordKeyOutlastsTheGrantThatIsReplaced(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	old, err := e.file.AllowJWTs(withRecordKey("user:{sub}", shopGrant("produce", "inbox.")), e.now())
	if err != nil {
		t.Fatal(err)
	}
	e.allowJWTs(shopGrant("produce", "inbox."))
	e.allowJWTs(shopGrant("produce", "notes."))
	e.revoke(old.Name)

	anna := e.authenticate(bearer(shopToken("anna")))
	wantKeys(t, anna, "inbox.a", "user:anna")
	wantKeys(t, anna, "notes.a", sampleKeys)
}

func TestServiceMustNotAcceptTheSubjectsOfARecordKey(t *testing.T) {
	t.Parallel()
	service := func(scope, prefix string, require ...string) access.Grant {
		g := withName("service", shopGrant(scope, prefix))
		g.JWT.Require = require
		return g
	}
	strict := withRecordKey("user:{sub}", shopGrant("produce", "inbox.{a.b}.in."))

	for name, c := range map[string]struct {
		service   access.Grant
		isRefused bool
	}{
		"the same JWTs":       {service("produce", "inbox."), true},
		"every subject":       {service("admin", "inbox.red.", "sub=*"), true},
		"a further condition": {service("produce", "inbox.", "role=import"), false},
		"other topics":        {service("produce", "inbox.red.out."), false},
		"one of the topics":   {withName("service", shopGrant("produce:inbox.red.in.a$")), true},
		"one other topic":     {withName("service", shopGrant("produce:inbox.red$")), false},
		"only reading":        {service("consume", "inbox."), false},
	} {
		for _, order := range [][2]access.Grant{{strict, c.service}, {c.service, strict}} {
			e := newEnv(t)
			e.allowJWTs(order[0])
			if _, err := e.file.AllowJWTs(order[1], e.now()); (err != nil) != c.isRefused {
				t.Errorf("%s: the second grant gets %v, want a refusal: %t", name, err, c.isRefused)
			}
		}
	}
}

// An earlier release, or an editor, can write the pair of grants that AllowJWTs refuses.
func TestRecordKeyBindsAServiceThatAcceptsAllSubjects(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(withRecordKey("user:{sub}", shopGrant("produce", "inbox.")))
	for _, condition := range []string{"role=everybody", "role=import"} {
		service := withName("service", shopGrant("produce"))
		service.JWT.Require = []string{condition}
		e.allowJWTs(service)
	}
	e.editGrantsFile(`"role=everybody"`, `"sub=*"`)

	anna := e.authenticate(bearer(shopToken("anna")))
	if anna.Name != "service" {
		t.Errorf("the caller is %q, want it to stay the service, which has its producers and keys", anna.Name)
	}
	wantKeys(t, anna, "inbox.a", "user:anna")
	wantKeys(t, anna, "other", sampleKeys)

	importer := shopKey.Sign(jwttest.Claims("shop", "job").With(jwttest.Fields{"role": "import"}))
	wantKeys(t, e.authenticate(bearer(importer)), "inbox.a", sampleKeys)
}

func TestRecordKeyBindsWhileFetchedKeysAreOutOfDate(t *testing.T) {
	t.Parallel()
	provider, e := jwttest.StartProvider(t, jwttest.NewKey("old")), newEnv(t)
	fetched, fixed := providerGrant(provider), shopGrant("produce")
	fetched.Scopes, fetched.TopicPrefixes = []string{"produce"}, []string{"inbox.", "notes.{uid}."}
	fixed.JWT.Issuer, fixed.JWT.Require = provider.URL, fetched.JWT.Require
	e.allowJWTs(withRecordKey("user:{uid}", fetched))
	e.allowJWTs(fixed)

	wantKeys(t, e.authenticate(bearer(shopKey.Sign(jwttest.Claims(provider.URL, "anna")))), "inbox.a", "")
}

func TestEachRecordNeedsTheRecordKeyAsText(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.allowJWTs(withRecordKey("{sub}", shopGrant("produce")))
	const own = "auth0|zoë {sub}\n"
	caller := e.authenticate(bearer(shopToken(own)))

	for _, accepted := range []*batch.Batch{batchWithKeys(batch.FormText, own, own), {}} {
		if err := caller.MayUseRecordKeys("t", accepted); err != nil {
			t.Errorf("%d records with the subject's key get %v, want no error", accepted.Count, err)
		}
	}
	for _, refused := range []*batch.Batch{
		batchWithKeys(batch.FormText, "ben", own, own),
		batchWithKeys(batch.FormText, own, "ben", own),
		batchWithKeys(batch.FormText, own, own, "ben"),
		batchWithKeys(batch.FormBytes, own),
		{Count: 1, Bytes: []byte("not a batch")},
	} {
		wantCode(t, caller.MayUseRecordKeys("t", refused), access.CodeForbidden)
	}
}

func TestChangedRecordKeyAppliesToAKnownToken(t *testing.T) {
	t.Parallel()
	e, token := newEnv(t), shopToken("anna")
	e.allowJWTs(shopGrant("produce"))
	wantKeys(t, e.authenticate(bearer(token)), "t", sampleKeys)

	e.allowJWTs(withRecordKey("user:{sub}", shopGrant("produce")))
	wantKeys(t, e.authenticate(bearer(token)), "t", "user:anna")

	e.editGrantsFile(`"recordKey": "user:{sub}"`, `"recordKey": "{sub}"`)
	wantKeys(t, e.authenticate(bearer(token)), "t", "anna")
}

func TestBadRecordKeys(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	wantError := func(g access.Grant, want string) {
		t.Helper()
		if _, err := e.file.AllowJWTs(g, e.now()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the record key %.40q gets %v, want an error with %q", g.JWT.RecordKey, err, want)
		}
	}

	for _, template := range []string{
		"sub", "{}", "{sub", "{ sub }", "{sub}.", "{sub}\r", "{sub}\n", "\ufeff{sub}", "\xff{sub}", "{team}/{sub}", "{/a~2}",
	} {
		wantError(withRecordKey(template, shopGrant("produce")), "one {CLAIM}")
	}
	wantError(withRecordKey(strings.Repeat("a", store.MaxKeyBytes)+"{sub}", shopGrant("produce")), "at most")
	wantError(withRecordKey("{sub}", shopGrant("consume")), "scope produce")
	wantError(withRecordKey("{sub}", withName("service", shopGrant("produce"))), "without --name")
}

func TestRecordKeyAppliesOnlyWhereItsGrantAllowsAppends(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	strict := withRecordKey("user:{sub}", shopGrant(""))
	strict.Scopes = []string{"consume:news.", "produce:inbox."}
	strict.JWT.Require = []string{"sub=anna"}
	e.allowJWTs(strict)
	e.allowJWTs(shopGrant("produce"))

	for _, subject := range []string{"anna", "ben"} {
		caller := e.authenticate(bearer(shopToken(subject)))
		wantKeys(t, caller, "inbox.a", "user:"+subject)
		wantKeys(t, caller, "news.a", sampleKeys)
	}

	if _, err := e.file.AllowJWTs(withName("reporter", shopGrant("produce:news.")), e.now()); err != nil {
		t.Errorf("a service for other topics was refused: %v", err)
	}
	if _, err := e.file.AllowJWTs(withName("forger", shopGrant("produce:inbox.")), e.now()); err == nil {
		t.Error("a grant turned the subjects into a service, want an error")
	}
}
