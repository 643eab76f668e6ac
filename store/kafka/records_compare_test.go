package kafka_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
)

// An attempt is a request to the topic's records.
type attempt struct {
	query, body string
	headers     []string
}

func formAttempt(boundary, value string) attempt {
	body := fmt.Sprintf("--%[1]s\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n%[2]s\r\n--%[1]s--\r\n", boundary, value)
	headers := []string{"Content-Type", "multipart/form-data; boundary=" + boundary, "X-Id", "1"}
	return attempt{"idempotencyKeyFrom=header:X-Id", body, headers}
}

func TestKeyFromASelectorRefusesOnlyADifferentRecord(t *testing.T) {
	t.Parallel()
	const byID, withHeaders = "idempotencyKeyFrom=body:/id", "idempotencyKeyFrom=body:/id&headers=X-Attempt"
	const order, other = `{"id":1,"n":1}`, `{"id":1,"n":2}`
	plain, numbered := attempt{query: byID, body: order}, func(n string) attempt {
		return attempt{withHeaders, order, []string{"X-Attempt", n}}
	}
	lines := func(query, body string) attempt {
		return attempt{"idempotencyKeyFrom=header:X-Id" + query, body, []string{"Content-Type", "application/x-ndjson", "X-Id", "1"}}
	}

	s := open(t)
	g := newHTTPGateway(t, s)
	for name, c := range map[string]struct {
		first, second attempt
		want          string
	}{
		"other value":           {plain, attempt{query: byID, body: other}, "key-reused"},
		"other value unchecked": {plain, attempt{query: byID + "&unchecked=true", body: other}, `"duplicate":true`},
		"other formatting":      {plain, attempt{query: byID, body: `{ "n": 1, "id": 1 }`}, `"duplicate":true`},
		"other copied header":   {numbered("1"), numbered("2"), `"duplicate":true`},
		"no more copied header": {numbered("1"), attempt{query: withHeaders, body: order}, `"duplicate":true`},
		"other boundary":        {formAttempt("one", "x"), formAttempt("two", "x"), `"duplicate":true`},
		"other form":            {formAttempt("one", "x"), formAttempt("two", "y"), "key-reused"},
		"other line endings":    {lines("", "1\n2\n"), lines("", "1\r\n2\r\n"), `"duplicate":true`},
		"more lines":            {lines("", "1\n2\n"), lines("", "1\n2\n3\n"), "key-reused"},
		"more lines unchecked":  {lines("", "1\n2\n"), lines("&unchecked=true", "1\n2\n3\n"), `"duplicate":true`},
	} {
		topic := createTopic(t, s, 1)
		send := func(a attempt) (int, string) {
			return g.do("POST /topics/"+topic+"/records?"+a.query, a.body, a.headers...)
		}

		if status, response := send(c.first); status != 200 {
			t.Fatalf("%s: the first attempt got %d %s, want 200", name, status, response)
		}
		stored := len(read(t, s, store.Partition{Topic: topic}))
		if _, response := send(c.second); !strings.Contains(response, c.want) || strings.Contains(response, "uncompared") {
			t.Errorf("%s: the second attempt got %s, want %s", name, response, c.want)
		}
		wantRecordCount(t, s, topic, 1, stored)
	}
}

func TestRetryMayReorderHeadersWithDifferentNames(t *testing.T) {
	t.Parallel()
	const a1, a2, b1 = `{"name":"a","value":"1"}`, `{"name":"a","value":"2"}`, `{"name":"b","value":"1"}`
	s := open(t)
	g, topic := newHTTPGateway(t, s), createTopic(t, s, 1)

	for _, c := range []struct {
		headers []string
		want    string
	}{
		{[]string{a1, a2, b1}, `"duplicate":false`},
		{[]string{b1, a1, a2}, `"duplicate":true`},
		{[]string{a2, a1, b1}, "key-reused"},
	} {
		body := `{"records":[{"value":1,"headers":[` + strings.Join(c.headers, ",") + `]}]}`
		_, response := g.do("POST /topics/"+topic+"/partitions/0/batches", body, "Idempotency-Key", "k")
		if !strings.Contains(response, c.want) {
			t.Errorf("the headers %s got %s, want %s", c.headers, response, c.want)
		}
	}
}

func TestWebhookWithAKnownIDIsADuplicateWhateverItsBody(t *testing.T) {
	t.Parallel()
	const secret = "a long enough secret"
	s := open(t)
	g, topic := newHTTPGateway(t, s), createTopic(t, s, 1)
	g.want("PUT /topics/"+topic+"/source", `{"preset":"github","secrets":["`+secret+`"]}`, 201, "")

	for i, body := range []string{`{"attempt":1}`, `{"attempt":2}`} {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(body))
		signature := fmt.Sprintf("sha256=%x", mac.Sum(nil))

		status, response := g.do("POST /hooks/"+topic, body, "X-Hub-Signature-256", signature, "X-GitHub-Delivery", "1")
		if status/100 != 2 {
			t.Errorf("attempt %d got %d %s, want success", i+1, status, response)
		}
	}
	wantRecordCount(t, s, topic, 1, 1)
}
