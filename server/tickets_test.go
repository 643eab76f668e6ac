package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/webhook"
)

const ticketPath = "/topics/t/records"

func (l *lockedEnv) askTicket(ttlMs int64, token string) *answer {
	l.t.Helper()
	return l.json("POST", "/tickets", fmt.Sprintf(`{"path":%q,"ttlMs":%d}`, ticketPath, ttlMs), token)
}

// another returns a second server with the same tokens and store, or the first one after a restart.
func (l *lockedEnv) another(t *testing.T, now func() time.Time, options ...with) *env {
	t.Helper()
	control, err := access.New(access.Options{File: l.file.Path, Now: now})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)
	return newEnvOver(t, l.store, append(options, func(o *server.Options) { o.Access = control })...)
}

func withKeyIn(t *testing.T, dir string) with {
	t.Helper()
	key, err := webhook.KeyIn(dir)
	if err != nil {
		t.Fatal(err)
	}
	return func(o *server.Options) { o.SecretKey = key }
}

func TestTicketOutlivesItsServer(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	dir := t.TempDir()
	l := newLockedEnv(t, withKeyIn(t, dir))
	l.topic("t")
	early := l.another(t, nil, func(o *server.Options) { o.SecretKey, _ = webhook.NewKey(make([]byte, 32)) })
	reader := l.token(t, "reader", "consume", "t")
	for _, wrong := range []int64{0, 999, week.Milliseconds() + 1} {
		l.askTicket(wrong, reader).problem("invalid-argument")
	}
	url := ticketPath + "?ticket=" + as[openapi.Ticket](l.askTicket(week.Milliseconds(), reader).is(201)).Ticket
	after := func(d time.Duration) *answer {
		return l.another(t, func() time.Time { return time.Now().Add(d) }, withKeyIn(t, dir)).get(url)
	}
	after(week - time.Hour).is(200)
	after(week).problem("unauthenticated")
	early.get(url).problem("unauthenticated") // it has the tokens, but another key

	edit := func(file, from, to string) {
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(strings.Replace(string(text), from, to, 1)), 0o600)
		}
		if err != nil || !strings.Contains(string(text), from) {
			t.Fatalf("replace %q in %s: %v", from, text, err)
		}
	}
	edit(filepath.Join(dir, webhook.KeyFile), "\n", "\r\n")
	after(0).is(200)
	edit(l.file.Path, `"consume"`, `"admin"`)
	after(0).problem("unauthenticated")
}

// TestTicketWithoutASecretKey: it ends with the process, so it is not given for long.
func TestTicketWithoutASecretKey(t *testing.T) {
	t.Parallel()
	unwritable := withKeyIn(t, filepath.Join(t.TempDir(), "missing"))
	for code, option := range map[string]with{"unsupported": func(*server.Options) {}, "internal": unwritable} {
		l := newLockedEnv(t, option)
		l.topic("t")
		l.askTicket(time.Hour.Milliseconds()+1, l.root).problem(code)
		url := ticketPath + "?ticket=" + as[openapi.Ticket](l.askTicket(time.Hour.Milliseconds(), l.root).is(201)).Ticket
		l.get(url).is(200)
		l.another(t, nil).get(url).problem("unauthenticated")
	}
}
