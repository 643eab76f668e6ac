package kafka_test

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

// imitateKafka40 hides the versions of Produce that have a topic ID.
func imitateKafka40(response kmsg.Response) {
	if r, ok := response.(*kmsg.ApiVersionsResponse); ok {
		isProduce := func(k kmsg.ApiVersionsResponseApiKey) bool { return kmsg.Key(k.ApiKey) == kmsg.Produce }
		r.ApiKeys[slices.IndexFunc(r.ApiKeys, isProduce)].MaxVersion = 12
	}
}

// imitateMetadataVersion reports this as the newest metadata.version.
func imitateMetadataVersion(newest int16) func(kmsg.Response) {
	return func(response kmsg.Response) {
		r, ok := response.(*kmsg.ApiVersionsResponse)
		for i := 0; ok && i < len(r.SupportedFeatures); i++ {
			if r.SupportedFeatures[i].Name == "metadata.version" {
				r.SupportedFeatures[i].MaxVersion = newest
			}
		}
	}
}

// openWithOptions is like openEditingResponses, but takes options, and returns the error of Open.
func openWithOptions(t *testing.T, o kafka.Options, edit func(kmsg.Response)) (*kafka.Store, error) {
	t.Helper()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &editingConn{Conn: conn, edit: edit}, err
	}
	o.Brokers, o.Logger = brokers(t), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))

	s, err := kafka.OpenWithDialer(t.Context(), o, dial)
	if err == nil {
		t.Cleanup(func() { _ = s.Close() })
	}
	return s, err
}

func TestGatewayStartsOnAFaultyKafkaOnlyIfAllowed(t *testing.T) {
	t.Parallel()
	for fault, edit := range map[string]func(kmsg.Response){
		"Kafka 4.0": imitateKafka40, "Kafka 4.3": imitateMetadataVersion(30), "Kafka 4.4": imitateMetadataVersion(33),
	} {
		_, err := openWithOptions(t, kafka.Options{}, edit)
		if store.CodeOf(err) != store.CodeUnsupported || !strings.Contains(err.Error(), fault) {
			t.Errorf("Open = %v, want a refusal that names %s", err, fault)
		}

		var log strings.Builder
		allowed := kafka.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), AllowFaultyVersion: true}
		s, err := openWithOptions(t, allowed, edit)
		if err != nil {
			t.Fatalf("%s: with the option, Open = %v, want success", fault, err)
		}
		if _, err := appendWithKey(t, s, store.Partition{Topic: createTopic(t, open(t), 1)}, "key", "x"); err != nil {
			t.Errorf("%s: an append got %v, want success", fault, err)
		}

		_ = s.Close()
		if faults := s.BrokerFaults(); len(faults) > 0 || !strings.Contains(log.String(), fault) {
			t.Errorf("%s: got the faults %v and this log, want only a warning in the log\n%s", fault, faults, &log)
		}
	}
}

func TestUpgradeToAFaultyKafkaRaisesAFinding(t *testing.T) {
	t.Parallel()
	var isUpgraded atomic.Bool
	s := openEditingResponses(t, func(response kmsg.Response) {
		if isUpgraded.Load() {
			imitateMetadataVersion(30)(response)
		}
	})
	p := store.Partition{Topic: createTopic(t, s, 1)}

	for _, isFaulty := range []bool{false, true, false} {
		isUpgraded.Store(isFaulty)
		awaitCondition(t, "the gateway knows the version", func() bool {
			s.PollBrokerVersions(t.Context())
			return len(s.BrokerFaults()) > 0 == isFaulty
		})

		_, status := newHTTPGateway(t, s).do("GET /findings", "")
		if got := strings.Contains(status, `"kafka-version"`); got != isFaulty {
			t.Errorf("the status has the finding: %t, want %t\n%s", got, isFaulty, status)
		}
		appendBatches(t, s, p, "the gateway keeps serving")
	}
}
