package producer_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

var errRefusedDial = &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}

// A retryingTransport behaves as if it had lost the response to an append, and could not connect for its own retry.
type retryingTransport struct{ failuresLeft atomic.Int64 }

func (r *retryingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(req)
	isAppend := req.Method == http.MethodPost && strings.HasSuffix(req.URL.Path, "/batches")
	if err != nil || !isAppend || r.failuresLeft.Add(-1) < 0 {
		return resp, err
	}

	resp.Body.Close()
	return nil, errRefusedDial
}

func TestFailedDialProvesNothingBehindAProgramsTransport(t *testing.T) {
	url, ctx := listen(t), t.Context()
	must[openapi.Topic](t)(newClient(t, url).CreateTopic(ctx, openapi.CreateTopicRequest{Name: "t"}))
	transport := new(retryingTransport)
	record := producer.Record{Topic: "t", Value: []byte("1")}
	newProducer := func(options ...producer.Option) *producer.Producer {
		p := must[*producer.Producer](t)(producer.New(url, append(options, producer.WithHTTPClient(&http.Client{Transport: transport}))...))
		t.Cleanup(func() { p.Close(context.Background()) })
		return p
	}

	transport.failuresLeft.Store(2)
	if ack, err := newProducer().Send(ctx, record).Wait(ctx); err != nil || ack.Offset != 0 {
		t.Errorf("Send during two failures = %+v, %v; want the offset 0", ack, err)
	}

	transport.failuresLeft.Store(1000)
	_, errSend := newProducer(producer.WithRetries(1)).Send(ctx, record).Wait(ctx)
	_, errAppend := newProducer(producer.WithDeliveryTimeout(time.Second)).Append(ctx, record, "order-17")
	for call, err := range map[string]error{"Send": errSend, "Append": errAppend} {
		if producer.OutcomeOf(err) != openapi.Unknown {
			t.Errorf("%s of a stored record: got %v, want an unknown outcome", call, err)
		}
	}
}

func TestFailedDialOfAPlainTransportIsNotApplied(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errRefusedDial }
	c := newClient(t, listen(t), producer.WithHTTPClient(&http.Client{Transport: &http.Transport{DialContext: refuse}}))

	_, err := c.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "t"})
	if producer.OutcomeOf(err) != openapi.NotApplied {
		t.Errorf("got %v, want the outcome not-applied", err)
	}
}
