package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestRefusalEndsAStart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		wantErr(t, w.start(via(disturbing("Get", basePrefix, failing(bucket.ErrRefused)))).wait(), bucket.ErrRefused)

		hidesMissing := func(_ context.Context, _ bucket.Request, do func() error) error {
			if err := do(); !errors.Is(err, bucket.ErrMissing) {
				return err
			}
			return bucket.ErrDenied
		}
		if err := Init(t.Context(), bucket.NewMemory().Via(hidesMissing), "", Options{}); !strings.Contains(fmt.Sprint(err),
			"s3:ListBucket") {
			t.Errorf("a bucket that answers 403 for a missing object: %v", err)
		}
	})
}

func TestBadCredentialsAreNamed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		writer, standby := w.writer(), w.start(after(Never))
		time.Sleep(time.Second)
		writer.use(disturbing("Create", "", failing(fmt.Errorf("%w (for arn:secret)", bucket.ErrDenied))))
		standby.use(failing(bucket.ErrExpired))
		wantCode(t, writer.beginAdd("a").result(), store.CodeCommitTimeout)

		for range 100 { // although reads succeed
			time.Sleep(100 * time.Millisecond)
			if text := fmt.Sprint(writer.Ready()); !strings.Contains(text, "refused the credentials") ||
				strings.Contains(text, "arn") {
				t.Fatal(text)
			}
		}

		if s := standby.server.ReplicaStatus(); s.BadCredentials != bucket.ErrExpired.Error() {
			t.Errorf("the standby: %+v", s)
		}
		writer.use(nil)
		time.Sleep(time.Second)
		writer.add("b")
	})
}

func TestStandbyWithoutRoomSaysSo(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		w.writer()
		roomy := w.start(after(Never))
		full := w.start(after(Never), func(_ *node, o *Options) { o.Engine.DiskReserve = 1 << 60 })
		if time.Sleep(time.Second); roomy.server.ReplicaStatus().StandbyFull || !full.server.ReplicaStatus().StandbyFull {
			t.Errorf("%+v and %+v", roomy.server.ReplicaStatus(), full.server.ReplicaStatus())
		}
	})
}
