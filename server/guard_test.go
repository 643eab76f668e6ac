package server_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// batch1 is a batch of one record.
func batch1(pid, epoch, seq int64) string {
	return fmt.Sprintf(`{"pid":%d,"epoch":%d,"baseSeq":%d,"records":[{"value":1}]}`, pid, epoch, seq)
}

func (l *lockedEnv) pid(header string) int64 {
	l.t.Helper()
	return as[openapi.ProducerID](l.json("POST", "/producers", "", header).is(201)).PID
}

// TestUnauthenticated: a complete problem with a challenge, for everything that is no
// token in force.
func TestUnauthenticated(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	a := l.get("/topics")
	a.problem("unauthenticated")
	if got := a.header.Get("WWW-Authenticate"); got != `Bearer realm="oncelog"` {
		t.Errorf("challenge %q", got)
	}
	token := l.token(t, "gone", "admin")
	l.get("/topics", token).is(200)
	l.revoke(t, "gone")
	a = l.get("/topics", token)
	a.problem("unauthenticated")
	if got := a.header.Get("WWW-Authenticate"); !strings.Contains(got, `error="invalid_token"`) {
		t.Errorf("challenge %q", got)
	}
	a = l.get("/topics/x", l.token(t, "x", "produce", "y"))
	a.problem("forbidden")
	if got := a.header.Get("WWW-Authenticate"); !strings.Contains(got, `error="insufficient_scope", scope="produce consume"`) {
		t.Errorf("challenge %q", got)
	}
}

// TestRefusedBeforeTheBody: who may not append does not get to send the body, and the
// server reads none of it.
func TestRefusedBeforeTheBody(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	l.topic("t")
	conn, err := net.Dial("tcp", strings.TrimPrefix(l.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST /topics/t/partitions/0/batches HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"+
		"Content-Length: 16000000\r\nExpect: 100-continue\r\n\r\n")
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("status %d", resp.StatusCode)
	}
}

// TestTwoPrincipalsFightOverAProducer: nobody can append with another's id, fence it, or
// learn from the answer whose it is or where it stands.
func TestTwoPrincipalsFightOverAProducer(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	p := l.topic("t")
	alice, mallory := l.token(t, "alice", "produce"), l.token(t, "mallory", "produce")
	pid := l.pid(alice)
	l.json("POST", p+"/batches", batch1(pid, 0, 0), alice).is(200)
	for _, attack := range []string{
		batch1(pid, 0, 1), batch1(pid, 1, 0), batch1(pid, 1<<50, 0), batch1(pid, 0, 0), batch1(pid, 0, 7),
	} {
		problem := l.json("POST", p+"/batches", attack, mallory).problem("forbidden")
		if strings.Contains(problem.Detail, "alice") || problem.CurrentEpoch.Present || problem.ExpectedSeq != nil {
			t.Errorf("%s tells too much: %+v", attack, problem)
		}
	}
	l.json("POST", p+"/batches", batch1(pid, 0, 1), l.root).problem("forbidden") // no admin can either
	l.json("POST", p+"/batches", batch1(pid, 0, 1), alice).is(200)
	path := fmt.Sprintf("%s/producers/%d", p, pid)
	l.get(path, alice).is(200)
	l.get(path, mallory).problem("forbidden")
	l.get(fmt.Sprintf("/producers/%d", pid), alice).is(200)
	l.get(fmt.Sprintf("/producers/%d", pid), mallory).problem("forbidden")
	l.do("DELETE", path, "", alice).problem("forbidden")
	l.get(path, l.root).is(200)

	// Another token of alice goes on where the first one was.
	l.json("POST", p+"/batches", batch1(pid, 0, 2), l.token(t, "alice", "produce")).is(200)
	// Ids from before there were tokens belong to nobody in particular, so to no token.
	anonymous, err := l.store.InitProducer(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	l.json("POST", p+"/batches", batch1(anonymous.ID, 0, 0), alice).problem("forbidden")
}

// TestAutoCreateAsksTheOwner: an append that is refused changes nothing, so it creates no
// topic; and a producer can create none outside its prefixes.
func TestAutoCreateAsksTheOwner(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, memory.Open(memory.Options{}), access.Options{}, func(o *server.Options) { o.AutoCreateTopics = 1 })
	alice, mallory := l.token(t, "alice", "produce", "a."), l.token(t, "mallory", "produce", "a.")
	pid := l.pid(alice)
	l.json("POST", "/topics/a.t/partitions/0/batches", batch1(pid, 0, 0), mallory).problem("forbidden")
	l.json("POST", "/topics/b.t/partitions/0/batches", batch1(pid, 0, 0), alice).problem("forbidden")
	if list := as[openapi.TopicList](l.get("/topics", l.root).is(200)); len(list.Items) != 0 {
		t.Errorf("there are topics: %+v", list)
	}
	l.json("POST", "/topics/a.t/partitions/0/batches", batch1(pid, 0, 0), alice).is(200)
}

