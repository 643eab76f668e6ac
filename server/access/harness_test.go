package access_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// env is a Control with its own grants file and a clock that only advance moves.
type env struct {
	*access.Control
	t     *testing.T
	file  access.File
	log   bytes.Buffer
	mu    sync.Mutex
	clock time.Time
}

func newEnv(t *testing.T, change ...func(*access.Options)) *env {
	t.Helper()
	e := newUnstartedEnv(t)
	e.start(change...)
	return e
}

// newUnstartedEnv returns an env without a Control, which start creates.
func newUnstartedEnv(t *testing.T) *env {
	t.Helper()
	return &env{
		t: t, file: access.File{Path: filepath.Join(t.TempDir(), "data", access.FileName)},
		clock: time.Now().Truncate(time.Millisecond),
	}
}

func (e *env) start(change ...func(*access.Options)) {
	e.t.Helper()
	o := access.Options{File: e.file.Path, Logger: slog.New(slog.NewTextHandler(&e.log, nil)), Now: e.now}
	for _, f := range change {
		f(&o)
	}
	var err error
	if e.Control, err = access.New(o); err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(e.Close)
}

func (e *env) now() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.clock
}

func (e *env) advance(d time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.clock = e.clock.Add(d)
}

// createToken creates a token. If there is a Control, it reloads the file.
func (e *env) createToken(g access.Grant) string {
	e.t.Helper()
	token, _, err := e.file.CreateToken(g, e.now())
	if err != nil {
		e.t.Fatal(err)
	}
	e.reload()
	return token
}

func (e *env) reload() {
	e.t.Helper()
	if e.Control == nil {
		return
	}
	if err := e.Reload(); err != nil {
		e.t.Fatal(err)
	}
}

func (e *env) revoke(name string) {
	e.t.Helper()
	if _, err := e.file.Revoke(func(g access.Grant) bool { return g.Name == name }); err != nil {
		e.t.Fatal(err)
	}
	e.reload()
}

func request(headers ...string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/topics", nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return r
}

func bearer(token string) *http.Request { return request("Authorization", "Bearer "+token) }

// authenticate expects that the request is authenticated, and returns its caller.
func (e *env) authenticate(r *http.Request) *access.Caller {
	e.t.Helper()
	c, err := e.Authenticate(r, true)
	if err != nil {
		e.t.Fatalf("Authenticate = %v, want success", err)
	}
	return c
}

// wantRefused expects that the request is refused with a code.
func (e *env) wantRefused(r *http.Request, code string) *access.Error {
	e.t.Helper()
	c, err := e.Authenticate(r, true)
	if err == nil {
		e.t.Fatalf("authenticated as %q, want the error %s", c.Name, code)
	}
	return wantCode(e.t, err, code)
}

func wantCode(t *testing.T, err error, code string) *access.Error {
	t.Helper()
	refusal, ok := errors.AsType[*access.Error](err)
	if !ok || refusal.Code != code {
		t.Fatalf("got %v, want %s", err, code)
	}
	return refusal
}

func produceGrant(name string, prefixes ...string) access.Grant {
	return access.Grant{Name: name, Scopes: []string{"produce"}, TopicPrefixes: prefixes}
}

// isActive reports whether a caller's access has not ended.
func isActive(c *access.Caller) bool { return c.Context().Err() == nil }

func (e *env) issueTicket(c *access.Caller, path string) string {
	e.t.Helper()
	text, until := e.Ticket(request(), c, path)
	if life := until.Sub(e.now()); life <= 0 || life > time.Hour {
		e.t.Fatalf("the ticket is valid for %v, want more than 0 and at most an hour", life)
	}
	if len(text) < 22 { // 128 bits in base64
		e.t.Fatalf("the ticket is %q, want at least 22 characters", text)
	}
	return text
}

func requestFor(target string) *http.Request { return httptest.NewRequest(http.MethodGet, target, nil) }

// tlsEnv is a TLS server that responds with the name of the caller or with the error.
type tlsEnv struct {
	*env
	tls            *access.TLS
	cert, key, ca  string
	servers, users *certtest.CA
	url            string
}

func newTLSEnv(t *testing.T, o access.TLSOptions, change ...func(*access.Options)) *tlsEnv {
	t.Helper()
	dir := t.TempDir()
	s := &tlsEnv{
		env: newUnstartedEnv(t), servers: certtest.NewCA(t, "servers"), users: certtest.NewCA(t, "users"),
		cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"), ca: filepath.Join(dir, "ca.pem"),
	}

	s.servers.Server().Write(t, s.cert, s.key)
	certtest.Replace(t, s.ca, s.users.PEM())
	o.Cert, o.Key, o.ClientCA = s.cert, s.key, s.ca
	var err error
	if s.tls, err = access.NewTLS(o); err != nil {
		t.Fatal(err)
	}

	s.start(append(change, func(o *access.Options) { o.TLS = s.tls })...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	web := &http.Server{
		Handler: http.HandlerFunc(s.answer), TLSConfig: s.tls.Config(), ConnContext: s.tls.ConnContext,
		ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
	}
	go web.ServeTLS(l, "", "") //nolint:errcheck // it ends by Close
	t.Cleanup(func() { web.Close() })
	s.url = "https://" + l.Addr().String()
	return s
}

func (s *tlsEnv) answer(w http.ResponseWriter, r *http.Request) {
	c, err := s.Authenticate(r, false)
	if err != nil {
		w.WriteHeader(http.StatusUnauthorized)
		io.WriteString(w, err.Error()) //nolint:errcheck // the client has gone
		return
	}
	io.WriteString(w, c.Name) //nolint:errcheck // the client has gone
}

// client returns a client with its own connections and an optional certificate.
func (s *tlsEnv) client(pair *certtest.Pair, change ...func(*tls.Config)) *http.Client {
	config := &tls.Config{RootCAs: s.servers.Pool()}
	if pair != nil {
		config.Certificates = []tls.Certificate{pair.TLS(s.t)}
	}
	for _, f := range change {
		f(config)
	}
	transport := &http.Transport{TLSClientConfig: config}
	s.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute}
}

func (s *tlsEnv) get(c *http.Client) string {
	s.t.Helper()
	resp, err := c.Get(s.url)
	if err != nil {
		return "no connection: " + err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

func (s *tlsEnv) wantResponse(c *http.Client, part string) {
	s.t.Helper()
	if got := s.get(c); !strings.Contains(got, part) {
		s.t.Errorf("got the response %q, want %q in it", got, part)
	}
}

// allow gives certificates the scope consume.
func (s *tlsEnv) allow(certificates ...string) {
	s.t.Helper()
	for _, name := range certificates {
		grant := access.Grant{Certificate: name, Scopes: []string{"consume"}}
		if _, err := s.file.AllowCertificate(grant, s.now()); err != nil {
			s.t.Fatal(err)
		}
	}
	s.reload()
}

// requestWithCertificate returns a request with a verified client certificate.
func (s *tlsEnv) requestWithCertificate(t *testing.T, pair certtest.Pair) *http.Request {
	t.Helper()
	leaf, err := x509.ParseCertificate(pair.TLS(t).Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	r := request()
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}
	return r
}
