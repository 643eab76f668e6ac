package server_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// Each JWT has two grants, and may use a route only if one of them alone allows that.
func TestEveryRouteKeepsTheGrantsOfAJWTApart(t *testing.T) {
	t.Parallel()
	const topic = "orders.eu"
	l := newAuthEnv(t)
	l.createTopic(topic)
	l.newPID(l.root)

	type grant struct{ scope, prefix string }
	callers := map[string][]grant{
		"reader":  {{"consume", "orders."}, {"admin", "other."}},
		"writer":  {{"admin", "other."}, {"produce", ""}},
		"monitor": {{"produce", "other."}, {"consume", ""}},
		"anna":    {{"consume", "other."}, {"produce", "orders."}},
	}
	for name, grants := range callers {
		for _, g := range grants {
			made := access.Grant{Name: name, Scopes: []string{g.scope}, TopicPrefixes: strings.Fields(g.prefix)}
			if name == "anna" {
				made.Name = ""
			}
			l.allowJWTs(t, made, "sub="+name)
		}
	}

	fill := strings.NewReplacer("{topic}", topic, "{partition}", "0", "{pid}", "0", "{offset}", "0", "{key}", "k",
		"{consumer}", "c", "{producer}", "0", "{code}", "internal", "{file}", "base.css")
	bodies := map[string]string{
		"POST /topics":       fmt.Sprintf(`{"name":%q}`, topic),
		"POST /appends":      appendsBody(appendsItem(topic, 0, 1<<40, 0)),
		"POST /transactions": `{"commits":[{"topic":"` + topic + `","consumer":"c","partition":0,"nextOffset":0,"generation":1}]}`,
	}

	for route, rule := range routeAccess {
		method, pattern, _ := strings.Cut(route, " ")
		for name, grants := range callers {
			want := ruleAllows(rule, grants[0].scope, grants[0].prefix, topic) || ruleAllows(rule, grants[1].scope, grants[1].prefix, topic)
			if got := l.statusOf(method, fill.Replace(pattern), bodies[route], shopJWT(name)); (got != 403) != want || got == 401 {
				t.Errorf("%s with the grants %v = %d, want allowed: %t", route, grants, got, want)
			}
		}
	}
}

// These handlers ask for a further right after their route has admitted the caller.
func TestAdminOfOtherTopicsGetsNoMoreThanAProducer(t *testing.T) {
	t.Parallel()
	st := openBolt(t, t.TempDir())
	open := newEnvWithStore(t, st)
	old := decodeBody[openapi.Producer](open.do("PUT", "/producers/importer", "").wantStatus(201))
	open.doJSON("POST", open.createTopic("orders")+"/batches", namedProducerBatch(old, 0, "a")).wantStatus(200)

	l := newAuthEnvWithStore(t, st, access.Options{}, withStreams, func(o *server.Options) { o.MaxAutoPartitions = 2 })
	l.allowService(t, "shop", "admin", "other.")
	l.allowService(t, "shop", "produce", "chat.")
	l.allowService(t, "shop", "consume", "orders")
	shop := shopJWT("shop")

	l.doJSON("PUT", "/topics/chat.a", `{"partitions":2}`, shop).wantProblem("forbidden")
	l.do("POST", "/topics/chat.a/records", "1", shop).wantStatus(200)
	l.do("POST", "/topics/chat.b/records", "1", shop).wantProblemDetail("unknown-topic", "--max-auto-partitions")

	l.get("/producers/importer", shop).wantStatus(200)
	l.do("PUT", "/producers/importer", "", shop).wantProblem("forbidden")
	l.do("DELETE", "/producers/importer", "", shop).wantProblem("forbidden")
}

