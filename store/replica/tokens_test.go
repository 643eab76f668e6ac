package replica

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestTokensAreReplicated(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		want := func(n *node, tokens string) {
			t.Helper()
			synctest.Wait()
			if n.tokens() != tokens {
				t.Fatalf("the tokens are %q, want %q", n.tokens(), tokens)
			}
		}

		writer, standby := w.writer(), w.start(takeOverAfter(Never))
		writer.setTokens(`"one"`)
		time.Sleep(2 * time.Second)
		want(standby, `"one"`)

		writer.setTokens(`"half writ`)
		time.Sleep(2 * time.Second)
		want(standby, `"one"`)

		// A replay of its own change must not undo what was revoked while the server was down.
		writer.add("a")
		writer.kill()
		writer.setTokens(`"two"`)
		writer = w.lead(inDir(writer.dir))
		time.Sleep(time.Second)
		want(writer, `"two"`)
		want(standby, `"two"`)

		check(t, errors.Join(writer.Close(), os.Remove(writer.tokenFile())))
		var whenCaughtUp string
		w.lead(inDir(writer.dir), eagerMaintenance, func(n *node, o *Options) {
			o.CaughtUp = func() error { whenCaughtUp = n.tokens(); return nil }
		})
		if whenCaughtUp != `"two"` {
			t.Errorf("a missing token file was restored as %q, want the latest tokens, \"two\"", whenCaughtUp)
		}

		time.Sleep(10 * time.Second)
		stale := t.TempDir()
		check(t, os.WriteFile(filepath.Join(stale, "access.json"), []byte(`"one"`), 0o600))
		want(w.lead(inDir(stale)), `"two"`) // from a base
	})
}
