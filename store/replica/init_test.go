package replica

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestInitFromADirectory(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, _ *world) {
		w, dir := &world{bucket.NewMemory(), t}, t.TempDir()
		uploaded := false
		o := Options{TokenFile: filepath.Join(dir, "access.json"), Progress: func(step string, done, total int64) {
			uploaded = step == stepUpload && done == total
		}}

		if err := Init(t.Context(), w, dir, o); err == nil {
			t.Fatal("a mistyped directory has become an empty store")
		}
		s := openPlain(t, dir)
		_, err := s.CreateTopic(t.Context(), events.Topic, 1, store.DefaultConfig())
		check(t, err)
		_, err = send(t.Context(), s, "a")
		check(t, errors.Join(err, s.Close(), os.WriteFile(o.TokenFile, []byte(`"tokens"`), 0o600), Init(t.Context(), w, dir, o)))
		_, err = bolt.Open(dir, bolt.Options{})
		wantErr(t, err, bolt.ErrAttached)
		w.lead(in(dir), after(silence)).add("a", "b")
		n := w.lead()
		if wantValues(t, n, "a", "b"); n.tokens() != `"tokens"` || !uploaded {
			t.Errorf("tokens %q; progress has ended: %t", n.tokens(), uploaded)
		}
	})
}
