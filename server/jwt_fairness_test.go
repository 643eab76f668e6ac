package server_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
)

func requestHead(line string, length int, headers ...string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n\r\n",
		line, length, strings.Join(headers, "\r\n"))
}

// stall sends text on n connections, and then neither sends nor reads anything until hangUp is called.
func (p tokenProbe) stall(n int, text string) (hangUp func()) {
	conns := make([]net.Conn, n)
	for i := range conns {
		conns[i] = dialInMemory(p.t, p.s)
		go io.WriteString(conns[i], text) //nolint:errcheck // the server need not read all of it
		synctest.Wait()
	}

	return func() {
		for _, conn := range conns {
			conn.Close()
		}
		synctest.Wait()
	}
}

// wantNoDelay checks that a caller can append to a topic, read it and search it, before any virtual time has passed.
func (p tokenProbe) wantNoDelay(token, topic, situation string) {
	p.t.Helper()
	start, records := time.Now(), " /topics/"+topic+"/records"
	p.request(200, "POST"+records, "1", token)
	p.request(200, "GET"+records+"?limit=1", "", token)
	p.request(200, "GET"+records+"?limit=1&contains=x", "", token)
	if waited := time.Since(start); waited > 0 {
		p.t.Errorf("%s: another subject waited for %v, want no wait", situation, waited)
	}
}

// Two subjects stall, because one alone never gets all permits of its issuer.
func TestStalledSubjectDelaysNoOther(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowJWTs(p.t, access.Grant{Scopes: []string{"produce", "consume"}})
		anna, ben, carl := shopJWTFor("anna", time.Hour), shopJWTFor("ben", time.Hour), shopJWTFor("carl", time.Hour)
		large := `"` + strings.Repeat("x", 8<<10) + `"` // more than net/http buffers
		p.request(200, "POST /topics/chat.a/records", large, anna)
		p.request(201, "PUT /v1/stream/a", large, anna)

		try := func(line string, length int, body string, headers ...string) {
			hangUpAnna := p.stall(4, requestHead(line, length, append(headers, anna)...)+body)
			hangUpCarl := p.stall(4, requestHead(line, length, append(headers, carl)...)+body)
			p.wantNoDelay(ben, "chat.a", line)

			start, status := time.Now(), 200
			if line == "DELETE /v1/stream/a" { // this route does not wait for its body
				status = 201
			}
			p.request(status, "PUT /v1/stream/a", large, ben) // takes the stream's lock exclusively
			p.s.LockTopic("chat.a")()
			if waited := time.Since(start); waited > 0 {
				p.t.Errorf("%s: a lock was held for %v, want it free", line, waited)
			}

			hangUpAnna()
			hangUpCarl()
		}

		fill := strings.NewReplacer("{topic}", "chat.a", "{partition}", "0", "{pid}", "0", "{offset}", "0", "{key}", "k",
			"{consumer}", "c", "{producer}", "0", "*", "a")
		err := chi.Walk(p.s.Routes(), func(method, pattern string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
			line := method + " " + fill.Replace(pattern)
			switch {
			case routeAccess[method+" "+pattern] == "open":
			case method == http.MethodGet:
				try(line, 0, "")
			default:
				try(line, 2, "")
			}
			return nil
		})
		if err != nil {
			p.t.Fatal(err)
		}

		try("GET /topics/chat.a", 2, "")
		try("GET /topics/chat.a/records?contains=x", 0, "")
		try("GET /topics/chat.a/records?contains=x", 0, "", "Accept: text/event-stream")
		try("GET /v1/stream/a?offset=-1&live=sse", 0, "")
		try("DELETE /topics/chat.a", 2, "", "Expect: 100-continue", "Content-Encoding: gzip")
		try("POST /v1/stream/a", 1, "1")
		try("PUT /v1/stream/a", 0, "")
	}, withStreams, withDurableStreams)
}

// A subject gives up its permit while its body arrives. If it did not take the permit back, a body of two bytes would
// free it from the limit on concurrent requests.
func TestSubjectTakesItsPermitBackAfterTheBody(t *testing.T) {
	t.Parallel()
	const requests, permitsOfSubject = 10, 7
	for _, body := range []string{"", "{}"} {
		runWithTokens(t, func(p tokenProbe) {
			p.auth.allowSubjects(p.t, "produce")
			unlock := p.s.LockTopic("chat.a") // keeps the admitted requests in their handlers
			defer unlock()
			hangUp := p.stall(requests, requestHead("DELETE /topics/chat.a", len(body), shopJWT("anna"))+body)
			defer hangUp()

			if got, want := p.s.Waiting(), requests-permitsOfSubject; got != want {
				t.Errorf("with the body %q, %d requests wait for a permit, want %d", body, got, want)
			}
		}, withStreams)
	}
}

func TestStalledSubjectLeavesMemoryForOthers(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowJWTs(p.t, access.Grant{Scopes: []string{"produce", "consume"}})
		anna, ben := shopJWT("anna"), shopJWT("ben")
		p.request(200, "POST /topics/chat.anna/records", `"`+strings.Repeat("x", 900<<10)+`"`, anna)

		hangUp := p.stall(16, requestHead("POST /topics/chat.anna/records", 2, anna))
		p.wantNoDelay(ben, "chat.ben", "stalled uploads")
		hangUp()

		// The last of these reads wait for memory, and hold permits meanwhile.
		hangUp = p.stall(50, requestHead("GET /topics/chat.anna/records", 0, anna))
		p.wantNoDelay(ben, "chat.ben", "unread responses")
		hangUp()
	}, withStreams, func(o *server.Options) { o.MaxBodies, o.ReadMemory = 16, 32<<20 })
}

