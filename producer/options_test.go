package producer_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

func TestPartitioner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithPartitioner(func(r producer.Record, _ int) int { return len(r.Value) }))

		for _, value := range []string{"a", "bb", "c"} {
			p.Send(t.Context(), producer.Record{Topic: "t", Key: []byte("k"), Value: []byte(value)})
		}

		p.Send(t.Context(), recTo(0, "named"))
		_, err := p.Send(t.Context(), producer.Record{Topic: "t", Value: []byte("ddd")}).Wait(t.Context())
		if !errors.Is(err, producer.CodeInvalidArgument) {
			t.Errorf("partition 3 of 3: got %v, want %v", err, producer.CodeInvalidArgument)
		}

		closeProducer(t, p)
		w.wantLog(0, "named")
		w.wantLog(1, "a", "c")
		w.wantLog(2, "bb")
	})
}

func TestLogger(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if isFirstTry(r, 1) {
				return fault{code: producer.CodeInvalidArgument}
			}
			return fault{}
		})

		var log bytes.Buffer
		p := w.producer(producer.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))

		sendAll(p, 0, 3)
		wantErrorContaining(t, p.Close(t.Context()), producer.CodeInvalidArgument)

		for _, want := range []string{
			`DEBUG msg="an append has failed" topic=t`, "WARN msg=", "reason=refused", `ERROR msg="records were given up on"`,
		} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %s:\n%s", want, &log)
			}
		}
	})
}

// The token file is saved as PowerShell does it: UTF-16 with a byte order mark and CRLF.
func TestHTTPClientAndTokenFileFromWindows(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\xff\xfea\x00b\x00\r\x00\n\x00"), 0o600); err != nil {
		t.Fatal(err)
	}

	var got string
	h := &http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		got = r.Header.Get("Authorization")
		return nil, errReset
	})}

	c, err := producer.NewClient("http://oncelog.test", producer.WithHTTPClient(h), producer.WithTokenFile(file))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Ready(t.Context()); !errors.Is(err, errReset) || got != "Bearer ab" {
		t.Errorf("sent the header %q and got %v, want Bearer ab and the transport's error", got, err)
	}
}

// C25: New refuses options whose guarantees it cannot keep, and its error says what to change.
func TestC25RefusedConfigurations(t *testing.T) {
	tests := []struct {
		name string
		opts []producer.Option
		want string // in the error
	}{
		{"six in flight", []producer.Option{producer.WithMaxInFlight(6)}, "WithMaxInFlight to at most 5"},
		{"none in flight", []producer.Option{producer.WithMaxInFlight(0)}, "WithMaxInFlight to 1 or more"},
		{"exactly once without retries", []producer.Option{producer.WithRetries(0)}, "WithDelivery(AtMostOnce)"},
		{
			"at least once without retries", []producer.Option{
				producer.WithDelivery(producer.AtLeastOnce), producer.WithRetries(0),
			}, "WithDelivery(AtMostOnce)",
		},
		{
			"at most once with retries", []producer.Option{
				producer.WithDelivery(producer.AtMostOnce), producer.WithRetries(3),
			}, "leave out WithRetries",
		},
		{"negative retries", []producer.Option{producer.WithRetries(-2)}, "WithRetries to 0 or more"},
		{"unknown delivery", []producer.Option{producer.WithDelivery(7)}, "use ExactlyOnce"},
		{
			"delivery timeout below request timeout",
			[]producer.Option{producer.WithDeliveryTimeout(10 * time.Second), producer.WithRequestTimeout(30 * time.Second)},
			"raise WithDeliveryTimeout",
		},
		{"no delivery timeout", []producer.Option{producer.WithDeliveryTimeout(0)}, "raise WithDeliveryTimeout"},
		{
			"delivery timeout below linger",
			[]producer.Option{producer.WithLinger(91 * time.Second)},
			"lower WithRequestTimeout or WithLinger",
		},
		{"no request timeout", []producer.Option{producer.WithRequestTimeout(0)}, "set WithRequestTimeout above 0"},
		{"negative linger", []producer.Option{producer.WithLinger(-1)}, "linger"},
		{"backoff", []producer.Option{producer.WithBackoff(2, 1)}, "backoff"},
		{"block", []producer.Option{producer.WithMaxBlock(0)}, "above 0"},
		{"batch of nothing", []producer.Option{producer.WithBatchBytes(0)}, "WithBatchBytes from 1"},
		{"batch beyond the server's", []producer.Option{producer.WithBatchBytes(9 << 20)}, "WithBatchBytes from 1"},
		{"small buffer", []producer.Option{producer.WithBufferBytes(1000)}, "raise WithBufferBytes"},
		{"hook", []producer.Option{producer.WithHook(nil)}, "leave the option out"},
		{
			"TLS of a foreign transport", []producer.Option{
				producer.WithTransport(http.DefaultTransport), producer.WithTLSConfig(&tls.Config{}),
			}, "set it on the one given",
		},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p, err := producer.New("http://localhost", tt.opts...)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, %v, want an error that says %q", p, err, tt.want)
			}
		})
	}
}

func TestAllowedConfigurations(t *testing.T) {
	for _, opts := range [][]producer.Option{
		nil,
		{producer.WithDelivery(producer.AtMostOnce)},
		{producer.WithDelivery(producer.AtMostOnce), producer.WithRetries(0)},
		{producer.WithDelivery(producer.AtLeastOnce), producer.WithMaxInFlight(20)},
		{producer.WithMaxInFlight(1), producer.WithRetries(1)},
		{producer.WithCompression()},
	} {
		p, err := producer.New("https://localhost/base", opts...)
		if err != nil {
			t.Errorf("New = %v, want nil", err)
			continue
		}
		closeProducer(t, p)
	}
}

func TestRefusedURLs(t *testing.T) {
	for _, url := range []string{"", "localhost:8080", "ftp://x", "http://", "http://x?y=1", "http://x#f", "http://[::1"} {
		if _, err := producer.NewClient(url); err == nil {
			t.Errorf("NewClient(%q) succeeded, want an error", url)
		}
	}
}
