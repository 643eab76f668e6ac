package kafka_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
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

func TestGatewayStartsOnKafka40AndWarnsOfItsFaults(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit        func(kmsg.Response)
		wantWarning bool
	}{"the tested version": {func(kmsg.Response) {}, false}, "4.0": {imitateKafka40, true}} {
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return &editingConn{Conn: conn, edit: c.edit}, err
		}
		var log strings.Builder
		options := kafka.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Brokers: brokers(t)}
		s, err := kafka.OpenWithDialer(t.Context(), options, dial)
		if err != nil {
			t.Fatalf("%s: Open = %v, want success", name, err)
		}

		if _, err := appendWithKey(t, s, store.Partition{Topic: createTopic(t, open(t), 1)}, "key", "x"); err != nil {
			t.Errorf("%s: an append got %v, want success", name, err)
		}
		_ = s.Close()

		for _, fault := range []string{"stored twice", "KAFKA-19367"} {
			if got := strings.Contains(log.String(), fault); got != c.wantWarning {
				t.Errorf("%s: the log mentions %q: %t, want %t\n%s", name, fault, got, c.wantWarning, &log)
			}
		}
	}
}
