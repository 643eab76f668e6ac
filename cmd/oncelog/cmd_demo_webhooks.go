package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

const (
	// demoReceiverIP is the IP address on which the demo's webhook receiver listens.
	demoReceiverIP = "127.0.0.1"
	// The demo's webhook receiver simulates an outage from downFrom to downUntil in each period of length
	// downEvery.
	downFrom, downUntil, downEvery = 150 * time.Second, 175 * time.Second, 4 * time.Minute
	// The demo's webhook receiver picks one invoice in every rejectEvery, and rejects its first demoAttempts
	// deliveries, which span about 40 seconds. This shows that a failing record blocks only the same customer's
	// later invoices.
	rejectEvery, demoAttempts = 240, 8
	// firstRejected is the index of the first invoice that the demo's webhook receiver rejects. One invoice is
	// sent per second, so no push fails during the first minute.
	firstRejected = 70
	// Invoices are numbered from firstInvoice, and assigned round-robin to demoCustomers customers.
	firstInvoice, demoCustomers = 1000, 7
)

// startDemoWebhookTraffic starts two goroutines in group: a sender that posts signed webhooks to the topic
// "invoices", and an HTTP receiver to which the server delivers them.
func startDemoWebhookTraffic(ctx context.Context, group *errgroup.Group, client *producer.Client, url string) error {
	secrets := []string{"whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()))}
	stripe, err := signature.NewSigner("stripe", secrets)
	if err != nil {
		return err
	}
	standard, err := signature.New("standard", signature.Options{}, secrets)
	if err != nil {
		return err
	}

	source := openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/data/customer"}
	request := openapi.SourceRequest{SourceSettings: source, Secrets: secrets}
	if _, err := client.PutSource(ctx, "invoices", request); err != nil {
		return err
	}

	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(demoReceiverIP, "0"))
	if err != nil {
		return err
	}
	target := &http.Server{
		Handler:           &demoWebhookReceiver{scheme: standard, startedAt: time.Now(), attempts: map[int]int{}},
		ReadHeaderTimeout: time.Minute,
	}
	context.AfterFunc(ctx, func() { _ = target.Close() })
	group.Go(func() error { return target.Serve(socket) })
	group.Go(newPeriodicTask(ctx, time.Second, func(n int) error {
		return sendInvoicePaidWebhook(ctx, stripe, url+"/hooks/invoices", n)
	}))

	_, err = client.PutPush(ctx, "invoices", "accounting", openapi.PushRequest{
		URL:             "http://" + socket.Addr().String() + "/events",
		Secrets:         secrets,
		MaxDelayMs:      new(int64(8000)),
		DeadLetterTopic: "invoices-failed",
		MaxAttempts:     new(demoAttempts),
		Concurrency:     new(demoCustomers),
	})
	return err
}

// sendInvoicePaidWebhook posts a webhook as Stripe would. It sends every fourth one twice, to simulate a retry
// after a lost response.
func sendInvoicePaidWebhook(ctx context.Context, stripe *signature.Scheme, hook string, n int) error {
	body := fmt.Appendf(nil, `{"id":"evt_%d","type":"invoice.paid","data":{"invoice":%d,"customer":"cus_%d"}}`,
		n, firstInvoice+n, 1+n%demoCustomers)
	send := func() error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, hook, bytes.NewReader(body))
		if err != nil {
			return err
		}
		r.Close = true
		r.Header.Set("Content-Type", "application/json")
		stripe.Sign(r.Header, "", body, time.Now())

		response, err := new(http.Client).Do(r)
		if err != nil {
			return err
		}
		// The status code is not checked, because rejected webhooks show up on the status page.
		return response.Body.Close()
	}

	if err := send(); err != nil || n%4 != 1 {
		return err
	}
	return send()
}

// demoWebhookReceiver is an HTTP handler that verifies webhook signatures and simulates failures: it rejects
// certain invoices, and periodically has an outage.
type demoWebhookReceiver struct {
	scheme    *signature.Scheme
	startedAt time.Time

	mu       sync.Mutex
	attempts map[int]int // number of delivery attempts, by invoice number
}

func (d *demoWebhookReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var event struct{ Data struct{ Invoice int } }
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	switch at := time.Since(d.startedAt) % downEvery; {
	case err != nil || d.scheme.Verify(&signature.Request{Header: r.Header, Body: body}, time.Now()) != nil:
		w.WriteHeader(http.StatusUnauthorized)
	case json.Unmarshal(body, &event) != nil:
		w.WriteHeader(http.StatusBadRequest)
	case (event.Data.Invoice-firstInvoice)%rejectEvery == firstRejected:
		if d.shouldRejectInvoice(event.Data.Invoice) {
			http.Error(w, fmt.Sprintf("invoice %d is not in the books yet", event.Data.Invoice),
				http.StatusUnprocessableEntity)
		}
	case at >= downFrom && at < downUntil:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// shouldRejectInvoice counts a delivery attempt, and returns true for an invoice's first demoAttempts attempts.
// After that many failures, the server moves the invoice to the dead-letter topic, so the user's manual resend
// is the first attempt to succeed.
func (d *demoWebhookReceiver) shouldRejectInvoice(invoice int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.attempts[invoice]++
	return d.attempts[invoice] <= demoAttempts
}
