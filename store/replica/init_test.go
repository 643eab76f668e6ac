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
			uploaded = step == StepUpload && done == total
		}}

		if err := Init(t.Context(), w, dir, o); err == nil {
			t.Fatal("Init from a directory without a store succeeded, want an error")
		}

		s := openPlain(t, dir)
		_, err := s.CreateTopic(t.Context(), events.Topic, 1, store.DefaultConfig())
		check(t, err)
		_, err = appendWithKey(t.Context(), s, "a")
		check(t, errors.Join(err, s.Close(), os.WriteFile(o.TokenFile, []byte(`"tokens"`), 0o600)))

		check(t, Init(t.Context(), w, dir, o))

		_, err = bolt.Open(dir, bolt.Options{})
		wantErr(t, err, bolt.ErrAttached)

		w.lead(inDir(dir), takeOverAfter(silence)).add("a", "b")
		n := w.lead()
		wantValues(t, n, "a", "b")
		if got, want := n.tokens(), `"tokens"`; got != want {
			t.Errorf("the tokens are %q, want %q", got, want)
		}
		if !uploaded {
			t.Error("the last progress report was not the end of the upload, want it to be")
		}
	})
}
