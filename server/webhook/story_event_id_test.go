package webhook_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

func TestStoryNamesTheEventOnlyIfItsIDIsCertain(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		wantEventID := func(offset int64, want string) {
			w.t.Helper()
			story, err := w.Story(w.t.Context(), &webhook.StoryRequest{
				Partition: store.Partition{Topic: "t"}, Offset: offset,
				Read: func(r store.Read) (store.Records, error) { return w.engine.Read(w.t.Context(), r) },
			})
			if err != nil || story.EventID != want {
				w.t.Errorf("offset %d has the event ID %q and the error %v, want %q", offset, story.EventID, err, want)
			}
		}

		w.putSource(openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/customer"})
		w.post(`{"id":"evt_1","customer":"anna","ref":"r_1"}`)
		w.append(0, `{"id":"no webhook"}`)
		wantEventID(0, "evt_1")
		wantEventID(1, "")

		w.putSource(openapi.SourceSettings{Preset: "stripe", IdempotencyKeyFrom: "each:/ref"})
		w.post(`[{"ref":"r_2"},{"ref":"r_3"}]`)
		wantEventID(0, "")
		wantEventID(3, "r_3")
	})
}
