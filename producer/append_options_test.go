package producer_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

func TestAppendBatchStoresABookmarkOnce(t *testing.T) {
	w := newWorld(t)
	client := mustClient(t, w)
	if _, err := client.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "pages"}); err != nil {
		t.Fatal(err)
	}
	claim, err := client.ClaimProducer(t.Context(), "importer")
	if err != nil {
		t.Fatal(err)
	}

	var records batch.Builder
	records.Add(&batch.Record{Value: []byte("a")})
	data := records.Encode().Bytes
	options := producer.BatchOptions{Sequence: &producer.Sequence{PID: claim.PID, Epoch: *claim.Epoch}, Bookmark: "page=2"}

	for _, wantDuplicate := range []bool{false, true} {
		ack, err := client.AppendBatch(t.Context(), "pages", 0, options, data)
		if err != nil || ack.Duplicate != wantDuplicate {
			t.Fatalf("got %+v, %v, want an acknowledgement with Duplicate %t", ack, err, wantDuplicate)
		}
	}
	w.wantBookmarks(openapi.Bookmark{Topic: "pages", NextSeq: 1, Bookmark: "page=2"})
}