func TestSubjectThatHoldsMuchMemoryDisconnectsOnlyItself(t *testing.T) {
	t.Parallel()
	runWithTokens(t, func(p tokenProbe) {
		p.auth.allowSubjects(p.t, "produce")
		const post = "POST /topics/chat.a/records"
		slow := dialInMemory(p.t, p.s)
		fmt.Fprint(slow, requestHead(post, 1, shopJWT("ben")))
		p.stall(12, requestHead(post, 1, shopJWT("anna")))

		time.Sleep(3 * time.Second)
		p.request(200, post, "1", shopJWT("anna"))

		fmt.Fprint(slow, "1")
		readResponse(p.t, slow, bufio.NewReader(slow)).wantStatus(200)
	}, withStreams, func(o *server.Options) { o.MaxBodies = 16 })
}

func TestSubjectLeavesConnectionsForOthers(t *testing.T) {
	t.Parallel()
	const attempts = 80
	for name, c := range map[string]struct {
		quota                    access.Quota
		connections, wantStreams int
	}{
		"scarce from the start":    {access.Quota{Requests: 1000}, 128, 64},
		"scarce beyond half":       {access.Quota{Requests: 1000}, 160, 71},
		"plenty of connections":    {access.Quota{Requests: 1000}, 1024, attempts},
		"no quota on the requests": {access.Quota{Producers: 1}, 128, attempts},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newAuthEnv(t)
			l.createTopic("t")
			l.allowJWTs(t, access.Grant{Scopes: []string{"produce", "consume"}, Quota: c.quota})
			e, anna := listenWithConnectionLimit(t, l.env, c.connections), shopJWT("anna")

			var streams []net.Conn
			for range attempts {
				conn := dial(t, e)
				fmt.Fprint(conn, requestHead("GET /topics/t/records", 0, anna, "Accept: text/event-stream"))
				if line, _ := bufio.NewReader(conn).ReadString('\n'); strings.Contains(line, " 200 ") {
					streams = append(streams, conn)
				}
			}
			if len(streams) != c.wantStreams {
				t.Fatalf("the subject got %d streams, want %d", len(streams), c.wantStreams)
			}

			e.get("/topics/t/records", shopJWT("ben")).wantStatus(200)
			if len(streams) < attempts {
				if got := e.get("/topics/t/records", shopJWT("anna")).wantProblem("rate-limited"); !got.Retryable {
					t.Errorf("a renewed token got %+v, want a retryable refusal", got)
				}
			}

			// The subject has a reserve of 32 short requests. The 33rd succeeds only if finished ones no longer count.
			for range 33 {
				e.get("/topics/t", anna).wantStatus(200)
			}
			e.doJSON("POST", "/topics/t/records", "1", anna).wantStatus(200)

			streams[0].Close()
			e.waitFor("the subject is served again", func() bool { return e.get("/topics/t/records", anna).status == 200 })
		})
	}
}

func TestSubjectWithManyStalledUploadsIsRefused(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.createTopic("t")
	l.allowJWTs(t, access.Grant{Scopes: []string{"produce"}, Quota: access.Quota{Requests: 1000}})
	e, anna := listenWithConnectionLimit(t, l.env, 128), shopJWT("anna")

	for i := range 64 {
		conn := dial(t, e)
		fmt.Fprint(conn, requestHead("POST /topics/t/records", 1, anna, "Expect: 100-continue"))
		if line, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 100 ") {
			t.Fatalf("upload %d got %q, want 100 Continue", i, line)
		}
	}

	e.doJSON("POST", "/topics/t/records", "1", anna).wantProblem("rate-limited")
	e.doJSON("POST", "/topics/t/records", "1", shopJWT("ben")).wantStatus(200)
}

func TestSubjectIsLimitedInHTTP2ConnectionsButNotInTheirStreams(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.createTopic("t")
	l.allowJWTs(t, access.Grant{Scopes: []string{"consume"}, Quota: access.Quota{Requests: 1000}})
	e := listenWithConnectionLimit(t, l.env, 128)

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, e.url+"/topics/t/records", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", strings.TrimPrefix(shopJWT("anna"), "Authorization: "))
	request.Header.Set("Accept", "text/event-stream")

	for connection := 1; connection <= 65; connection++ {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		t.Cleanup(transport.CloseIdleConnections)

		want := http.StatusOK
		if connection > 64 {
			want = http.StatusTooManyRequests
		}

		for stream := range 2 {
			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { response.Body.Close() })

			if response.StatusCode != want {
				t.Fatalf("stream %d of connection %d got %s, want %d", stream, connection, response.Status, want)
			}
		}
	}
}

// listenWithConnectionLimit returns a copy of e whose requests go through [server.Server.Listen].
func listenWithConnectionLimit(t *testing.T, e *env, limit int) *env {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error)
	go func() {
		ended <- e.server.Listen(t.Context(), socket, server.ListenOptions{MaxConnections: limit, HTTP2: true})
	}()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})

	limited := e.unchecked()
	limited.url = "http://" + socket.Addr().String()
	return limited
}

// A browser responds to a Basic challenge with a password dialog, and the page's request hangs until that is closed.
func TestRefusedBearerTokenGetsNoBasicChallenge(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.allowSubjects(t, "produce")

	forged := forgedJWT("anna")
	for header, want := range map[string]bool{
		forged: false,
		strings.Replace(forged, "Bearer", "bearer", 1): false,
		"Authorization: Bearer undefined":              false,
		asBasicPassword(forged):                        true,
	} {
		got := l.doJSON("POST", "/topics/t/records", "1", header).wantStatus(401).header.Values("WWW-Authenticate")
		if strings.Contains(strings.Join(got, ","), "Basic realm") != want {
			t.Errorf("%.30s: WWW-Authenticate = %q, want a Basic challenge: %t", header, got, want)
		}
	}
}
