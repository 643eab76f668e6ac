package access_test

import (
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

func TestStoreStaysMarkedWhileItHasTokensAndTopics(t *testing.T) {
	t.Parallel()
	e, st := newEnv(t), memory.Open(memory.Options{})
	defer st.Close()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	wantMark := func(when string, want bool) {
		t.Helper()
		check(e.MarkStore(t.Context(), st))
		check(e.MarkStore(t.Context(), st))
		settings, _, err := st.Settings(t.Context())
		check(err)
		if access.HasMark(settings) != want || len(settings) > 1 {
			t.Errorf("%s, the settings are %+v, want a mark: %t", when, settings, want)
		}
	}
	for _, name := range []string{"a", "b"} {
		_, err := st.CreateTopic(t.Context(), name, 1, store.DefaultConfig())
		check(err)
	}

	wantMark("without tokens", false)
	e.createToken(produceGrant("shop"))
	wantMark("with a token", true)
	check(st.DeleteTopic(t.Context(), "a"))
	wantMark("after the marked topic is deleted", true)
}
