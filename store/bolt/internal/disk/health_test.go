package disk

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := NewHealth(slog.New(slog.DiscardHandler))
		expect := func(when string, want store.Code) {
			t.Helper()
			if err := h.Ready(); (err == nil) != (want == "") || err != nil && store.CodeOf(err) != want {
				t.Errorf("%s: got %v, want the code %q", when, err, want)
			}
		}

		h.BeginJournalWrite(time.Now())
		expect("during a write", "")
		time.Sleep(slowDiskThreshold + time.Second)
		expect("during a slow write", store.CodeStorageFailed)
		h.EndJournalWrite()
		expect("after the slow write", "")

		_ = h.HandleWriteError(ErrNoSpace)
		expect("just after the disk was full", store.CodeStorageFull)
		time.Sleep(notReadyAfterNoSpace)
		expect("a while after the disk was full", "")

		cause := errors.New("input/output error")
		_ = h.HandleWriteError(cause)
		time.Sleep(time.Hour)
		expect("long after a failed write", store.CodeStorageFailed)
		if err := h.HandleWriteError(ErrNoSpace); !errors.Is(err, cause) {
			t.Errorf("a later full disk is reported as %v, want the earlier failure %q", err, cause)
		}
	})
}
