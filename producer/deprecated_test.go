package producer_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestFollowWaitsForRecords(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()
		defer closeProducer(t, p)

		sendAll(p, 0, 1)

		n := 0
		for r, err := range p.Client().Follow(t.Context(), "t", 0, producer.Read{}) {
			if err != nil || r.Offset != int64(n) || *r.ValueText != fmt.Sprint("r", n) {
				t.Fatalf("got %+v, %v, want record %d", r, err, n)
			}
			if n++; n == 3 {
				break
			}
			sendAll(p, n, 1)
		}

		var last error
		for _, last = range p.Client().Follow(t.Context(), "none", 0, producer.Read{}) {
			n++
		}
		if n != 4 || !errors.Is(last, producer.CodeUnknownTopic) {
			t.Errorf("got %d results that end with %v, want 4 that end with unknown-topic", n, last)
		}
	})
}

type resetCounter struct {
	producer.NoHook
	resets int
}

func (c *resetCounter) OnReset(producer.Reset) { c.resets++ }

func TestStatsAndHookMethods(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			switch {
			case isFirstTry(r, 0):
				return fault{loseResponse: true}
			case isFirstTry(r, 1):
				return fault{code: producer.CodeInvalidArgument}
			}
			return fault{}
		})

		hook := &resetCounter{}
		p := w.producer(producer.WithHook(producer.HookFunc(hook)), producer.WithMaxRequests(1), producer.WithMaxInFlight(1))

		sendAll(p, 0, 3)
		if s := p.Stats(); s.Sent != 3 || s.BufferedBytes == 0 {
			t.Errorf("Stats before any response = %+v, want 3 records sent and some bytes buffered", s)
		}

		closeProducer(t, p)
		want := producer.Stats{Sent: 3, Acked: 2, Duplicates: 1, Failed: 1, Retries: 1}
		if got := p.Stats(); got != want {
			t.Errorf("Stats = %+v, want %+v", got, want)
		}
		if hook.resets != 1 {
			t.Errorf("got %d resets, want 1", hook.resets)
		}
	})
}

func TestMetadataAge(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithMetadataAge(time.Second),
			producer.WithPartitioner(func(_ producer.Record, n int) int { return n - 1 }))
		send := func(value string) {
			p.Send(t.Context(), producer.Record{Topic: "t", Value: []byte(value)})
			time.Sleep(2 * time.Second)
		}

		send("a")
		update := openapi.PutTopicRequest{Partitions: new(4)}
		if _, err := p.Client().UpdateTopic(t.Context(), "t", update, nil); err != nil {
			t.Fatal(err)
		}

		send("b") // starts the new look-up
		send("c")
		closeProducer(t, p)
		w.wantLog(2, "a", "b")
		w.wantLog(3, "c")
	})
}

func TestCAFileAndProtocol(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"version":"%d"}`, r.ProtoMajor)
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()

	ca := filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	if err := os.WriteFile(ca, certificate, 0o600); err != nil {
		t.Fatal(err)
	}

	for protocol, want := range map[producer.Protocol]string{
		producer.ProtocolAuto: "2", producer.ProtocolHTTP1: "1", producer.ProtocolHTTP2: "2",
	} {
		c, err := producer.NewClient(s.URL, producer.WithCAFile(ca), producer.WithProtocol(protocol))
		if err != nil {
			t.Fatal(err)
		}
		if v, err := c.Version(t.Context()); err != nil || v.Version != want {
			t.Errorf("protocol %d speaks HTTP/%s, want %s: %v", protocol, v.Version, want, err)
		}
		c.CloseIdleConnections()
	}

	if _, err := producer.NewClient(s.URL, producer.WithCAFile("deprecated.go")); err == nil ||
		!strings.Contains(err.Error(), "no certificate") {
		t.Errorf("NewClient = %v, want an error that says that the CA file has no certificate", err)
	}
}