// TestAutoCreateLeavesRoom: a caller who may only use some topics cannot use up the partitions that appends may create.
func TestAutoCreateLeavesRoom(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t, func(o *server.Options) { o.AutoCreateTopics = 500 })
	mallory, alice := l.token(t, "mallory", "produce", "m."), l.token(t, "alice", "produce")
	for i := range 7 {
		l.do("POST", fmt.Sprintf("/topics/m.%d/records", i), "1", mallory).is(200)
	}
	l.do("POST", "/topics/m.7/records", "1", mallory).problem("unknown-topic")
	l.do("POST", "/topics/a/records", "1", alice).is(200)
	l.do("POST", "/topics/b/records", "1", alice).problem("unknown-topic")
}

// TestRevokedWhileItWaits: a long poll is answered with 401, an event stream ends, and
// neither gets a record that came later, however the request was spelled.
func TestRevokedWhileItWaits(t *testing.T) {
	t.Parallel()
	waiting := make(chan struct{}, 10)
	l := newLockedEnvOver(t, &waitSpy{Engine: memory.Open(memory.Options{}), called: waiting}, access.Options{})
	p := l.topic("t")
	spy := l.token(t, "spy", "consume")
	other := l.token(t, "other", "consume")

	polled := make(chan *answer)
	go func() { polled <- l.unchecked().get(p+"/records?%77aitMs=60000", spy, "X-Request-Id: poll") }()
	<-waiting
	next, _ := l.unchecked().follow(t.Context(), p+"/records", spy, "Accept: Text/*")
	if ev, err := next(); err != nil || ev.comment != "from 0" {
		t.Fatalf("%+v, %v", ev, err)
	}
	<-waiting
	stays, _ := l.follow(t.Context(), p+"/records", other)
	if _, err := stays(); err != nil {
		t.Fatal(err)
	}
	<-waiting

	l.revoke(t, "spy")
	(<-polled).problem("unauthenticated")
	l.json("POST", p+"/batches", `{"records":[{"valueText":"later"}]}`, l.root).is(200)
	for _, line := range l.log.lines(t) { // a client may ask again by itself when it is just cut off
		if line["request.id"] == "poll" && line["status"] != 401.0 {
			t.Errorf("the poll ended with %v", line)
		}
	}
	for {
		ev, err := next()
		if err == io.EOF { //nolint:errorlint // bufio gives it as it is
			break
		}
		if err != nil || strings.Contains(ev.data, "later") {
			t.Fatalf("after revocation: %+v, %v", ev, err)
		}
	}
	if ev, err := stays(); err != nil || !strings.Contains(ev.data, "later") {
		t.Errorf("the other stream: %+v, %v", ev, err)
	}
}

// TestQuotaChangesWhileItWaits: a worker or reader whose token is still valid can ask again.
func TestQuotaChangesWhileItWaits(t *testing.T) {
	t.Parallel()
	waiting := make(chan struct{}, 1)
	l := newLockedEnvOver(t, &waitSpy{Engine: memory.Open(memory.Options{}), called: waiting}, access.Options{})
	p := l.topic("t")
	token := l.token(t, "worker", "consume")
	polled := make(chan *answer)
	go func() { polled <- l.get(p+"/records?waitMs=60000", token) }()
	<-waiting
	l.grant(t, access.Grant{Name: "worker", Scopes: []string{"consume"}, Quota: access.Quota{Requests: 1000}})
	(<-polled).problem("rate-limited")
	l.get(p+"/records", token).is(200)
}

