package codec

import (
	"encoding/json/v2"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// The response that is encoded by hand has the same bytes as the type that the API describes.
func TestRecordAckMatchesItsType(t *testing.T) {
	t.Parallel()
	at, p := time.UnixMilli(1767323045678), store.Partition{Topic: "orders", Number: 2}
	for _, c := range []struct {
		ack  store.Ack
		want openapi.AppendRecordResponse
	}{
		{
			store.Ack{BaseOffset: 7, AppendedAt: at},
			openapi.AppendRecordResponse{
				Topic: "orders", Partition: 2, Offset: new(int64(7)), AppendedAt: TimeOrNil(at), Count: 1,
			},
		},
		{
			store.Ack{BaseOffset: -1, Duplicate: true, Partition: new(5), KeyExpiresAt: at},
			openapi.AppendRecordResponse{
				Topic: "orders", Partition: 5, Duplicate: true, KeyExpiresAt: TimeOrNil(at),
				Count: 3, WithoutKey: new(int64(3)),
			},
		},
	} {
		want, err := json.Marshal(c.want)
		got := AppendRecordAck(nil, p, &c.ack, c.want.Count, c.want.WithoutKey)
		if err != nil || string(got) != string(want)+"\n" {
			t.Errorf("got %s, want %s (%v)", got, want, err)
		}
	}
}
