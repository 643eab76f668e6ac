package server_test

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestPushUpdateChangesOnlyWhatIsGiven(t *testing.T) {
	t.Parallel()
	url, got := signedTarget(t)
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	e.topic("dead")
	e.json("PATCH", updatedPush, `{"rate":1}`).problem("unknown-push")
	want := settingsOf(as[openapi.Push](e.json("PUT", updatedPush, `{"url":"`+url+`/hidden","secrets":["`+hookSecret+`"],"rate":500,
		"headers":{"Authorization":"a","X-Shop":"s","X-Old":"o"},"deadLetterTopic":"dead","timeoutMs":2000,"filter":{"key":["k"],"body:/n":["1"]}}`).is(201)))
	is := func(p openapi.Push) {
		t.Helper()
		if p = settingsOf(p); !reflect.DeepEqual(p, want) {
			t.Errorf("got %+v\nwant %+v", p, want)
		}
	}

	for body, code := range map[string]string{
		`{}`: "malformed-request", `{"url":null}`: "malformed-request", `{"paused":null}`: "malformed-request",
		`{"from":"latest"}`: "malformed-request",
		`{"rte":null}`:      "malformed-request", `{"rate":"20"}`: "malformed-request", `{"rate":0.0001}`: "invalid-argument",
		`{"rate":-1}`:    "invalid-argument",
		`{"rate":10001}`: "invalid-argument", `{"timeoutMs":5000,"paused":true,"deadLetterTopic":"t"}`: "invalid-argument",
		`{"headers":{"Host":"x"}}`: "invalid-argument", `{"url":"https://127.0.0.2/","headers":null}`: "target-refused",
	} {
		e.json("PATCH", updatedPush, body).problem(code)
	}
	is(as[openapi.Push](e.get(updatedPush).is(200)))

	want.Concurrency, want.HeaderNames, want.Filter = 16, []string{"Authorization", "x-shop"}, &map[string][]string{"body:/n": {"1"}}
	is(as[openapi.Push](e.json("PATCH", updatedPush,
		`{"concurrency":16,"headers":{"x-shop":"new","x-old":null},"filter":{"key":null}}`).is(200)))
	e.json("POST", "/topics/t/records", `{"n":1}`).is(200)
	if request := <-got; request != "/hidden true [a] [new]" {
		t.Errorf("the target got %s", request)
	}

	want.Rate, want.TimeoutMs, want.DeadLetterTopic, want.Filter, want.SecretCount, want.HeaderNames = 0, 15_000, nil, nil, 0, []string{}
	want.Paused, want.PausedBecause = true, new("request")
	is(as[openapi.Push](e.json("PATCH", updatedPush,
		`{"rate":null,"timeoutMs":null,"deadLetterTopic":null,"filter":null,"secrets":null,"headers":null,"paused":true}`).is(200)))
}

func TestStoredSecretsDoNotFollowAPushUnasked(t *testing.T) {
	t.Parallel()
	old, _ := signedTarget(t)
	moved, got := signedTarget(t)
	e := newLockedEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	e.topic("other")
	limited := e.token(t, "anna", "admin", "t")
	e.json("PUT", updatedPush,
		`{"url":"`+old+`","secrets":["`+hookSecret+`"],"headers":{"Authorization":"a","X-Shop":"s"}}`, e.root).is(201)
	e.json("PATCH", updatedPush, `{"url":"`+old+`/another-path"}`, limited).is(200)
	e.json("PATCH", updatedPush, `{"url":"`+moved+`"}`, e.root).is(422).mentions("Authorization, X-Shop")
	e.json("PATCH", updatedPush, `{"url":"`+moved+`","headers":{"X-Shop":"s"}}`, e.root).is(422).mentions("(Authorization)")

	move := `{"url":"` + moved + `/new","headers":{"authorization":"b","X-Shop":null}}`
	e.json("PATCH", updatedPush, move, limited).is(422).mentions("signing secret")
	e.json("PATCH", updatedPush, move, e.root).is(200)
	e.json("POST", "/topics/t/records", `1`, e.root).is(200)
	if request := <-got; request != "/new true [b] []" {
		t.Errorf("the new target got %s", request)
	}

	e.json("PATCH", updatedPush, `{"deadLetterTopic":"other"}`, limited).problem("forbidden")
	e.json("PATCH", updatedPush, `{"deadLetterTopic":"other"}`, e.root).is(200)
	e.json("PATCH", updatedPush, `{"maxAttempts":1}`, limited).problem("forbidden")
	e.json("PATCH", updatedPush, `{"paused":true}`, limited).is(200)
}

func TestConcurrentUpdatesAreAllKept(t *testing.T) {
	t.Parallel()
	url, _ := signedTarget(t)
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()

	e.topic("t")
	e.json("PUT", updatedPush, `{"url":"`+url+`"}`).is(201)
	var want []string
	var updating sync.WaitGroup
	for letter := 'a'; letter <= 'p'; letter++ {
		want = append(want, string(letter))
		updating.Go(func() { e.json("PATCH", updatedPush, fmt.Sprintf(`{"headers":{"%c":"1"}}`, letter)).is(200) })
	}

	updating.Wait()
	if got := as[openapi.Push](e.get(updatedPush).is(200)).HeaderNames; !slices.Equal(got, want) {
		t.Errorf("the push has the headers %v", got)
	}
}

func TestSourceUpdateChangesOnlyWhatIsGiven(t *testing.T) {
	t.Parallel()
	const source, event = "/topics/t/source", `{"id":"evt_1","customer":"anna"}`
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	e.json("PATCH", source, `{"keyFrom":null}`).problem("unknown-source")
	e.json("PUT", source,
		`{"preset":"stripe","secrets":["`+hookSecret+`"],"keepHeaders":["X-A","X-B"],"missingKey":"store"}`).is(201)
	for body, code := range map[string]string{
		`{}`: "malformed-request", `{"secrets":null}`: "malformed-request", `{"preset":null}`: "malformed-request",
		`{"secrets":[]}`: "invalid-argument", `{"keyFrom":"customer"}`: "invalid-argument",
	} {
		e.json("PATCH", source, body).problem(code)
	}
	got := as[openapi.Source](e.json("PATCH", source,
		`{"keyFrom":"body:/customer","missingKey":null,"keepHeaders":["X-C"]}`).is(200))
	if want := (openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/customer", KeepHeaders: []string{"X-C"}}); !reflect.DeepEqual(got.SourceSettings, want) {
		t.Errorf("%+v", got)
	}
	e.json("POST", "/hooks/t", event, signedAs("stripe", "", event)...).is(200)

	if got = as[openapi.Source](e.json("PATCH", source, `{"secrets":["whsec_another"]}`).is(200)); got.KeyFrom != "body:/customer" {
		t.Errorf("%+v", got)
	}
	e.json("POST", "/hooks/t", event, signedAs("stripe", "", event)...).problem("bad-signature")
}

// A setting that is added to a PUT must be added to its PATCH.
func TestEverySettingCanBeUpdated(t *testing.T) {
	t.Parallel()
	for set, update := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[openapi.PushRequest]():   reflect.TypeFor[openapi.UpdatePushRequest](),
		reflect.TypeFor[openapi.SourceRequest](): reflect.TypeFor[openapi.UpdateSourceRequest](),
	} {
		for _, f := range reflect.VisibleFields(set) {
			if _, found := update.FieldByName(f.Name); !found && !f.Anonymous && f.Name != "From" {
				t.Errorf("%v lacks %s", update, f.Name)
			}
		}
	}
}