// TestRevokedWhileItSends: a body that ends after its token was revoked is not stored. If only the
// caller's quota has changed, it is.
func TestRevokedWhileItSends(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	p := l.topic("t")
	token := l.token(t, "slow", "produce")
	send := func(meanwhile func()) int {
		conn, err := net.Dial("tcp", strings.TrimPrefix(l.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "POST %s/batches HTTP/1.1\r\nHost: x\r\n%s\r\nContent-Type: text/plain\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n", p, token)
		answers := bufio.NewReader(conn)
		for _, body := range []string{"x", ""} {
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusContinue {
				return resp.StatusCode
			}
			meanwhile()
			fmt.Fprint(conn, body)
		}
		return 0
	}
	if got := send(func() {
		l.grant(t, access.Grant{Name: "slow", Scopes: []string{"produce"}, Quota: access.Quota{Requests: 1000}})
	}); got != http.StatusOK {
		t.Errorf("with another quota: %d", got)
	}
	if got := send(func() { l.revoke(t, "slow") }); got != http.StatusUnauthorized {
		t.Errorf("after its revocation: %d", got)
	}
}

// TestCertificateExpiresWhileItSends: a slow body does not let its sender go on after that.
func TestCertificateExpiresWhileItSends(t *testing.T) {
	ca, dir := certtest.NewCA(t, "authority"), t.TempDir()
	o := access.TLSOptions{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), ClientCA: filepath.Join(dir, "ca")}
	ca.Server().Write(t, o.Cert, o.Key)
	certtest.Replace(t, o.ClientCA, ca.PEM())
	secure, err := access.NewTLS(o)
	if err != nil {
		t.Fatal(err)
	}
	l := newLockedEnvOver(t, memory.Open(memory.Options{}), access.Options{TLS: secure})
	p := l.topic("t")
	if _, err := l.file.AllowCertificate(access.Grant{Certificate: "CN=a", Scopes: []string{"produce"}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	l.reload(t)
	cert := ca.Issue(certtest.Template{CommonName: "a"}).TLS(t)
	send := func(meanwhile time.Duration) int {
		body := readerFunc(func(b []byte) (int, error) {
			time.Sleep(meanwhile)
			return copy(b, "x"), io.EOF
		})
		r, w := httptest.NewRequest("POST", p+"/batches", body), httptest.NewRecorder()
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert.Leaf}}
		l.server.ServeHTTP(w, r)
		return w.Code
	}
	if got := send(0); got != http.StatusOK {
		t.Errorf("status %d", got)
	}
	cert.Leaf.NotAfter = time.Now().Add(time.Second / 4)
	if got := send(time.Second / 2); got != http.StatusUnauthorized {
		t.Errorf("after it has expired: %d", got)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// TestTicketLetsAStreamIn: without any header, also when it comes again, and without a trace
// in the log.
func TestTicketLetsAStreamIn(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	p := l.topic("t")
	l.json("POST", p+"/batches", `{"records":[{"valueText":"x"}]}`, l.root).is(200)
	reader := l.token(t, "reader", "consume", "t")
	path := p + "/records"
	made := l.json("POST", "/tickets", fmt.Sprintf(`{"path":%q}`, path), reader).is(201)
	if made.header.Get("Cache-Control") != "no-store" {
		t.Error("a ticket may be cached")
	}
	ticket := as[openapi.Ticket](made)
	if until, err := time.Parse(time.RFC3339, ticket.ExpiresAt); err != nil || time.Until(until) > time.Hour {
		t.Errorf("good until %s", ticket.ExpiresAt)
	}
	// The document does not tell of the parameter on every path that takes it.
	next, resp := l.unchecked().follow(t.Context(), path+"?offset=0&ticket="+ticket.Ticket)
	if resp.StatusCode != 200 {
		t.Fatalf("status %d", resp.StatusCode)
	}
	if _, err := next(); err != nil {
		t.Fatal(err)
	}
	if ev, err := next(); err != nil || !strings.Contains(ev.data, `"valueText":"x"`) {
		t.Errorf("%+v, %v", ev, err)
	}
	if next, _ := l.unchecked().follow(t.Context(), path+"?offset=0&ticket="+ticket.Ticket, "Last-Event-ID: 0"); next == nil {
		t.Error("a browser that comes again is refused")
	} else if ev, err := next(); err != nil || ev.comment != "from 1" {
		t.Errorf("a browser that comes again: %+v, %v", ev, err)
	}
	if strings.Contains(string(l.logText()), ticket.Ticket) {
		t.Error("the ticket is in the log")
	}

	// What the caller may not do, the ticket does not let in.
	foreign := as[openapi.Ticket](l.json("POST", "/tickets", `{"path":"/events"}`, reader).is(201))
	l.unchecked().get("/events?ticket=" + foreign.Ticket).problem("forbidden")
	for _, bad := range []string{"/topics", "/events?x=1", "events", "//events", "http://x/events", "/events#x", "", "/metrics", "/topics/t/partitions/0/batches"} {
		l.json("POST", "/tickets", fmt.Sprintf(`{"path":%q}`, bad), reader).problem("invalid-argument")
	}
	l.json("POST", "/tickets", `{}`, reader).problem(malformed)
	l.json("POST", "/tickets", `{"path":"/events"}`).problem("unauthenticated")
	l.json("POST", "/tickets", `{"path":"/events"}`, reader, "Sec-Fetch-Site: cross-site").problem("cross-origin")
	// Only where a browser can send no header.
	post := as[openapi.Ticket](l.json("POST", "/tickets", fmt.Sprintf(`{"path":%q}`, path), reader).is(201))
	l.unchecked().do("DELETE", path+"?before=0&ticket="+post.Ticket, "").problem("unauthenticated")
}

// TestQuotas: requests beyond the quota are refused, those of one principal only.
func TestQuotas(t *testing.T) {
	t.Parallel()
	now := time.Now() // what has been used does not come back by itself
	l := newLockedEnvOver(t, memory.Open(memory.Options{}), access.Options{Now: func() time.Time { return now }})
	p := l.topic("t")
	slow := l.grant(t, access.Grant{Name: "slow", Scopes: []string{"admin"}, Quota: access.Quota{Requests: 3}})
	for range 3 {
		l.get("/topics", slow).is(200)
	}
	l.get("/topics", slow).problem("rate-limited")
	l.get("/topics", l.root).is(200)

	heavy := l.grant(t, access.Grant{Name: "heavy", Scopes: []string{"admin"}, Quota: access.Quota{Bytes: 1 << 20}})
	big := strings.Repeat("x", 1<<20)
	l.unchecked().do("POST", p+"/batches", big, heavy).is(200)
	l.unchecked().do("POST", p+"/batches", big, heavy).problem("rate-limited") // the first one has used it all up
	packer := l.grant(t, access.Grant{Name: "packer", Scopes: []string{"admin"}, Quota: access.Quota{Bytes: 1 << 20}})
	l.unchecked().do("POST", p+"/batches", zstded(t, big), packer, "Content-Encoding: zstd").is(200)
	l.unchecked().do("POST", p+"/batches", "x", packer).problem("rate-limited") // what is compressed counts unpacked
	reader := l.grant(t, access.Grant{Name: "reader", Scopes: []string{"admin"}, Quota: access.Quota{Bytes: 1 << 10}})
	l.unchecked().get(p+"/records?limit=1", reader).is(200) // the answer counts, too
	after := l.get(p+"/records?limit=1", reader)
	after.problem("rate-limited")
	if wait := after.header.Get("Retry-After"); len(wait) < 4 {
		t.Errorf("a debt of a MiB at a KiB a second is to be paid in %s s", wait)
	}

	few := l.grant(t, access.Grant{Name: "few", Scopes: []string{"produce"}, Quota: access.Quota{Producers: 2}})
	for range 2 {
		l.pid(few)
	}
	a := l.json("POST", "/producers", "", few)
	a.problem("rate-limited")
	if wait := a.header.Get("Retry-After"); wait != "1800" {
		t.Errorf("Retry-After %s", wait)
	}
}

// TestQuotaLeavesLeases: what a worker reads does not use up its quota for longer than its lease.
func TestQuotaLeavesLeases(t *testing.T) {
	t.Parallel()
	now := time.Now()
	l := newLockedEnvOver(t, memory.Open(memory.Options{}), access.Options{Now: func() time.Time { return now }})
	p := l.topic("t")
	l.json("POST", p+"/batches", `{"records":[`+strings.Repeat(`{"valueText":"`+strings.Repeat("x", 1000)+`"},`, 99)+`{"valueText":""}]}`, l.root).is(200)
	worker := l.grant(t, access.Grant{Name: "worker", Scopes: []string{"consume"}, Quota: access.Quota{Bytes: 2000}})
	const consumer = "/topics/t/consumers/c"
	l.json("POST", consumer+"/claim", `{"member":"m"}`, worker).is(200)
	now = now.Add(2 * time.Second)
	l.json("PUT", consumer+"/partitions/0", `{"nextOffset":1,"generation":1}`, worker).is(200)
}

// TestHeldQuotaRefusesAtOnce: beyond the quota a batch is not held. The server says so to
// the engine by [store.NoHold], and not to the client by Preference-Applied.
func TestHeldQuotaRefusesAtOnce(t *testing.T) {
	t.Parallel()
	block := make(chan struct{})
	mayHold := make(chan bool, 2)
	engine := &failingStore{Store: memory.Open(memory.Options{})}
	l := newLockedEnvOver(t, engine, access.Options{})
	p := l.topic("t")
	engine.append = func(ctx context.Context, _ store.Append) (store.Ack, error) {
		mayHold <- store.MayHold(ctx)
		if store.MayHold(ctx) {
			<-block
		}
		return store.Ack{NextSeq: -1}, nil
	}
	one := l.grant(t, access.Grant{Name: "one", Scopes: []string{"produce"}, Quota: access.Quota{Held: 1}})
	done := make(chan *answer)
	go func() { done <- l.json("POST", p+"/batches", `{"records":[{"value":1}]}`, one) }()
	if !<-mayHold {
		t.Error("the first may not be held")
	}
	a := l.json("POST", p+"/batches", `{"records":[{"value":1}]}`, one).is(200)
	if <-mayHold || a.header.Get("Preference-Applied") != "" {
		t.Errorf("the second may be held, or its sender is told: %v", a.header)
	}
	close(block)
	(<-done).is(200)
	l.json("POST", p+"/batches", `{"records":[{"value":1}]}`, one).is(200)
	if !<-mayHold {
		t.Error("the third may not be held, though the first has gone")
	}
}

// TestHeldBatchesLeaveRoom: batches that wait for their predecessors take at most half of the memory for
// bodies.
func TestHeldBatchesLeaveRoom(t *testing.T) {
	t.Parallel()
	block := make(chan struct{})
	mayHold := make(chan bool, 2)
	engine := &failingStore{Store: memory.Open(memory.Options{})}
	engine.append = func(ctx context.Context, _ store.Append) (store.Ack, error) {
		mayHold <- store.MayHold(ctx)
		<-block
		return store.Ack{NextSeq: -1}, nil
	}
	e := newEnvOver(t, engine, func(o *server.Options) { o.MaxBodies = 2 })
	p := e.topic("t")
	done := make(chan *answer)
	for _, may := range []bool{true, false} {
		go func() { done <- e.json("POST", p+"/batches", `{"records":[{"value":1}]}`) }()
		if got := <-mayHold; got != may {
			t.Errorf("may be held: %t, want %t", got, may)
		}
	}
	close(block)
	for range 2 {
		(<-done).is(200)
	}
}

// busyStore takes long to read the topic busy, and to append to it.
type busyStore struct {
	*memory.Store
	begun, end chan struct{}
}

func (s *busyStore) work(p store.Partition) {
	if p.Topic == "busy" {
		s.begun <- struct{}{}
		<-s.end
	}
}

func (s *busyStore) Read(ctx context.Context, r store.Read) (store.Records, error) {
	s.work(r.Partition)
	return s.Store.Read(ctx, r)
}

func (s *busyStore) Headers(ctx context.Context, p store.Partition, offset int64, limit int) ([]store.BatchHeader, error) {
	s.work(p)
	return s.Store.Headers(ctx, p, offset, limit)
}

func (s *busyStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	s.work(u.Appends[0].Partition)
	if err := u.Caller.StillMay(&u); err != nil {
		return nil, err
	}
	return s.Store.Commit(ctx, u)
}

// TestTurns: whoever sends very many requests at once does not keep others from the processors and the
// memory.
func TestTurns(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/records", "/batches"} {
		const requests, most = 100, 8
		st := &busyStore{memory.Open(memory.Options{}), make(chan struct{}, requests), make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{}, func(o *server.Options) { o.ReadMemory = 32 << 20 })
		busy, other := l.topic("busy"), l.topic("t")
		greedy, modest := l.token(t, "greedy", "consume"), l.token(t, "modest", "consume")
		var all sync.WaitGroup
		for range requests {
			all.Go(func() { l.get(busy+path, greedy).is(200) })
		}
		for range most {
			<-st.begun
		}
		a, n := l.get(other+"/records", modest), len(st.begun)
		close(st.end)
		all.Wait()
		if a.is(200); n > 0 {
			t.Errorf("%s: %d requests are worked on at once", path, most+n)
		}
	}
}

// change revokes a caller, or only changes its quota.
func (l *lockedEnv) change(t *testing.T, name, scope string, revoked bool) {
	t.Helper()
	if revoked {
		l.revoke(t, name)
	} else {
		l.grant(t, access.Grant{Name: name, Scopes: []string{scope}, Quota: access.Quota{Requests: 1000}})
	}
}

// afterChange checks the answer to a request that has waited during a change.
func (a *answer) afterChange(revoked bool) {
	a.t.Helper()
	if revoked {
		a.problem("unauthenticated")
	} else if a.status >= 300 {
		a.t.Errorf("with another quota: %d", a.status)
	}
}

// TestRevokedBeforeItsTurn: requests that wait for their turn when their caller is revoked are refused. With very many,
// it could go on for minutes. If only its quota has changed, they are answered.
func TestRevokedBeforeItsTurn(t *testing.T) {
	t.Parallel()
	const turns = 8
	for _, revoked := range []bool{true, false} {
		st := &busyStore{memory.Open(memory.Options{}), make(chan struct{}, turns), make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{})
		busy, other := l.topic("busy"), l.topic("t")
		l.topic("old")
		token := l.token(t, "greedy", "admin")
		var all sync.WaitGroup
		for range turns {
			all.Go(func() { l.get(busy+"/batches", token).afterChange(revoked) })
		}
		for range turns {
			<-st.begun
		}
		late := []func() *answer{
			func() *answer { return l.get(other+"/batches", token) },
			func() *answer { return l.do("PUT", "/producers/name", "", token) },
			func() *answer { return l.do("DELETE", "/topics/old", "", token) },
			func() *answer { return l.json("PUT", "/topics/new", "{}", token) },
			func() *answer {
				return l.do("POST", other+"/batches", strings.Repeat("long ", 5000), token, "Content-Type: text/plain")
			},
		}
		for _, request := range late {
			all.Go(func() { request().afterChange(revoked) })
		}
		l.until("all wait for their turn", func() bool { return l.server.Waiting() == len(late) })
		l.change(t, "greedy", "admin", revoked)
		close(st.end)
		all.Wait()
	}
}

// TestQuotaCountsHeaders: they are stored with the record, although they are not in the body.
func TestQuotaCountsHeaders(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	l.topic("t")
	token := l.grant(t, access.Grant{Name: "hook", Scopes: []string{"produce"}, Quota: access.Quota{Bytes: 1000}})
	for range 4 { // the answers alone stay within the quota
		if l.do("POST", "/topics/t/records?headers=a", "x", token, "A: "+strings.Repeat("a", 8000)).status == 429 {
			return
		}
	}
	t.Error("32,000 bytes were stored")
}

// TestRevokedWhileItIsDecoded: a caller can make that take many seconds, with a body of empty gzip blocks.
func TestRevokedWhileItIsDecoded(t *testing.T) {
	t.Parallel()
	for _, revoked := range []bool{true, false} {
		l := newLockedEnv(t)
		l.server.WhileDecoding(openapi.PutTopicRequest{}, func() { l.change(t, "slow", "admin", revoked) })
		l.json("PUT", "/topics/t", "{}", l.token(t, "slow", "admin")).afterChange(revoked)
	}
}

// TestRevokedBehindOtherTopics: the changes of a topic are made one after the other, and in a cluster each change can take seconds.
func TestRevokedBehindOtherTopics(t *testing.T) {
	t.Parallel()
	for _, revoked := range []bool{true, false} {
		l := newLockedEnv(t, func(o *server.Options) { o.AutoCreateTopics = 1 })
		l.topic("old")
		token := l.token(t, "late", "admin")
		unlockOld, unlockNew := l.server.LockTopic("old"), l.server.LockTopic("new")
		var all sync.WaitGroup
		all.Go(func() { l.do("DELETE", "/topics/old", "", token).afterChange(revoked) })
		all.Go(func() { l.do("POST", "/topics/new/records", "x", token).afterChange(revoked) })
		time.Sleep(100 * time.Millisecond) // if they come later, they get the same answers
		l.change(t, "late", "admin", revoked)
		unlockOld()
		unlockNew()
		all.Wait()
	}
}

// TestRevokedWhileItsAppendWaits: appends of a revoked caller that wait for others of the same caller are not stored.
func TestRevokedWhileItsAppendWaits(t *testing.T) {
	t.Parallel()
	for _, revoked := range []bool{true, false} {
		st := &busyStore{memory.Open(memory.Options{}), make(chan struct{}), make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{})
		busy := l.topic("busy")
		token := l.token(t, "greedy", "produce", "busy")
		late := []func() *answer{
			func() *answer { return l.do("POST", busy+"/batches", "x", token, "Content-Type: text/plain") },
			func() *answer { return l.do("POST", "/topics/busy/records", "x", token) },
			func() *answer {
				return l.do("POST", "/transactions", `{"appends":[{"topic":"busy","partition":0,"records":[{"value":1}]}]}`, token, "Content-Type: application/json", "Idempotency-Key: k")
			},
		}
		var all sync.WaitGroup
		for _, request := range late {
			all.Go(func() { request().afterChange(revoked) })
			<-st.begun
		}
		l.change(t, "greedy", "produce", revoked)
		close(st.end)
		all.Wait()
	}
}

// TestBodiesLeaveRoom: the bodies of one caller leave memory for those of others, whether they wait for a turn or for the
// store.
func TestBodiesLeaveRoom(t *testing.T) {
	const turns = 8
	for _, to := range []string{"t", "busy"} {
		st := &busyStore{memory.Open(memory.Options{}), make(chan struct{}, turns+4), make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{}, func(o *server.Options) { o.MaxBodyBytes, o.BodyMemory = 8<<20, 1 })
		busy, other := l.topic("busy"), l.topic("t")
		token := l.token(t, "greedy", "admin")
		var all sync.WaitGroup
		if to == "t" {
			for range turns {
				all.Go(func() { l.get(busy+"/batches", token).is(200) })
			}
			for range turns {
				<-st.begun
			}
		}
		const bodies = 4
		quarter := strings.Repeat(`{"value":"`+strings.Repeat("x", 64<<10)+`"}`+"\n", 100) // of the memory
		answers := make(chan *answer, bodies)
		for range bodies {
			all.Go(func() {
				answers <- l.unchecked().do("POST", "/topics/"+to+"/partitions/0/batches", quarter, token, "Content-Type: application/x-ndjson")
			})
		}
		l.until("each is refused or waits", func() bool { return len(answers)+l.server.Waiting()+len(st.begun) == bodies })
		if len(answers) == 0 {
			t.Errorf("%s: all of them wait", to)
		}
		for range len(answers) {
			(<-answers).problem("overloaded")
		}
		modest := l.do("POST", other+"/batches", strings.Repeat("long ", 200_000), l.token(t, "modest", "produce"), "Content-Type: text/plain")
		close(st.end)
		all.Wait()
		modest.is(200)
	}
}

// TestSlowBodiesOfOneCaller: those who send slowly make room for others with the same token, too.
func TestSlowBodiesOfOneCaller(t *testing.T) {
	t.Parallel()
	const slowAfter = time.Second / 2
	l := newLockedEnv(t, func(o *server.Options) { o.MaxBodies, o.SlowAfter = 8, slowAfter })
	p, token := l.topic("t"), l.token(t, "shared", "produce")
	for range 7 { // the rest is for other callers
		fmt.Fprintf(dial(t, l.env), "POST %s/batches HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Type: a/b\r\nContent-Length: 10\r\n\r\nhalf ", p, token)
	}
	l.until("they have begun", func() bool {
		used, limit, _, _ := l.server.MemoryHeld()
		return used >= limit/8*7
	})
	time.Sleep(slowAfter)
	l.do("POST", p+"/batches", "fast", token, "Content-Type: a/b").is(200)
}

// TestGreedyCallerCutsOffNobodyElse: somebody who has used up their share does not get that of another's slow upload.
func TestGreedyCallerCutsOffNobodyElse(t *testing.T) {
	t.Parallel()
	const slowAfter = time.Second / 2
	l := newLockedEnv(t, func(o *server.Options) { o.MaxBodies, o.SlowAfter = 8, slowAfter })
	p, greedy := l.topic("t"), l.token(t, "greedy", "produce")
	const begin = "POST %s/batches HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Type: a/b\r\nContent-Length: 10\r\n\r\nhalf "
	modest := dial(t, l.env)
	fmt.Fprintf(modest, begin, p, l.token(t, "modest", "produce"))
	for range 6 {
		fmt.Fprintf(dial(t, l.env), begin, p, greedy)
	}
	l.until("they have begun", func() bool {
		used, limit, _, _ := l.server.MemoryHeld()
		return used >= limit/8*7
	})
	time.Sleep(slowAfter)
	l.do("POST", p+"/batches", "fast", greedy, "Content-Type: a/b").is(200)
	fmt.Fprint(modest, "whole")
	answerOn(t, modest, bufio.NewReader(modest)).is(200)
}

// TestForbiddenNameIsCutOff: a small compressed body must not get an answer of many megabytes.
func TestForbiddenNameIsCutOff(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	body := `{"appends":[{"topic":"` + strings.Repeat("x", 100_000) + `","partition":0,"records":[{"value":1}]}]}`
	got := l.unchecked().json("POST", "/transactions", body, l.token(t, "narrow", "produce", "t"), "Idempotency-Key: k").problem("forbidden")
	if len(got.Detail) > 1000 {
		t.Errorf("a detail of %d bytes", len(got.Detail))
	}
}

// pausedStore also pauses reads of the first partition of the topic "two".
type pausedStore struct {
	busyStore
	next chan struct{}
}

func (s *pausedStore) Read(ctx context.Context, r store.Read) (store.Records, error) {
	if r.Partition == (store.Partition{Topic: "two"}) {
		s.begun <- struct{}{}
		<-s.next
	}
	return s.busyStore.Read(ctx, r)
}

// TestReadsWithoutATurnLeaveRoom: a read that waits for another turn holds no memory that others need. If it has
// some records already, it returns them. If it has only looked for its start, it forgets what it has read.
func TestReadsWithoutATurnLeaveRoom(t *testing.T) {
	t.Parallel()
	const turns = 8
	for query, size := range map[string]int64{"": 16 << 20, "?from=2026-01-02T03:04:05Z": 64 << 20} {
		st := &pausedStore{busyStore{memory.Open(memory.Options{}), make(chan struct{}, turns), make(chan struct{})}, make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{}, func(o *server.Options) { o.ReadMemory = size })
		busy, token := l.topic("busy"), l.token(t, "greedy", "consume")
		l.json("PUT", "/topics/two", `{"partitions":2}`, l.root).is(201)
		for _, p := range []string{"0", "1"} {
			l.do("POST", "/topics/two/partitions/"+p+"/batches", strings.Repeat("large", 200_000), l.root, "Content-Type: text/plain", "Idempotency-Key: "+p).is(200)
		}
		var all sync.WaitGroup
		all.Go(func() { l.get("/topics/two/records"+query, token).is(200) })
		<-st.begun
		for range turns { // the last one waits for the turn of the first request
			all.Go(func() { l.get(busy+"/records", token).is(200) })
		}
		for range turns - 1 {
			<-st.begun
		}
		l.until("the last one waits for its turn", func() bool { return l.server.Waiting() == turns+2 })
		close(st.next)
		<-st.begun
		l.until("the first one waits again, or is answered", func() bool { return l.server.Waiting() != turns+1 })
		_, _, held, _ := l.server.MemoryHeld()
		switch waits := l.server.Waiting() > turns; {
		case query == "" && waits:
			t.Error("it waits with the records that it has")
		case query != "" && held > turns*2<<20: // each of the others has 2 MiB
			t.Errorf("%d bytes are held while it waits", held)
		}
		close(st.end)
		all.Wait()
	}
}

// TestBodiesTakeTurns: bodies that take long to decode do not keep others from the processors. An append
// that is being stored has no turn, so their number is not limited.
func TestBodiesTakeTurns(t *testing.T) {
	t.Parallel()
	const turns = 8
	text := `"` + strings.Repeat("long ", 5000) + `"`
	for _, body := range [][2]string{{text, "identity"}, {gzipped(t, text), "gzip"}, {zstded(t, text), "zstd"}} {
		st := &busyStore{memory.Open(memory.Options{}), make(chan struct{}, 2*turns), make(chan struct{})}
		l := newLockedEnvOver(t, st, access.Options{})
		busy, other := l.topic("busy"), l.topic("t")
		greedy, modest := l.token(t, "greedy", "admin"), l.token(t, "modest", "produce")
		post := func(topic, caller string) {
			l.unchecked().do("POST", topic+"/batches", body[0], caller, "Content-Type: text/plain", "Content-Encoding: "+body[1]).is(200)
		}
		var all sync.WaitGroup
		for range turns + 1 {
			all.Go(func() { post(busy, greedy) })
		}
		for range turns + 1 {
			<-st.begun
		}
		for range turns {
			all.Go(func() { l.get(busy+"/batches", greedy).is(200) })
		}
		for range turns {
			<-st.begun
		}
		var stored atomic.Bool
		all.Go(func() { post(other, greedy); stored.Store(true) })
		l.until("the body waits for its turn, or is stored", func() bool { return l.server.Waiting() > 0 || stored.Load() })
		if stored.Load() {
			t.Errorf("%s: a body was decoded out of turn", body[1])
		}
		post(other, modest)
		close(st.end)
		all.Wait()
	}
}

// TestForeignHost: a name that is not this machine's is refused everywhere, before
// anything is told.
func TestForeignHost(t *testing.T) {
	t.Parallel()
	control, err := access.New(access.Options{Loopback: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)
	e := newEnv(t, func(o *server.Options) { o.Access = control })
	e.topic("t")
	ask := func(path string) *answer {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, e.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = "evil.example"
		resp, err := e.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return &answer{t, resp.StatusCode, resp.Header, body}
	}
	for _, path := range []string{"/", "/docs", "/topics", "/metrics", "/events", "/problems", "/nothing"} {
		ask(path).problem("forbidden")
	}
	ask("/livez").is(200)
	ask("/readyz").is(200)
	e.get("/topics").is(200)
}

// TestPrincipalInTheLog: with the id of its grant, and never a secret, whatever is sent
// where.
func TestPrincipalInTheLog(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	alice := l.token(t, "alice", "admin")
	secret := strings.TrimPrefix(alice, "Authorization: Bearer ")
	l.get("/topics", alice, "X-Request-Id: one").is(200)
	l.get("/topics?token="+secret, alice)
	l.unchecked().get("/topics/t?access_token=" + secret)
	l.get("/topics", "Authorization: Basic "+secret)
	l.unchecked().get("/events?ticket=" + secret)
	l.json("POST", "/topics", `{"name":"`+secret+`x/"}`, alice)
	l.get("/topics", "X-Request-Id: x", "Authorization: Bearer "+secret+"x")
	text := string(l.logText())
	if strings.Contains(text, secret[20:44]) {
		t.Errorf("the secret is in the log:\n%s", text)
	}
	for _, line := range l.log.lines(t) {
		if line["request.id"] == "one" && (line["principal"] != "alice" || line["grant"] != secret[8:18]) {
			t.Errorf("%v", line)
		}
	}
}

// TestSecurityHeaders: pages may load from this server only and cannot be framed; nothing
// can be loaded by a page of another site.
func TestSecurityHeaders(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for _, path := range []string{"/", "/docs", "/problems", "/problems/internal"} {
		a := e.get(path).is(200)
		csp := a.header.Get("Content-Security-Policy")
		for _, part := range []string{"frame-ancestors 'none'", "base-uri 'none'", "default-src '"} {
			if !strings.Contains(csp, part) {
				t.Errorf("%s: Content-Security-Policy %q lacks %s", path, csp, part)
			}
		}
		for _, hole := range []string{"script-src 'unsafe-inline'", "unsafe-eval", "http:", "https:", "*"} {
			if strings.Contains(csp, hole) {
				t.Errorf("%s: Content-Security-Policy %q has %s", path, csp, hole)
			}
		}
		if got := a.header.Get("Referrer-Policy"); got != "no-referrer" {
			t.Errorf("%s: Referrer-Policy %q", path, got)
		}
	}
	for _, path := range []string{"/", "/topics", "/nothing", "/metrics", "/openapi.json", "/livez"} {
		a := e.get(path)
		if got := a.header.Get("Cross-Origin-Resource-Policy"); got != "same-origin" {
			t.Errorf("%s: Cross-Origin-Resource-Policy %q", path, got)
		}
		if a.header.Get("X-Request-Id") == "" || a.header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %v", path, a.header)
		}
	}
	l := newLockedEnv(t)
	if got := l.get("/topics", l.root).is(200).header.Values("Vary"); len(got) != 1 || got[0] != "Authorization" {
		t.Errorf("Vary %q", got)
	}
}

// TestStatusStreamEndsWithTheToken: the status page's stream, too.
func TestStatusStreamEndsWithTheToken(t *testing.T) {
	t.Parallel()
	l := newLockedEnv(t)
	spy := l.token(t, "spy", "consume")
	next, resp := l.follow(t.Context(), "/events", spy)
	if resp.StatusCode != 200 {
		t.Fatalf("status %d", resp.StatusCode)
	}
	l.revoke(t, "spy")
	for {
		_, err := next()
		if err == io.EOF { //nolint:errorlint // bufio gives it as it is
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
