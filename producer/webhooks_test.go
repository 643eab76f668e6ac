package producer_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The stub responds as release 0.7 does.
func TestOlderServerIsNamedAsTheCauseForPushesAndSources(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, code, member := 400, "malformed-request", `{"pointer":"/paused","detail":"is missing"}`
		switch {
		case r.URL.Path == "/topics/t/source":
			status, code, member = 405, "method-not-allowed", ""
		case r.Method == http.MethodPut:
			member = `{"pointer":"/rate","detail":"is not a known member"}`
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"type":"/problems/%s","code":"%[1]s","status":%d,"outcome":"not-applied","errors":[%s]}`, code,
			status, member)
	}))
	defer server.Close()

	client, err := producer.NewClient(server.URL)
	if err != nil {
		t.Fatal(err)
	}

	_, rate := client.PutPush(t.Context(), "t", "c", openapi.PushRequest{URL: "https://shop.test", Rate: 20})
	_, push := client.UpdatePush(t.Context(), "t", "c", openapi.UpdatePushRequest{}, "filter")
	_, source := client.UpdateSource(t.Context(), "t", openapi.UpdateSourceRequest{}, "keyFrom")
	for _, err := range []error{rate, push, source} {
		if !errors.Is(err, producer.CodeUnsupported) {
			t.Errorf("got %v, want %v", err, producer.CodeUnsupported)
		}
	}

	_, err = client.UpdatePush(t.Context(), "t", "c", openapi.UpdatePushRequest{Rate: new(1.0)}, "rate")
	if !errors.Is(err, producer.CodeInvalidArgument) {
		t.Errorf("a field that is set and cleared: got %v, want %v", err, producer.CodeInvalidArgument)
	}
}
