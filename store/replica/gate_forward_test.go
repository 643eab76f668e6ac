package replica

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestSettingThatIsConfirmedLater(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		topic, err := n.Topic(t.Context(), events.Topic)
		check(t, err)
		thaw := n.freeze()
		defer thaw()

		later := store.ConfirmLater(t.Context())
		check(t, n.PutSetting(later, store.Setting{Topic: topic.Name, TopicID: topic.ID, Name: "marks", Value: []byte("1")}))
		confirmed := begin(func() error { return n.Confirm(later) })

		refused := begin(func() error {
			return n.PutSetting(later, store.Setting{Topic: "missing", TopicID: topic.ID, Name: "marks", Value: []byte("1")})
		})
		if closed(confirmed.done) || closed(refused.done) {
			t.Error("a confirmation or a refusal has not waited for the bucket")
		}

		thaw()
		check(t, confirmed.result())
		wantCode(t, refused.result(), store.CodeUnknownTopic)
	})
}
