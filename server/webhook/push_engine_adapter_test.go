package webhook

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

// seekingLog skips a record with a seek, as the log of oncelog forward does.
type seekingLog struct{ *pushEngineAdapter }

func (l seekingLog) Skip(ctx context.Context, lease store.Lease, offset int64) error {
	return l.Commit(ctx, store.Lease{Partition: lease.Partition}, offset+1, nil)
}

func TestSkippedRecordDoesNotCountAsHandled(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	engine := memory.Open(memory.Options{})
	topic, err := engine.CreateTopic(t.Context(), "t", 1, store.DefaultConfig())
	must(err)

	var b batch.Builder
	for range 3 {
		b.Add(&batch.Record{Value: []byte("x")})
	}
	_, err = engine.Commit(t.Context(), store.Unit{Appends: []store.Append{{
		Partition: store.Partition{Topic: "t"}, Batch: b.Build(),
	}}})
	must(err)

	receiver := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Oncelog-Offset") == "1" {
			out.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer receiver.Close()
	target, err := push.NewTarget(openapi.PushRequest{URL: receiver.URL, MaxAttempts: new(1)})
	must(err)
	target.Skip = true

	name, attempts := push.Name{Topic: "t", TopicID: topic.ID, Consumer: "c"}, make(chan int64, 100)
	log := &pushEngineAdapter{Name: name, engine: engine, pages: pages.NewReader(engine, 1<<20)}
	log.owner.Store(new(""))
	w := push.Start(push.Options{
		Name: name, Log: seekingLog{log}, Client: push.NewClient(nil), Member: "m", Serial: true,
		OnAttempt: func(a *push.Attempt) { attempts <- a.Offset }, OnError: func(err error) { t.Error(err) },
	}, target)

	sent := []int64{<-attempts, <-attempts, <-attempts}
	<-w.Close(stopGracePeriod)
	c, err := engine.Consumer(t.Context(), "t", "c")
	must(err)
	if handled := c.Partitions[0].Past.Handled.String(); handled != "0,2" || !slices.Equal(sent, []int64{0, 1, 2}) {
		t.Errorf("sent the offsets %v, of which %s count as handled, want [0 1 2] and 0,2", sent, handled)
	}
}
