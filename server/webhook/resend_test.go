package webhook_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// startResend begins to resend a record of c, and returns a function that waits for the result.
func (w *webhookEnv) startResend(in openapi.ResendRequest) (wait func() openapi.ResendResponse) {
	result := make(chan openapi.ResendResponse, 1)
	go func() {
		out, err := w.Resend(w.t.Context(), "t", "c", in)
		if err != nil {
			w.t.Error(err)
		}
		result <- out
	}()

	synctest.Wait()
	return func() openapi.ResendResponse { return <-result }
}

func (w *webhookEnv) wantClosed(got openapi.ResendResponse) {
	w.t.Helper()
	if got.Result != openapi.ResendGone || !got.Closed || got.Attempt != nil {
		w.t.Errorf("Resend = %+v, want nothing sent, because the dead letter is closed", got)
	}
}

func TestLetterThatIsDismissedWhileItsResendWaitsIsNotSent(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("a", "b")
		w.acceptAfter(time.Second)
		first := w.startResend(openapi.ResendRequest{Offset: 0, IfOpen: true})
		second := w.startResend(openapi.ResendRequest{Offset: 1, IfOpen: true}) // it waits for the partition's permit

		w.dismiss(1)

		if got := first(); got.Result != openapi.ResendAccepted {
			t.Errorf("Resend of the open dead letter = %+v, want it accepted", got)
		}
		w.wantClosed(second())
		w.wantSent("a b a")
		w.wantState(1, openapi.StoryDismissed)

		w.wantResend(1, openapi.ResendAccepted) // without IfOpen, any record can be resent
	})
}

func TestLetterIsNotSentWhileAnotherResendDeliversIt(t *testing.T) {
	t.Parallel()
	for name, ifOpen := range map[string]bool{"of the dead letter": true, "of the record": false} {
		t.Run(name, func(t *testing.T) {
			withWebhookEnv(t, 1, func(w *webhookEnv) {
				w.makeDeadLetters("a")
				w.putPush(concurrentPushWithDeadLetters)
				w.acceptAfter(time.Second)

				first := w.startResend(openapi.ResendRequest{IfOpen: ifOpen})
				second := w.startResend(openapi.ResendRequest{IfOpen: true})

				first()
				w.wantClosed(second())
				w.wantSent("a a")
			})
		})
	}
}

func TestLetterIsSentAfterAnotherResendOfItHasFailed(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("a")
		w.refuseKeys(time.Second, http.StatusInternalServerError, "a")
		w.startResend(openapi.ResendRequest{IfOpen: true})
		w.respondWith(nil)

		if got := w.startResend(openapi.ResendRequest{IfOpen: true})(); got.Result != openapi.ResendAccepted {
			t.Errorf("the second Resend = %+v, want it accepted", got)
		}
	})
}

func TestLetterSaysThatItsRecordWasErased(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("a", "b")

		w.erase("t", 0)

		if got := w.wantOpen("0 1").Items; !got[0].Erased || got[1].Erased {
			t.Errorf("the dead letters are %+v, want only the first marked as erased", got)
		}
	})
}