func TestRetryStaysADuplicateThroughARenewedJWT(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	p := l.createTopic("t")
	l.allowSubjects(t, "produce")
	pid := l.newPID(shopJWT("anna"))

	write := func(subject string, wantDuplicate bool) {
		t.Helper()
		want := fmt.Sprintf(`"duplicate":%t`, wantDuplicate)
		l.do("POST", "/topics/t/records", "1", shopJWT(subject), "Idempotency-Key: k").wantStatus(200).wantBodyContains(want)
		if subject == "anna" {
			l.doJSON("POST", p+"/batches", producerBatch(pid, 0, 0), shopJWT(subject)).wantStatus(200).wantBodyContains(want)
		}
	}
	write("anna", false)
	write("anna", true)
	write("ben", false)

	l.allowSubjects(t, "produce", "t")
	if _, err := l.file.Revoke(func(g access.Grant) bool { return g.JWT != nil && len(g.TopicPrefixes) == 0 }); err != nil {
		t.Fatal(err)
	}
	l.reload(t)
	write("anna", true)

	for _, other := range []string{shopJWT("ben"), l.root} {
		l.doJSON("POST", p+"/batches", producerBatch(pid, 1, 0), other).wantProblem("forbidden")
	}
	l.get("/producers/"+decimal(pid), shopJWT("ben")).wantProblem("forbidden")
}

