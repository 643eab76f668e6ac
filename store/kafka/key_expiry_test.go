package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store/kafka"
)

// imitateProducerExpiry reports this as the brokers' producer.id.expiration.ms.
func imitateProducerExpiry(expiry time.Duration) func(kmsg.Response) {
	return func(response kmsg.Response) {
		r, ok := response.(*kmsg.DescribeConfigsResponse)
		if !ok || len(r.Resources) == 0 {
			return
		}
		for i, config := range r.Resources[0].Configs {
			if config.Name == "producer.id.expiration.ms" {
				r.Resources[0].Configs[i].Value = new(fmt.Sprint(expiry.Milliseconds()))
			}
		}
	}
}

func TestSourceIsRefusedIfItsSenderRetriesForLongerThanKafkaRemembers(t *testing.T) {
	const day = 24 * time.Hour
	const stripe, shopify = `{"preset":"stripe","secrets":["whsec_example"]}`, `{"preset":"shopify","secrets":["example"]}`
	const refusal = "--kafka-allow-short-key-expiry"
	source := " /topics/" + createTopic(t, open(t), 1) + "/source"
	g := newHTTPGateway(t, openEditingResponses(t, imitateProducerExpiry(day)))

	g.want("PUT"+source, stripe, 422, refusal)
	g.want("GET"+source, "", 404, "unknown-source")
	g.want("PUT"+source, shopify, 201, "shopify")
	g.want("PUT"+source, stripe, 422, refusal)
	g.want("PATCH"+source, stripe, 422, refusal)

	const standard = `{"preset":"standard","secrets":["whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"]}`
	threeDays := newHTTPGateway(t, openEditingResponses(t, imitateProducerExpiry(3*day)))
	threeDays.want("PUT"+source, standard, 422, refusal)
	newHTTPGateway(t, openEditingResponses(t, imitateProducerExpiry(76*time.Hour))).want("PUT"+source, standard, 200, "standard")
	threeDays.want("PUT"+source, stripe, 200, "stripe")

	// The secret of a stored source can still be replaced.
	g.want("PATCH"+source, `{"secrets":["whsec_another"]}`, 200, "stripe")
	g.want("PUT"+source, stripe, 200, "stripe")
	g.want("DELETE"+source, "", 204, "")

	allowing, err := openWithOptions(t, kafka.Options{AllowShortKeyExpiry: true}, imitateProducerExpiry(day))
	if err != nil {
		t.Fatal(err)
	}
	newHTTPGateway(t, allowing).want("PUT"+source, stripe, 201, "stripe")
}

// Slack retries for a day if an app has turned on its delayed events.
func TestSlackSourceNeedsKeysThatLastADay(t *testing.T) {
	const slack = `{"preset":"slack","secrets":["example"]}`
	put := "PUT /topics/" + createTopic(t, open(t), 1) + "/source"

	newHTTPGateway(t, openEditingResponses(t, imitateProducerExpiry(23*time.Hour))).want(put, slack, 422, "--kafka-allow-short-key-expiry")
	newHTTPGateway(t, openEditingResponses(t, imitateProducerExpiry(24*time.Hour))).want(put, slack, 201, "slack")
}
