package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// This file has the steps that send or receive one HTTP request for each record.

var (
	webhookKey    = bytes.Repeat([]byte("k"), 24)
	webhookSecret = "whsec_" + base64.StdEncoding.EncodeToString(webhookKey)
)

// signEvent returns the headers webhook-timestamp and webhook-signature of a Standard Webhook.
func signEvent(e event) (timestamp, signature string) {
	timestamp = strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, webhookKey)
	fmt.Fprintf(mac, "%s.%s.%s", e.id, timestamp, e.body)
	return timestamp, "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// startReceiver starts a server that accepts every request at once. It closes done after the given number of them.
func startReceiver(requests int) (receiver *httptest.Server, done chan struct{}) {
	var received atomic.Int64
	done = make(chan struct{})
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil && received.Add(1) == int64(requests) {
			close(done)
		}
		w.WriteHeader(http.StatusNoContent)
	})), done
}

func pushToReceiver(ctx context.Context, t *operationTurn) error {
	receiver, done := startReceiver(t.records)
	defer receiver.Close()

	if err := script(`oncelog push set events shop --secret-file secret `+receiver.URL)(ctx, t); err != nil {
		return err
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// postToReceiver signs and posts the events with net/http. Like a push, it has one request in flight for each partition.
func postToReceiver(ctx context.Context, t *operationTurn) error {
	receiver, _ := startReceiver(t.records)
	defer receiver.Close()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: eventPartitions}}

	senders, ctx := errgroup.WithContext(ctx)
	for sender := range eventPartitions {
		senders.Go(func() error {
			for number := sender; number < t.records; number += eventPartitions {
				if err := postEvent(ctx, client, receiver.URL, newEvent(number)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return senders.Wait()
}

func postEvent(ctx context.Context, client *http.Client, url string, e event) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(e.body))
	if err != nil {
		return err
	}
	timestamp, signature := signEvent(e)
	request.Header = http.Header{
		"Content-Type":      {"application/json"},
		"Webhook-Id":        {e.id},
		"Webhook-Timestamp": {timestamp},
		"Webhook-Signature": {signature},
	}

	response, err := client.Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func sendSignedWebhooks(ctx context.Context, t *operationTurn) error {
	return postEventsToServer(ctx, t.target.address, t.records, func(e event) (path, headers string) {
		timestamp, signature := signEvent(e)
		return "/hooks/events",
			fmt.Sprintf("Webhook-Id: %s\r\nWebhook-Timestamp: %s\r\nWebhook-Signature: %s\r\n", e.id, timestamp, signature)
	})
}

func sendPlainAppends(ctx context.Context, t *operationTurn) error {
	return postEventsToServer(ctx, t.target.address, t.records, plainAppendRequest)
}

func plainAppendRequest(e event) (path, headers string) {
	return "/topics/events/records?keyFrom=body:/customer/id", "Idempotency-Key: " + e.id + "\r\n"
}

// postEventsToServer posts each event in a request of its own, over many connections.
func postEventsToServer(ctx context.Context, address string, events int, request func(event) (path, headers string)) error {
	senders, ctx := errgroup.WithContext(ctx)
	for sender := range mostCallers {
		senders.Go(func() error {
			c, err := dialHTTP(ctx, address)
			if err != nil {
				return err
			}
			defer c.socket.Close()

			for number := sender; number < events; number += mostCallers {
				e := newEvent(number)
				path, headers := request(e)
				if _, err := c.roundTrip(http.MethodPost, path, headers+"Content-Type: application/json\r\n", e.body); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return senders.Wait()
}
