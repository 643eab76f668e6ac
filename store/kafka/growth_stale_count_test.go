package kafka_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// Behind a load balancer, a client can learn of an added partition from one gateway, and at once use it through another
// that still has the old number in its cache. A refusal would fail the client's records for good.
func TestOtherGatewayAcceptsAPartitionThatWasJustAdded(t *testing.T) {
	t.Parallel()
	s, other := open(t), newHTTPGateway(t, open(t))
	const records = `"records":[{"value":1}]`

	var issued struct{ PID int64 }
	_, response := other.do("POST /producers", "")
	if err := json.Unmarshal([]byte(response), &issued); err != nil {
		t.Fatal(err)
	}

	for i, c := range []struct{ request, body string }{
		{"POST /topics/TOPIC/partitions/1/batches", "{" + records + "}"},
		{"POST /topics/TOPIC/records?partition=1", "1"},
		{"POST /appends", `{"appends":[{"topic":"TOPIC","partition":1,"pid":PID,"epoch":0,"baseSeq":0,` + records + `}]}`},
		{"POST /transactions", `{"appends":[{"topic":"TOPIC","partition":1,` + records + `}]}`},
		{"GET /topics/TOPIC/partitions/1/records", ""},
		{"GET /topics/TOPIC/partitions/1", ""},
		{"PUT /topics/TOPIC/consumers/TOPIC/partitions/1", `{"nextOffset":0}`},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			g := newGrowingTopic(t, s)
			other.want("GET /topics/"+g.Name, "", http.StatusOK, `"partitions":1`)
			g.addPartitionInKafka()

			fill := strings.NewReplacer("TOPIC", g.Name, "PID", fmt.Sprint(issued.PID)).Replace
			var headers []string
			if c.request == "POST /transactions" {
				headers = []string{"Idempotency-Key", g.Name}
			}

			if status, response := other.do(fill(c.request), fill(c.body), headers...); status >= http.StatusMultipleChoices {
				t.Errorf("%s got %d %s", c.request, status, response)
			}
		})
	}
}
