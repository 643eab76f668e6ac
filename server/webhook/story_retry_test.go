package webhook_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestStoryNamesTheTopicOfEachRetry(t *testing.T) {
	withRetryEnv(t, func(w *webhookEnv) {
		wantRetriedTo := func(offset int64, want string) {
			w.t.Helper()
			if got := w.wantState(offset, "resent"); got.RetriedTo != want || got.Outcome != "" {
				w.t.Errorf("offset %d has the story %+v, want a copy in %q and no outcome", offset, got, want)
			}
		}
		w.createTopic("elsewhere", 1)
		w.failInWorker(w.engine, "first", "second", "third")

		_, err := w.retryPages(openapi.RetryRequest{To: "again", Key: "first"})
		w.must(err)
		w.dismiss(2)
		wantRetriedTo(0, "again")

		_, err = w.retryAll("elsewhere")
		w.must(err)
		wantRetriedTo(0, "again")
		wantRetriedTo(1, "elsewhere")
	})
}
