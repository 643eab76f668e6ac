package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// The producer has stored sequence 0 in partition 0, and goes on with sequence 1 in partition 1.
func TestKafkaRefusalSaysThatEachPartitionStartsAtZero(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 2, "one-counter")

	wantResponse := func(path, body, want string) {
		t.Helper()
		resp, err := http.Post(g.url+path, "application/json", strings.NewReader(body))
		must(t, err)
		defer resp.Body.Close()
		if got, _ := io.ReadAll(resp.Body); !strings.Contains(string(got), want) {
			t.Errorf("POST %s with %s = %s, want %q in it", path, body, got, want)
		}
	}

	unnamed := g.newManualProducer("one-counter", 0)
	named, err := g.client.ClaimProducer(t.Context(), "one-counter")
	must(t, err)
	defer func() { must(t, g.client.DeleteProducer(t.Context(), "one-counter")) }()

	const hint = "each partition starts at 0"
	const second = `"topic":"one-counter","partition":1,"baseSeq":1,"records":[{"value":2}]`
	ofName := fmt.Sprintf(`"pid":%d,"epoch":%d`, named.PID, *named.Epoch)
	for _, id := range []string{fmt.Sprintf(`"pid":%d,"epoch":0`, unnamed.pid), ofName} {
		const path = "/topics/one-counter/partitions/"
		wantResponse(path+"0/batches", `{`+id+`,"baseSeq":0,"records":[{"value":1}]}`, `"nextSeq":1`)
		wantResponse(path+"1/batches", `{`+id+`,"baseSeq":1,"records":[{"value":2}]}`, hint)
		wantResponse("/appends", `{"appends":[{`+id+`,`+second+`}]}`, hint)
	}
	wantResponse("/transactions", `{`+ofName+`,"appends":[{`+second+`}]}`, hint)
}
