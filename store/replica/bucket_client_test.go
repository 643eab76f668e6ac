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

func TestRefusedRequestFailsStartup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		wantErr(t, w.start(via(onRequests("Get", basePrefix, failing(bucket.ErrRefused)))).wait(), bucket.ErrRefused)

		hidesMissing := func(_ context.Context, _ bucket.Request, do func() error) error {
			if err := do(); !errors.Is(err, bucket.ErrMissing) {
				return err
			}
			return bucket.ErrDenied
		}
		err := Init(t.Context(), bucket.NewMemory().Via(hidesMissing), "", Options{})
		if !strings.Contains(fmt.Sprint(err), "s3:ListBucket") {
			t.Errorf("Init on a bucket that responds 403 for a missing object = %v, want a hint at s3:ListBucket", err)
		}
	})
}

func TestBadCredentialsAreNamed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		writer, standby := w.writer(), w.start(takeOverAfter(Never))
		time.Sleep(time.Second)

		writer.setNetwork(onRequests("Create", "", failing(fmt.Errorf("%w (for arn:secret)", bucket.ErrDenied))))
		standby.setNetwork(failing(bucket.ErrExpired))
		wantCode(t, writer.startAdd("a").result(), store.CodeCommitTimeout)

		for range 100 { // although reads succeed
			time.Sleep(100 * time.Millisecond)
			text := fmt.Sprint(writer.Ready())
			if !strings.Contains(text, "refused the credentials") || strings.Contains(text, "arn") {
				t.Fatalf("Ready = %s, want it to say that the credentials were refused, without the ARN", text)
			}
		}

		if s := standby.server.ReplicaStatus(); s.BadCredentials != bucket.ErrExpired.Error() {
			t.Errorf("the standby reports BadCredentials = %q, want %q", s.BadCredentials, bucket.ErrExpired)
		}

		writer.setNetwork(nil)
		time.Sleep(time.Second)
		writer.add("b")
	})
}

func TestStandbyReportsAFullDisk(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		w.writer()
		roomy := w.start(takeOverAfter(Never))
		full := w.start(takeOverAfter(Never), func(_ *node, o *Options) { o.Engine.DiskReserve = 1 << 60 })
		time.Sleep(time.Second)

		if s := roomy.server.ReplicaStatus(); s.StandbyFull {
			t.Errorf("a standby with space has the status %+v, want StandbyFull = false", s)
		}
		if s := full.server.ReplicaStatus(); !s.StandbyFull {
			t.Errorf("a standby without space has the status %+v, want StandbyFull = true", s)
		}
	})
}
