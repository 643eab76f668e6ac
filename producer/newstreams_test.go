package producer_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// The look-ups are held back until all Sends have returned. Once the producer has closed a topic, it must not append
// before their answers, or a record for a closed stream could pass for a retry.
func TestSendDoesNotWaitForNewStreams(t *testing.T) {
	t.Parallel()
	for _, closeFirst := range []bool{false, true} {
		transport := new(http.Transport)
		t.Cleanup(transport.CloseIdleConnections)
		var holding atomic.Bool
		released := make(chan struct{})
		ctx, p := streamProducer(t, producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
			if holding.Load() && r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/topics/") {
				select {
				case <-released:
				case <-r.Context().Done():
				}
			}
			return transport.RoundTrip(r)
		})))
		first := producer.Record{Topic: "chat.first", Value: []byte("same")}
		if _, err := p.Send(ctx, first).Wait(ctx); err != nil {
			t.Fatal(err)
		}
		if closeFirst {
			if err := p.CloseTopic(ctx, first.Topic); err != nil {
				t.Fatal(err)
			}
		}
		holding.Store(true)
		again := p.Send(ctx, first)
		var sent []producer.Future
		for i := range 20 {
			sent = append(sent, p.Send(ctx, producer.Record{Topic: fmt.Sprint("chat.", i/2), Value: []byte("piece")}))
		}
		close(released)
		if err := p.Close(ctx); err != nil {
			t.Fatal(err)
		}
		for i, f := range sent {
			if ack, err := f.Wait(ctx); err != nil || ack.Offset != int64(i%2) {
				t.Errorf("record %d: %+v, %v", i, ack, err)
			}
		}
		if ack, err := again.Wait(ctx); closeFirst != errors.Is(err, producer.CodeTopicClosed) || ack.Duplicate {
			t.Errorf("the first stream was closed: %t; its second record: %+v, %v", closeFirst, ack, err)
		}
	}
}
