package endtoend

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestTakeoverBehindAProxy sends webhooks through the recipes in docs/proxy.md. While a server writes, none may be refused:
// not beside a standby, not beside a server that is down, and not when the old writer is back.
func TestTakeoverBehindAProxy(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, name := range []string{"nginx", "caddy"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			flags := newStoreInMockS3(t).serving("--secret-key-file", fileWith(t, strings.Repeat("k", 32)))
			first, second := unstarted(t, flags...), unstarted(t, flags...)
			proxy := runProxyRecipe(t, name, 1, "10.0.0.1:8080", first.listen, "10.0.0.2:8080", second.listen)
			first.start()
			second.launch()
			first.createTopic("events", 1, openapi.TopicConfig{})
			first.oncelog("source", "set", "events", "--preset", "github", "--secret-file", fileWith(t, "secret"))
			awaitAnswer(t, second.url+"/readyz", "is a standby")

			var sent strings.Builder
			send := func(when string) {
				t.Helper()
				if name == "caddy" {
					time.Sleep(2 * time.Second) // until it has checked both servers
				}
				for range 10 {
					id := strconv.Itoa(sent.Len())
					if status := postGitHubHook(t, proxy+"/hooks/events", "secret", id); status != http.StatusOK {
						t.Fatalf("%s, a webhook gets %d", when, status)
					}
					fmt.Fprintln(&sent, id)
				}
			}
			send("beside a standby")
			first.stop()
			awaitAnswer(t, second.url+"/readyz", "200 ")
			send("after the takeover")
			first.launch()
			awaitAnswer(t, first.url+"/readyz", "is a standby")
			send("when the old writer is back")
			if got := second.oncelog("consume", "events"); got != sent.String() {
				t.Errorf("the topic has %q, want %q", got, &sent)
			}
		})
	}
}

// postGitHubHook sends an event whose body is its id, and returns the status of the answer.
func postGitHubHook(t *testing.T, url, secret, id string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(id))
	if err != nil {
		t.Fatal(err)
	}
	signature := hmac.New(sha256.New, []byte(secret))
	signature.Write([]byte(id))
	r.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", signature.Sum(nil)))
	r.Header.Set("X-GitHub-Delivery", id)
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}
