package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
)

// routeAccess says who may use each route. It is independent of the server's table, so that a route is left open
// only if both are wrong.
//
// "open" needs no token, and "any" needs any token. The other rules list scopes, and the topics that the scope must
// cover: "some" (any topic), "topic" (the one in the path) or "all". Two rules can be joined with "or". The scope admin
// includes the others.
var routeAccess = map[string]string{
	"GET /":                 "open",
	"GET /static/{file}":    "open",
	"GET /docs":             "open",
	"GET /livez":            "open",
	"GET /readyz":           "open",
	"GET /openapi.json":     "open",
	"GET /openapi-3.0.json": "open",
	"GET /openapi.yaml":     "open",
	"GET /problems":         "open",
	"GET /problems/{code}":  "open",

	"GET /limits":   "any",
	"GET /version":  "any",
	"POST /tickets": "any",
	"GET /topics":   "any",
	"GET /metrics":  "consume,inspect all",
	"GET /findings": "consume all or inspect some",
	"GET /events":   "consume,inspect all",

	"POST /producers":              "produce some",
	"GET /producers":               "consume,inspect all",
	"GET /producer-blocks":         "produce,consume,inspect some",
	"GET /producers/{producer}":    "consume,inspect all", // for another principal's id
	"PUT /producers/{producer}":    "produce some",
	"DELETE /producers/{producer}": "produce some",

	"GET /producers/{producer}/bookmarks": "consume,inspect all", // for another principal's id

	"POST /topics":           "admin topic",
	"GET /topics/{topic}":    "produce,consume,inspect topic",
	"PUT /topics/{topic}":    "admin topic",
	"PATCH /topics/{topic}":  "admin topic",
	"DELETE /topics/{topic}": "admin topic",

	"POST /topics/{topic}/close":                                    "admin topic",
	"POST /topics/{topic}/records":                                  "produce topic",
	"GET /topics/{topic}/records":                                   "consume,inspect topic",
	"GET /topics/{topic}/export.csv":                                "consume,inspect topic",
	"GET /topics/{topic}/export.csv.gz":                             "consume,inspect topic",
	"GET /topics/{topic}/export.ndjson.gz":                          "consume,inspect topic",
	"GET /topics/{topic}/export.ndjson":                             "consume,inspect topic",
	"GET /topics/{topic}/keys/{key}":                                "produce topic",
	"GET /topics/{topic}/partitions":                                "produce,consume,inspect topic",
	"GET /topics/{topic}/partitions/{partition}":                    "produce,consume,inspect topic",
	"POST /topics/{topic}/partitions/{partition}/batches":           "produce topic",
	"GET /topics/{topic}/partitions/{partition}/batches":            "consume,inspect topic",
	"GET /topics/{topic}/partitions/{partition}/records":            "consume,inspect topic",
	"DELETE /topics/{topic}/partitions/{partition}/records":         "admin topic",
	"POST /topics/{topic}/partitions/{partition}/erase":             "admin topic",
	"POST /topics/{topic}/partitions/{partition}/roll":              "admin topic",
	"GET /topics/{topic}/partitions/{partition}/producers":          "consume,inspect topic",
	"GET /topics/{topic}/partitions/{partition}/producers/{pid}":    "consume,inspect topic", // for another principal's id
	"DELETE /topics/{topic}/partitions/{partition}/producers/{pid}": "admin topic",

	"GET /topics/{topic}/consumers":                                   "consume,inspect topic",
	"GET /topics/{topic}/consumers/{consumer}":                        "consume,inspect topic",
	"PATCH /topics/{topic}/consumers/{consumer}":                      "consume topic",
	"DELETE /topics/{topic}/consumers/{consumer}":                     "consume topic",
	"POST /topics/{topic}/consumers/{consumer}/claim":                 "consume topic",
	"PUT /topics/{topic}/consumers/{consumer}/partitions/{partition}": "consume topic",
	"POST /transactions":                                              "consume topic", // of a commit
	"POST /appends":                                                   "produce topic",

	"POST /hooks/{topic}":                              "open", // the sender's signature is checked instead
	"GET /hooks/{topic}":                               "open",
	"PUT /topics/{topic}/source":                       "admin topic",
	"PATCH /topics/{topic}/source":                     "admin topic",
	"GET /topics/{topic}/source":                       "admin topic",
	"DELETE /topics/{topic}/source":                    "admin topic",
	"GET /topics/{topic}/source/keys/{key}":            "consume,inspect topic",
	"PUT /topics/{topic}/consumers/{consumer}/push":    "admin topic",
	"PATCH /topics/{topic}/consumers/{consumer}/push":  "admin topic",
	"GET /topics/{topic}/consumers/{consumer}/push":    "admin topic",
	"DELETE /topics/{topic}/consumers/{consumer}/push": "admin topic",

	"POST /topics/{topic}/consumers/{consumer}/push/resend":          "admin topic",
	"GET /topics/{topic}/consumers/{consumer}/dead-letters":          "inspect topic",
	"POST /topics/{topic}/consumers/{consumer}/dead-letters/dismiss": "admin topic",
	"POST /topics/{topic}/consumers/{consumer}/dead-letters/retry":   "admin topic",
	"GET /topics/{topic}/story":                                      "consume,inspect topic",

	"POST /tidy":      "admin all",
	"GET /backup":     "admin all",
	"POST /snapshots": "admin all",
	"GET /snapshots":  "consume,inspect all",
	"GET /snapshots/{topic}/{partition}/{offset}":         "consume,inspect topic",
	"DELETE /snapshots/{topic}/{partition}/{offset}":      "admin topic",
	"POST /snapshots/{topic}/{partition}/{offset}/verify": "admin topic",
}

