package endtoend

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// TestCopyTakesWhatASourceTook: the record key and the headers make these records larger than the topic, or the server,
// would take in an ordinary append.
func TestCopyTakesWhatASourceTook(t *testing.T) {
	t.Parallel()
	const mostBody = 2 << 20
	from, to := newServerProcess(t, "--max-body-bytes", "2MiB"), newServerProcess(t, "--max-body-bytes", "2MiB")
	limits := map[string]int64{"small": 1000, "large": 4 << 20}
	for topic, limit := range limits {
		from.createTopic(topic, 1, openapi.TopicConfig{MaxBatchBytes: &limit})
		settings := openapi.SourceSettings{Preset: "token", Header: "X-Pass", IdempotencyKeyFrom: "header:X-Id", KeepHeaders: []string{"x-long"}}
		if _, err := from.client.PutSource(t.Context(), topic, openapi.SourceRequest{SourceSettings: settings, Secrets: []string{"sesame"}}); err != nil {
			t.Fatal(err)
		}
		for id, size := range map[string]int64{"a": 1, "b": min(limit, mostBody)} {
			r, _ := http.NewRequest("POST", from.url+"/hooks/"+topic, strings.NewReader(strings.Repeat("x", int(size))))
			r.Header = http.Header{"X-Pass": {"sesame"}, "X-Id": {id}, "X-Long": {strings.Repeat("h", 8000)}}
			answer, err := http.DefaultClient.Do(r)
			if err != nil || answer.Body.Close() != nil || answer.StatusCode != 200 {
				t.Fatal(answer, err)
			}
		}
	}
	to.oncelog("copy", from.url, to.url)
	for topic, limit := range limits {
		expectCopy(t, from, to, topic)
		if got, err := to.client.Topic(t.Context(), topic); err != nil || got.MaxBatchBytes != limit {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