// That includes the names and consumers without an owner, from the time before access control.
func TestSubjectHasNoNamesOrConsumers(t *testing.T) {
	t.Parallel()
	st := openBolt(t, t.TempDir())
	open := newEnvWithStore(t, st)
	p := open.createTopic("t")
	open.doJSON("POST", p+"/batches", oneRecordBatch).wantStatus(200)
	open.doJSON("POST", "/topics/t/consumers/old/claim", `{"member":"w"}`).wantStatus(200)
	old := decodeBody[openapi.Producer](open.do("PUT", "/producers/old", "").wantStatus(201))

	l := newAuthEnvWithStore(t, st, access.Options{})
	l.allowJWTs(t, access.Grant{Scopes: []string{"produce", "consume"}})
	anna := shopJWT("anna")
	wantRefused := func(a *response) {
		t.Helper()
		a.wantProblemDetail("forbidden", "--name")
	}

	fill := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{consumer}", "old", "{producer}", "old")
	err := chi.Walk(l.server.Routes(), func(method, pattern string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		if !strings.Contains(pattern, "/consumers") && !strings.Contains(pattern, "{producer}") {
			return nil
		}
		if a := l.unchecked().do(method, fill.Replace(pattern), "", anna); strings.HasPrefix(routeAccess[method+" "+pattern], "admin") {
			a.wantProblem("forbidden")
		} else {
			wantRefused(a)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	wantRefused(l.doJSON("POST", p+"/batches", oneRecordBatch, anna, fmt.Sprintf("Producer-Fence: %d/%d", old.PID, *old.Epoch)))
	const commit = `{"topic":"t","consumer":"new","partition":0,"generation":1,"nextOffset":1}`
	wantRefused(l.doJSON("POST", "/transactions", `{"commits":[`+commit+`]}`, anna))
	l.doJSON("POST", p+"/batches", namedProducerBatch(old, 0, "a"), anna).wantProblem("forbidden")

	const story = "/topics/t/story?partition=0&offset=0"
	l.get(story, l.root).wantStatus(200).wantBodyContains(`"old"`)
	if body := l.get(story, anna).wantStatus(200).body; strings.Contains(string(body), `"old"`) {
		t.Errorf("the story is %s, want it without the consumer", body)
	}
}

func TestSubjectsHaveTheirOwnProducersOfADurableStream(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, withDurableStreams)
	l.allowSubjects(t, "produce", "ds.chat", "ds.own.{sub}.")
	e := l.unchecked()
	e.doJSON("PUT", "/v1/stream/chat", "", l.root).wantStatus(201)

	send := func(token, epoch string) *response {
		return e.doJSON("POST", "/v1/stream/chat", "1", token, "Producer-Id: web", "Producer-Epoch: "+epoch, "Producer-Seq: 0")
	}
	send(l.root, "0").wantStatus(200)
	send(shopJWT("anna"), "0").wantStatus(200)
	send(shopJWT("ben"), "1").wantStatus(200)
	send(shopJWT("anna"), "0").wantStatus(204)
	send(l.root, "0").wantStatus(204)

	e.doJSON("PUT", "/v1/stream/own/user_1/a", "", shopJWT("user_1")).wantStatus(201)
	e.doJSON("PUT", "/v1/stream/own/user_1/a", "", shopJWT("user_5f1")).wantStatus(403)
}

func TestSubjectsLeaveTopicsForOtherCallers(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t, func(o *server.Options) { o.AutoCreateTopics, o.MaxAutoPartitions = 1, 16 })
	l.allowSubjects(t, "produce", "feed.{sub}.")

	created := 0
	for i := range 16 {
		if l.do("POST", fmt.Sprintf("/topics/feed.%d.x/records", i), "1", shopJWT(fmt.Sprint(i))).status == 200 {
			created++
		}
	}
	if created != 14 {
		t.Errorf("subjects have created %d topics, want all but an eighth of 16", created)
	}
	l.do("POST", "/topics/orders/records", "1", l.token(t, "shop", "produce")).wantStatus(200)
}

func TestSubjectsLeaveBodyMemoryForOtherCallers(t *testing.T) {
	t.Parallel()
	const bodies = 16
	st := &blockingStore{memory.Open(memory.Options{}), make(chan struct{}, bodies), make(chan struct{})}
	l := newAuthEnvWithStore(t, st, access.Options{}, func(o *server.Options) { o.MaxBodies = bodies })
	busy, other := l.createTopic("busy"), l.createTopic("t")
	l.allowSubjects(t, "produce")

	statuses := make(chan int, bodies)
	for i := range bodies {
		go func() { statuses <- l.statusOf("POST", busy+"/batches", oneRecordBatch, shopJWT(fmt.Sprint(i))) }()
		l.waitFor("the append waits or is refused", func() bool { return len(st.begun)+len(statuses) > i })
	}
	modest := l.doJSON("POST", other+"/batches", oneRecordBatch, l.root)

	close(st.end)
	for range bodies {
		<-statuses
	}
	modest.wantStatus(200)
}

func TestLongPollEndsWithItsJWTButAnExportDoesNot(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st := newPagedStore()
	l := newAuthEnvWithStore(t, st, access.Options{})
	p := l.createTopic("t")
	for range 3 {
		l.doJSON("POST", p+"/batches", oneRecordBatch, l.root).wantStatus(200)
	}
	l.allowSubjects(t, "consume")

	// The export stops at its second record until a long poll with the same token has ended.
	token := shopJWTFor("anna", 6*time.Second)
	polled := make(chan *response, 1)
	st.beforeRead(func(_ context.Context, r store.Read) error {
		if r.Offset == 1 {
			polled <- l.get(p+"/records?offset=3&waitMs=60000", token)
		}
		return nil
	})

	export := l.unchecked().get("/topics/t/export.ndjson", token).wantStatus(200)
	if got := strings.Count(string(export.body), `"offset"`); got != 3 {
		t.Errorf("the export is %s, want three records", export.body)
	}
	if got := decodeBody[openapi.Problem]((<-polled).wantStatus(401)); got.Code != "unauthenticated" || !got.Retryable {
		t.Errorf("the long poll ends with %+v, want a retryable unauthenticated", got)
	}
}

// A browser responds to a Basic challenge with a password dialog, and the page's request hangs until that is closed.
func TestExpiredJWTGetsNoBasicChallenge(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.allowSubjects(t, "produce")

	refusal := l.doJSON("POST", "/topics/t/records", "1", shopJWTFor("anna", -time.Minute)).wantStatus(401)
	if got := refusal.header.Values("WWW-Authenticate"); len(got) != 1 || !strings.HasPrefix(got[0], "Bearer") {
		t.Errorf("WWW-Authenticate = %q, want only a Bearer challenge", got)
	}
}
