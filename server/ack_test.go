package server

import (
	"encoding/json/v2"
	"reflect"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
)

// A batch's acknowledgement is encoded by hand, and a transaction's from openapi.AppendResponse.
func TestAckEncodersAgree(t *testing.T) {
	t.Parallel()
	p, at := store.Partition{Topic: "orders", Number: 2}, time.UnixMilli(1767323045678)
	full := store.Ack{
		BaseOffset: 7, LastOffset: 9, NextSeq: 3, Duplicate: true, Partition: new(5), Uncompared: 3,
		AppendedAt: at, KeyExpiresAt: at.Add(time.Hour),
	}

	// An optional field that no case sets would be missing from both encodings, and so go unnoticed.
	for field, value := range reflect.ValueOf(toAppendResponse(p, &full)).Fields() {
		if value.IsZero() {
			t.Errorf("AppendResponse.%s is not set; add it to both encoders, and to this test's full ack", field.Name)
		}
	}

	for name, ack := range map[string]store.Ack{
		"full":          full,
		"zero":          {},
		"no producer":   {BaseOffset: 1, LastOffset: 1, NextSeq: -1, AppendedAt: at},
		"old duplicate": {BaseOffset: -1, LastOffset: -1, NextSeq: 4, Duplicate: true},
	} {
		want, err := json.Marshal(toAppendResponse(p, &ack))
		if err != nil {
			t.Fatal(err)
		}
		if got := codec.AppendAck(nil, p, &ack); string(got) != string(want)+"\n" {
			t.Errorf("%s: AppendAck wrote %s, want %s", name, got, want)
		}
	}
}
