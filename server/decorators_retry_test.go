package server_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/reorder"
	"github.com/oncelog/oncelog/store/stack"
)

// An embedded server must refuse a reused sequence even if it is given a bare bolt.Store, or one in the
// program's own wrapper.
func TestServeChecksOldRetriesWithoutTheRepeatDecorator(t *testing.T) {
	t.Parallel()
	quiet := slog.New(slog.DiscardHandler)
	for name, wrap := range map[string]func(store.Engine) store.Engine{
		"bare":         func(st store.Engine) store.Engine { return st },
		"in a wrapper": func(st store.Engine) store.Engine { return struct{ store.Engine }{st} },
		"with a wrapper below the stack": func(st store.Engine) store.Engine {
			return stack.New(struct{ store.Engine }{st}, stack.Options{Logger: quiet})
		},
		"with the others": func(st store.Engine) store.Engine { return observe.New(reorder.New(st, 0), quiet, "") },
	} {
		t.Run(name, func(t *testing.T) {
			disk, err := bolt.Open(t.TempDir(), bolt.Options{Logger: quiet})
			if err != nil {
				t.Fatal(err)
			}
			engine := wrap(disk)
			defer engine.Close()

			s, err := server.New(server.Options{Logger: quiet})
			if err != nil {
				t.Fatal(err)
			}
			s.Serve(engine)
			defer s.Drain()

			probe, pid := findingsProbe{t, s}, newPID(t, s)
			probe.request(http.StatusCreated, "PUT /topics/t", "")
			send := func(wantStatus, seq int, value string) {
				t.Helper()
				probe.request(wantStatus, "POST /topics/t/partitions/0/batches",
					fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":%d,"records":[{"value":%q}]}`, pid, seq, value))
			}

			// The store itself remembers only the last five batches.
			for seq := range 6 {
				send(http.StatusOK, seq, "old")
			}

			send(http.StatusOK, 0, "old")
			send(http.StatusUnprocessableEntity, 0, "new")
		})
	}
}
