package codec_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// FuzzAppends checks that a body is either refused as the client's fault, or yields what encoding/json finds in it,
// with the same batches as the route for a single batch.
func FuzzAppends(f *testing.F) {
	var builder batch.Builder
	builder.Add(&batch.Record{Value: []byte("x")})
	binary := base64.StdEncoding.EncodeToString(builder.Build().Bytes)

	const start = `{"topic":"t","pid":7,"epoch":1,"baseSeq":40,"partition":`
	f.Add([]byte(`{"appends":[` + start + `0,"records":[{"key":"\u00e9","value":{"a": 1}},{"valueText":""}]}]}`))
	f.Add([]byte(`{"appends":[` + start + `0,"batchBase64":"` + binary + `","records":[]},` +
		start + `1,"bookmark":"b","batchBase64":null,"records":[{"valueBase64":"AAAAAAAAAAAA"}]}]}`))
	f.Add([]byte("\ufeff" + `{"appends":[` + start + `0},null]}`))
	const keyed = `{"topic":"t","partition":0,"idempotencyKey":"\u00e9 k","records":[{"value":1}]}`
	f.Add([]byte(`{"appends":[` + keyed + `,` + keyed + `]}`))

	f.Fuzz(func(t *testing.T, body []byte) {
		items, err := codec.Appends(bytes.Clone(body))
		appends := items.Appends
		const maxKeyedOverhead = 600
		if limit := len(body)/4 + maxKeyedOverhead*len(items.Keys); items.Overhead < 0 || items.Overhead > min(limit, len(body)) {
			t.Fatalf("the overhead is %d of the body's %d bytes, want at most %d", items.Overhead, len(body), limit)
		}
		if err != nil {
			if status := problem.Status(err); status < http.StatusBadRequest || status >= http.StatusInternalServerError {
				t.Fatalf("got status %d for %v, want 4xx", status, err)
			}
			return
		}

		var want struct {
			Appends []struct {
				Topic               string
				IdempotencyKey      string
				Partition           int
				PID, Epoch, BaseSeq int64
				Records             json.RawMessage
				BatchBase64         []byte
			}
		}
		text, _ := codec.JSONText(body)
		if err := json.Unmarshal(text, &want); err != nil || len(want.Appends) != len(appends) {
			t.Fatalf("got %d appends, but encoding/json finds %d and the error %v", len(appends), len(want.Appends), err)
		}

		seen := map[store.Partition]bool{}
		for i, item := range want.Appends {
			got := appends[i]
			at := store.Partition{Topic: item.Topic, Number: item.Partition}
			producer := store.ProducerSeq{ID: item.PID, Epoch: item.Epoch, BaseSeq: item.BaseSeq}
			if item.IdempotencyKey != "" {
				if got.Partition != at || got.Producer != nil || items.Keys[i].Text != item.IdempotencyKey {
					t.Fatalf("item %d is %+v with the key %+v, want %+v", i, got, items.Keys[i], item)
				}
			} else if got.Partition != at || *got.Producer != producer || seen[at] {
				t.Fatalf("item %d is %v of %v, want %v of %v, only once", i, got.Partition, got.Producer, at, producer)
			}
			seen[at] = true

			var alone store.Append
			if len(item.BatchBase64) > 0 {
				alone.Batch, err = codec.BinaryBatch(item.BatchBase64)
			} else {
				alone, err = codec.JSONBatch([]byte(`{"records":`+string(item.Records)+`}`), codec.NoIdentity, nil)
			}
			if err != nil || !bytes.Equal(got.Batch.Bytes, alone.Batch.Bytes) || got.Batch.Digest != alone.Batch.Digest {
				t.Fatalf("item %d = %+v, but alone it is %+v with the error %v", i, got.Batch, alone.Batch, err)
			}
		}
	})
}
