package producer_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/served"
)

// In milliseconds, this time has the ten digits that the server takes for seconds.
func TestTransactKeepsATimeInEarly1970(t *testing.T) {
	p := newProducer(t, served.Topics(t, 1, "t"))
	sent := producer.Record{Topic: "t", Value: []byte("1"), Timestamp: time.UnixMilli(1_772_600_767)}
	noError(t, p.Transact(t.Context(), func(tx *producer.Tx) error { return tx.Send(sent) }))

	var got []time.Time
	for record, err := range p.Client().Read(t.Context(), "t", 0, producer.Read{}) {
		noError(t, err)
		got = append(got, record.Timestamp)
	}
	if len(got) != 1 || !got[0].Equal(sent.Timestamp) {
		t.Errorf("got the timestamps %v, want %v", got, sent.Timestamp)
	}
}
