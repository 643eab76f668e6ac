package webhook_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

func TestDismissUntilACursorLeavesLaterDeadLettersOpen(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.append(0, "a", "b", "c")
		w.putPush(oneAttemptPush)
		w.storeDeadLetters(headers("oncelog-origin", "t/0/1"))
		cursor := w.wantOpen("1").Cursor
		w.storeDeadLetters(headers("oncelog-origin", "t/0/0"), headers("oncelog-origin", "t/0/2"))

		_, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{All: true, Until: "yesterday"})
		w.wantCode(err, store.CodeInvalidArgument)

		dismissed, err := w.Dismiss(w.t.Context(), "t", "c", openapi.DismissRequest{All: true, Until: cursor})
		if err != nil || dismissed != 1 {
			w.t.Errorf("Dismiss = %d, %v; want 1", dismissed, err)
		}
		w.wantOpen("0 2")
	})
}
