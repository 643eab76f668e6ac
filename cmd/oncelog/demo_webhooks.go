package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

const (
	// demoTarget is the address of the program that the demo pushes to.
	demoTarget = "127.0.0.1"
	// That program is down from downFrom to downUntil of every downEvery.
	downFrom, downUntil, downEvery = 5 * time.Second, 30 * time.Second, 4 * time.Minute
	// It refuses refusedEvent demoAttempts times, after which the push gives the event up.
	refusedEvent, demoAttempts = "evt_0", 2
)

// webhookTraffic adds two clients to a group: one that sends signed webhooks to the topic invoices, and one that the
// server pushes them to.
func webhookTraffic(ctx context.Context, group *errgroup.Group, client *producer.Client, url string) error {
	secrets := []string{"whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()))}
	stripe, err := signature.NewSigner("stripe", secrets)
	if err != nil {
		return err
	}
	standard, err := signature.New("standard", signature.Options{}, secrets)
	if err != nil {
		return err
	}
	if _, err := client.PutSource(ctx, "invoices", openapi.SourceRequest{SourceSettings: openapi.SourceSettings{Preset: "stripe"}, Secrets: secrets}); err != nil {
		return err
	}
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(demoTarget, "0"))
	if err != nil {
		return err
	}
	target := &http.Server{Handler: oftenDown(standard, time.Now()), ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = target.Close() })
	group.Go(func() error { return target.Serve(socket) })
	group.Go(every(ctx, time.Second, func(n int) error { return invoicePaid(ctx, stripe, url+"/hooks/invoices", n) }))
	_, err = client.PutPush(ctx, "invoices", "accounting", openapi.PushRequest{
		URL: "http://" + socket.Addr().String() + "/events", Secrets: secrets, MaxDelayMs: new(int64(8000)),
		DeadLetterTopic: "invoices-failed", MaxAttempts: new(demoAttempts),
	})
	return err
}

// invoicePaid sends a webhook as Stripe would. It sends every fourth one twice, as if the answer had been lost.
func invoicePaid(ctx context.Context, stripe *signature.Scheme, hook string, n int) error {
	body := fmt.Appendf(nil, `{"id":"evt_%d","type":"invoice.paid","data":{"invoice":%d}}`, n, 1000+n)
	send := func() error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, hook, bytes.NewReader(body))
		if err != nil {
			return err
		}
		r.Close = true
		r.Header.Set("Content-Type", "application/json")
		stripe.Sign(r.Header, "", body, time.Now())
		answer, err := new(http.Client).Do(r)
		if err != nil {
			return err
		}
		return answer.Body.Close() // the status page shows a refusal
	}
	if err := send(); err != nil || n%4 != 1 {
		return err
	}
	return send()
}

// oftenDown returns a receiver that checks signatures, and regularly answers 503 for a while. It accepts
// refusedEvent only when that is resent, and then at any time.
func oftenDown(scheme *signature.Scheme, began time.Time) http.HandlerFunc {
	var refusals atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		switch at := time.Since(began) % downEvery; {
		case err != nil || scheme.Verify(&signature.Request{Header: r.Header, Body: body}, time.Now()) != nil:
			w.WriteHeader(http.StatusUnauthorized)
		case bytes.Contains(body, []byte(`"`+refusedEvent+`"`)):
			if refusals.Add(1) <= demoAttempts {
				http.Error(w, "invoice 1000 is not in the books yet", http.StatusUnprocessableEntity)
			}
		case at >= downFrom && at < downUntil:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
}
