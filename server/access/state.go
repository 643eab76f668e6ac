package access

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// state holds the current callers. It is immutable and replaced as a whole.
type state struct {
	anonymous *Caller            // the caller of all requests; nil: credentials are required
	tokens    map[string]*Caller // by the id of the grant
	certs     map[string]*Caller // by [CertificateName]
}

// callers calls f with each caller.
func (s *state) callers(f func(*Caller)) {
	if s.anonymous != nil {
		f(s.anonymous)
	}
	for _, c := range s.tokens {
		f(c)
	}
	for _, c := range s.certs {
		f(c)
	}
}

// find returns the current caller of a grant, or nil.
func (s *state) find(g *Grant) *Caller {
	if g.Certificate != "" {
		return s.certs[g.Certificate]
	}
	return s.tokens[g.ID]
}

// apply puts grants into force. Callers whose grant has not changed stay, and so do their
// streams; all others end. c.mu must be held.
func (c *Control) apply(grants []Grant) {
	if c.closed {
		return
	}
	c.warnOfMode()
	old, quotas := c.state.Load(), c.quotas(grants)
	next := &state{tokens: map[string]*Caller{}, certs: map[string]*Caller{}}
	for i := range grants {
		g := &grants[i]
		if g.expired(c.now()) {
			continue
		}
		if strings.HasPrefix(g.Name, HookPrefix) { // an earlier version has allowed it
			c.log.Warn("this grant shares its idempotency keys with webhooks; replace it with one of another name", slog.String("name", g.Name))
		}
		m := c.meter(g.Name, quotas[g.Name])
		caller := old.find(g)
		if before := caller; before == nil || !before.grant.equal(g) {
			caller = c.newCaller(g, m)
		} else if before.Meter != m {
			caller = c.newCaller(g, m)
			caller.rights = before.rights
		}
		if g.Certificate != "" {
			next.certs[g.Certificate] = caller
		} else {
			next.tokens[g.ID] = caller
		}
	}
	if old.anonymous != nil && c.started {
		c.log.Info("access control is now on: callers need a token or a client certificate")
	}
	certificates := len(next.certs)
	c.keepUngranted(old, next)
	c.replace(next)
	c.log.Info("grants read", slog.String("file", c.options.File),
		slog.Int("tokens", len(next.tokens)), slog.Int("certificates", certificates))
}

func (c *Control) warnOfMode() {
	if runtime.GOOS == "windows" {
		return // Windows uses access control lists, and reports every file as readable by all.
	}
	info, err := os.Stat(c.options.File)
	if err == nil && info.Mode().Perm()&0o007 != 0 { // its group may: Kubernetes mounts secrets that way
		c.log.Warn("other users can read the grants file; its mode should be 0600",
			slog.String("file", c.options.File), slog.String("mode", info.Mode().Perm().String()))
	}
}

var callers atomic.Uint64 // the number of the newest caller

func (c *Control) newCaller(g *Grant, m *Meter) *Caller {
	scopes, _ := ParseScopes(g.Scopes) // checked when the file was read
	caller := &Caller{Name: g.Name, Grant: g.ID, Meter: m, Turns: semaphore.NewWeighted(turns), scopes: scopes, grant: g, number: callers.Add(1)}
	caller.rights = &rights{bound: map[*binding]bool{}}
	caller.ctx, caller.end = context.WithCancelCause(context.Background())
	return caller
}

// replace installs the next state, ends the callers that are not in it, and drops the meters that
// are no longer used.
func (c *Control) replace(next *state) {
	heirs, names := map[*rights]*Caller{}, map[string]bool{}
	next.callers(func(c *Caller) { heirs[c.rights], names[c.Name] = c, true })
	c.state.Swap(next).callers(func(c *Caller) {
		if heirs[c.rights] != c {
			c.end(ErrEnded)
		}
		if heirs[c.rights] == nil {
			c.rights.end()
		}
	})
	maps.DeleteFunc(c.meters, func(name string, _ *Meter) bool { return !names[name] })
}

// Distrust ends all callers that use a client certificate. It must be called when the client
// authorities have changed, because each certificate then has to be verified again.
func (c *Control) Distrust() {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.state.Load()
	next := &state{anonymous: old.anonymous, tokens: old.tokens, certs: map[string]*Caller{}}
	for name, caller := range old.certs {
		next.certs[name] = c.newCaller(caller.grant, caller.Meter)
	}
	c.replace(next)
}

// quotas returns the quota of each principal. If several grants share a name, the newest
// one that has not expired decides.
func (c *Control) quotas(grants []Grant) map[string]Quota {
	newest, out := map[string]time.Time{}, map[string]Quota{}
	for i := range grants {
		g := &grants[i]
		if at, ok := newest[g.Name]; !g.expired(c.now()) && (!ok || !g.CreatedAt.Before(at)) {
			newest[g.Name], out[g.Name] = g.CreatedAt, g.Quota.or(c.options.Quota)
		}
	}
	return out
}

// meter returns the meter of a principal. It survives reloads, with its counts, unless the
// quota changes. c.mu must be held, except in New.
func (c *Control) meter(name string, q Quota) *Meter {
	if m := c.meters[name]; m != nil && m.quota == q {
		return m
	}
	delete(c.meters, name)
	m := newMeter(q, c.now)
	if m != nil {
		c.meters[name] = m
	}
	return m
}