// ruleAllows reports whether a rule of routeAccess admits a caller with one scope and one topic prefix. The empty
// prefix covers all topics, and one that ends with $ only the topic of that name.
func ruleAllows(rule, scope, prefix, topic string) bool {
	if rule == "open" || rule == "any" {
		return true
	}

	if first, second, hasTwo := strings.Cut(rule, " or "); hasTwo {
		return ruleAllows(first, scope, prefix, topic) || ruleAllows(second, scope, prefix, topic)
	}

	scopes, about, _ := strings.Cut(rule, " ")
	has := scope == "admin"
	for s := range strings.SplitSeq(scopes, ",") {
		has = has || s == scope
	}

	switch about {
	case "topic":
		return has && strings.HasPrefix(topic+"$", prefix)
	case "all":
		return has && prefix == ""
	}
	return has
}

// Every route of the router is tried with every kind of caller. A route that routeAccess lacks fails the test.
func TestEveryRouteAsksForItsScope(t *testing.T) {
	t.Parallel()
	const topic = "orders.eu"
	l := newAuthEnv(t)
	l.createTopic(topic)
	l.doJSON("POST", "/producers", "", l.root).wantStatus(201)

	callers := []struct{ scope, prefix, header string }{}
	for _, scope := range []string{"produce", "consume", "inspect", "admin"} {
		for _, prefix := range []string{"", "orders.", "other.", "orders.eu$", "orders$"} {
			text := strings.TrimSuffix(scope+":"+prefix, ":")
			callers = append(callers, struct{ scope, prefix, header string }{
				scope, prefix, l.token(t, text, text),
			})
		}
	}

	fill := strings.NewReplacer("{topic}", topic, "{partition}", "0", "{pid}", "0", "{offset}", "0", "{key}", "k",
		"{consumer}", "c", "{producer}", "0", "{code}", "internal", "{file}", "base.css")
	bodies := map[string]string{
		"POST /topics":  fmt.Sprintf(`{"name":%q}`, topic),
		"POST /appends": appendsBody(appendsItem(topic, 0, 1<<40, 0)), // another caller's pid would be forbidden
		"POST /transactions": fmt.Sprintf(`{"commits":[{"topic":%q,"consumer":"c","partition":0,"nextOffset":0,"generation":1}]}`,
			topic),
	}

	seen := 0
	err := chi.Walk(l.server.Routes(), func(method, pattern string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		route := method + " " + pattern
		rule, ok := routeAccess[route]
		if !ok {
			t.Errorf("%s has no rule in routeAccess", route)
			return nil
		}

		seen++
		status := func(header string) int { return l.statusOf(method, fill.Replace(pattern), bodies[route], header) }
		if got := status(""); (got == 401) != (rule != "open") {
			t.Errorf("%s without a token = %d, want 401 unless the route is open (rule %q)", route, got, rule)
		}
		if got := status("Authorization: Bearer nonsense"); (got == 401) != (rule != "open") {
			t.Errorf("%s with an invalid token = %d, want 401 unless the route is open (rule %q)", route, got, rule)
		}

		for _, c := range callers {
			got := status(c.header)
			if want := ruleAllows(rule, c.scope, c.prefix, topic); (got != 403) != want || got == 401 {
				t.Errorf("%s with scope %s for %q = %d, want allowed: %t", route, c.scope, c.prefix, got, want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if seen != len(routeAccess) {
		t.Errorf("the router has %d of the routes in routeAccess, want all %d", seen, len(routeAccess))
	}
}

// The server does not start with a route that has no access rule, nor with a rule that has no route.
func TestRulesAreComplete(t *testing.T) {
	t.Parallel()
	if err := server.CheckRules(nil); err != nil {
		t.Errorf("CheckRules of the real routes = %v, want nil", err)
	}

	err := server.CheckRules(func(routes chi.Router, guarded func(method, pattern string)) {
		guarded("GET", "/secrets")
	})
	if err == nil || !strings.Contains(err.Error(), "GET /secrets") {
		t.Errorf("CheckRules of a route without a rule = %v, want an error that names it", err)
	}
}

// Scopes also apply where the topic is in the query or the body, instead of the path.
func TestScopesInQueryAndBody(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.createTopic("orders.eu")
	l.createTopic("other")
	admin, reader := l.token(t, "a", "admin", "orders."), l.token(t, "c", "consume", "orders.")

	l.doJSON("POST", "/topics", `{"name":"orders.us"}`, admin).wantStatus(201)
	l.doJSON("POST", "/topics", `{"name":"invoices"}`, admin).wantProblem("forbidden")
	l.get("/topics/invoices", l.root).wantProblem("unknown-topic")
	l.doJSON("POST", "/topics", `{"name":"other"}`, admin).wantProblem("forbidden") // not topic-exists

	l.doJSON("POST", "/snapshots", `{"topic":"orders.eu"}`, admin).wantStatus(201)
	l.doJSON("POST", "/snapshots", `{"topic":"other"}`, admin).wantProblem("forbidden")
	l.doJSON("POST", "/snapshots", `{}`, admin).wantProblem("forbidden")
	l.doJSON("POST", "/snapshots", ``, admin).wantProblem("forbidden")

	l.get("/snapshots?topic=orders.eu", reader).wantStatus(200)
	l.get("/snapshots?topic=other", reader).wantProblem("forbidden")
	l.get("/snapshots", reader).wantProblem("forbidden")
	l.unchecked().get("/snapshots?topic=orders.eu&topic=other", reader).wantProblem("forbidden")
	l.get("/producers?topic=orders.eu", reader).wantStatus(200)
	l.get("/producers?topic=other", reader).wantProblem("forbidden")

	// A name is compared as it is stored, however it is written in the path.
	l.unchecked().get("/topics/%6frders.eu", reader).wantStatus(200)
	l.unchecked().get("/topics/%6fther", reader).wantProblem("forbidden")
	l.unchecked().get("/topics/orders.%2f..%2fother", reader).wantProblem("unknown-topic")
}

// The pages of the topic list show exactly the topics that the caller may see.
func TestListedTopics(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	want := map[string]bool{}
	for i := range 30 {
		for _, prefix := range []string{"a.", "b.", "c."} {
			name := fmt.Sprintf("%s%02d", prefix, i)
			l.createTopic(name)
			want[name] = prefix != "b."
		}
	}

	caller := l.token(t, "x", "produce", "a.", "c.")
	seen, path := 0, "/topics?limit=7"
	for path != "" {
		page := decodeBody[openapi.TopicList](l.get(path, caller).wantStatus(200))
		for _, topic := range page.Items {
			if !want[topic.Name] {
				t.Errorf("%s is listed, want it hidden", topic.Name)
			}
			seen++
		}
		path = ""
		if page.NextPageToken != nil {
			path = "/topics?limit=7&pageToken=" + *page.NextPageToken
		}
	}
	if seen != 60 {
		t.Errorf("got %d topics, want 60", seen)
	}

	outsider := l.token(t, "y", "produce", "z")
	page := decodeBody[openapi.TopicList](l.get("/topics", outsider).wantStatus(200))
	if len(page.Items) != 0 || page.NextPageToken != nil {
		t.Errorf("a caller that may see no topic got %+v, want an empty last page", page)
	}
}

func TestScopeForOneTopicListsOnlyThatTopic(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	for _, name := range []string{"pay", "payments", "payments-cards", "payments.eu.1", "payments.us.1", "refunds"} {
		l.createTopic(name)
	}
	caller := l.grant(t, access.Grant{Scopes: []string{"consume:payments$", "inspect:payments.us.", "produce:refunds$"}})

	var names []string
	for path := "/topics?limit=1"; ; {
		page := decodeBody[openapi.TopicList](l.get(path, caller).wantStatus(200))
		names = append(names, page.Items[0].Name)
		if page.NextPageToken == nil {
			break
		}
		path = "/topics?limit=1&pageToken=" + *page.NextPageToken
	}
	expectEqual(t, "payments payments.us.1 refunds", strings.Join(names, " "))

	l.get("/limits", caller).wantStatus(200).wantBodyContains(`"permissions":[{"scopes":["consume"],"topic":"payments"},` +
		`{"scopes":["inspect"],"topicPrefix":"payments.us."},{"scopes":["produce"],"topic":"refunds"}]`)
	l.get("/limits", l.root).wantStatus(200).wantBodyContains(`"permissions":[{"scopes":["admin"],"topicPrefix":""}]`)
}

// Every route refuses an unknown parameter, including the routes that take none.
func TestUnknownParameters(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")

	names := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{offset}", "0", "{pid}", "0", "{producer}", "p",
		"{consumer}", "c", "{key}", "k")
	for route, rule := range routeAccess {
		if rule == "open" || route == "GET /metrics" {
			continue
		}
		method, path, _ := strings.Cut(names.Replace(route), " ")
		got := errorPointers(e.do(method, path+"?x=1", "", "Content-Type: text/plain").wantProblem(malformed))
		if !slices.Contains(got, "/x") {
			t.Errorf("%s: error pointers = %q, want /x among them", route, got)
		}
	}
}
