package server_test

import (
	"context"
	"encoding/base64"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// authEnv is an env whose server requires tokens.
type authEnv struct {
	*env
	control *access.Control
	file    access.File
	root    string // the Authorization header of an admin, who may do everything
}

// newAuthEnv returns an authEnv with the memory engine.
func newAuthEnv(t testing.TB, options ...serverOption) *authEnv {
	t.Helper()
	return newAuthEnvWithStore(t, memory.Open(memory.Options{}), access.Options{}, options...)
}

// newAuthEnvWithStore returns an authEnv that serves st.
func newAuthEnvWithStore(t testing.TB, st store.Engine, o access.Options, options ...serverOption) *authEnv {
	t.Helper()
	l := &authEnv{file: access.File{Path: filepath.Join(t.TempDir(), access.FileName)}}
	l.root = l.token(t, "root", "admin")
	o.File = l.file.Path
	var err error
	if l.control, err = access.New(o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.control.Close)
	options = append(options, func(o *server.Options) { o.Access = l.control })
	l.env = newEnvWithStore(t, st, options...)
	return l
}

// token creates a token with one scope and returns its Authorization header.
func (l *authEnv) token(t testing.TB, name, scope string, prefixes ...string) string {
	t.Helper()
	return l.grant(t, access.Grant{Name: name, Scopes: []string{scope}, TopicPrefixes: prefixes})
}

// grant creates a token for g and returns its Authorization header.
func (l *authEnv) grant(t testing.TB, g access.Grant) string {
	t.Helper()
	token, _, err := l.file.CreateToken(g, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	l.reload(t)
	return "Authorization: Bearer " + token
}

// revoke revokes all tokens of the named principal.
func (l *authEnv) revoke(t testing.TB, name string) {
	t.Helper()
	if _, err := l.file.Revoke(func(g access.Grant) bool { return g.Name == name }); err != nil {
		t.Fatal(err)
	}
	l.reload(t)
}

// reload makes the server read the access file again, if it has been started.
func (l *authEnv) reload(t testing.TB) {
	t.Helper()
	if l.control == nil {
		return
	}
	if err := l.control.Reload(); err != nil {
		t.Fatal(err)
	}
}

// createTopic creates a topic as root and returns the path of its partition.
func (l *authEnv) createTopic(name string) string {
	l.t.Helper()
	l.doJSON("PUT", "/topics/"+name, `{}`, l.root).wantStatus(201)
	return "/topics/" + name + "/partitions/0"
}

// newPID allocates a producer id with the given Authorization header.
func (l *authEnv) newPID(header string) int64 {
	l.t.Helper()
	return decodeBody[openapi.ProducerID](l.doJSON("POST", "/producers", "", header).wantStatus(201)).PID
}

// revokeOrChangeQuota revokes a principal's tokens if revoked is set, and otherwise changes only its quota.
func (l *authEnv) revokeOrChangeQuota(t *testing.T, name, scope string, revoked bool) {
	t.Helper()
	if revoked {
		l.revoke(t, name)
	} else {
		l.grant(t, access.Grant{Name: name, Scopes: []string{scope}, Quota: access.Quota{Requests: 1000}})
	}
}

// wantRefusedIfRevoked checks the response to a request that was waiting during revokeOrChangeQuota.
func (a *response) wantRefusedIfRevoked(revoked bool) {
	a.t.Helper()
	if revoked {
		a.wantProblem("unauthenticated")
	} else if a.status >= 300 {
		a.t.Errorf("status = %d after a change of quota, want success", a.status)
	}
}

// statusOf returns the status of a response without reading its body, since streams do not end.
func (l *authEnv) statusOf(method, path, body, header string) int {
	l.t.Helper()
	return l.responseOf(method, path, body, header).StatusCode
}

// responseOf is like statusOf, but returns the response, with its body closed.
func (l *authEnv) responseOf(method, path, body, header string) *http.Response {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, l.url+path, strings.NewReader(body))
	if err != nil {
		l.t.Fatal(err)
	}

	r.Header.Set("Content-Type", "application/json")
	if name, value, ok := strings.Cut(header, ": "); ok {
		r.Header.Set(name, value)
	}

	resp, err := l.unchecked().client.Do(r)
	if err != nil {
		l.t.Fatal(err)
	}

	resp.Body.Close()
	return resp
}

// asBasicPassword converts a Bearer header to a Basic header with the token as its password.
func asBasicPassword(bearerHeader string) string {
	token := strings.TrimPrefix(bearerHeader, "Authorization: Bearer ")
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+token))
}
