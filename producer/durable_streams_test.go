package producer_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The tests of the Python and TypeScript clients open streams with tickets for the same paths.
func TestDurableTicketNamesThePathAsABrowserDoes(t *testing.T) {
	t.Parallel()
	var asked openapi.TicketRequest
	transport := roundTrip(func(r *http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(`{"ticket":"t","expiresAt":"2026-01-02T03:04:05.678Z"}`))
		response := &http.Response{
			StatusCode: http.StatusCreated, Header: http.Header{"Content-Type": {"application/json"}}, Body: body,
		}
		return response, json.NewDecoder(r.Body).Decode(&asked)
	})
	c, err := producer.NewClient("http://127.0.0.1:1", producer.WithTransport(transport))
	if err != nil {
		t.Fatal(err)
	}

	for stream, want := range map[string]string{
		"chat/17":              "/v1/stream/chat/17",
		"/v1/stream/chat/17":   "/v1/stream/chat/17",
		"user:anna@shop/zoë 1": "/v1/stream/user:anna@shop/zo%C3%AB%201",
		"100%25?":              "/v1/stream/100%25%3F",
	} {
		ticket, err := c.DurableTicket(t.Context(), stream, time.Minute)
		if err != nil || ticket.Ticket != "t" {
			t.Fatalf("DurableTicket(%q) = %+v, %v, want the ticket t", stream, ticket, err)
		}
		if asked.Path != want || *asked.TTLMs != 60_000 {
			t.Errorf("DurableTicket(%q) sent %+v, want the path %s and a TTL of 60000 ms", stream, asked, want)
		}
	}
}
