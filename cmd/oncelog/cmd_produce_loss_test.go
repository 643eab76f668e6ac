package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The last acknowledged record has offset 9, in the topic with the ID "first".
func TestProduceTellsAnExpiryFromALoss(t *testing.T) {
	for name, c := range map[string]struct {
		status                  int
		cluster, topicID        string
		nextOffset, expectedSeq int64
		wantError               string
	}{
		"Kafka has forgotten the producer": {200, "kafka", "first", 10, 0, "<nil>"},
		"Kafka has lost its last batch":    {200, "kafka", "first", 20, 5, "has lost records"},
		"Kafka has lost all its batches":   {200, "kafka", "first", 9, 0, "has lost records"},
		"the topic was recreated":          {200, "kafka", "second", 20, 0, "has lost records"},
		"a single server was restored":     {200, "", "first", 20, 0, "has lost records"},
		"a proxy refuses the check":        {403, "kafka", "first", 10, 0, "could not be checked"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(c.status)
				fmt.Fprintf(w, `{"cluster":%q,"name":"t","partitions":1,"id":%q,"topic":"t","nextOffset":%d}`,
					c.cluster, c.topicID, c.nextOffset)
			}))
			defer server.Close()
			client, err := producer.NewClient(server.URL)
			if err != nil {
				t.Fatal(err)
			}

			d := newLossDetector(client, "first", retryFlags{time.Second, &outageReporter{out: io.Discard}})
			d.noteAck(producer.Ack{Offset: 9})
			d.noteAck(producer.Ack{Offset: -1, Duplicate: true})
			d.noteAttempt(&producer.Attempt{Err: &producer.Error{Problem: &openapi.Problem{ExpectedSeq: &c.expectedSeq}}})

			err = d.checkReset(t.Context(), &producer.Reset{Topic: "t", Reason: producer.ResetGap}, true)
			if !strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Errorf("got %v, want %s", err, c.wantError)
			}
		})
	}
}
