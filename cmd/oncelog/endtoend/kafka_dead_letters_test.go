package endtoend

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestKafkaGatewaysDismissAtTheSameTime(t *testing.T) {
	const letters = 8
	k := testCluster(t)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--kafka", k.addresses, "--secret-key-file", key, "--push-allow", "127.0.0.0/8"}
	gateways := []*serverProcess{newServerProcess(t, flags...), newServerProcess(t, flags...)}
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer target.Close()

	topic, dead := "letters-"+rand.Text(), "dead-"+rand.Text()
	k.createTopics(gateways[0], 1, topic, dead)
	for range letters {
		response, err := http.Post(gateways[0].url+"/topics/"+topic+"/records", "text/plain", strings.NewReader("record"))
		if err != nil || response.StatusCode/100 != 2 {
			t.Fatalf("the append got %+v, %v; want a 2xx status", response, err)
		}
		response.Body.Close()
	}

	if _, err := gateways[0].client.PutPush(t.Context(), topic, "shop", openapi.PushRequest{
		URL: target.URL, DeadLetterTopic: dead, MaxAttempts: new(1),
	}); err != nil {
		t.Fatal(err)
	}

	awaitOpen := func(want int, limit time.Duration) {
		t.Helper()
		for _, g := range gateways {
			for deadline := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
				list, err := g.client.DeadLetters(t.Context(), topic, "shop", producer.DeadLetterQuery{})
				if err == nil && list.Open == want {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("%d dead letters are open, want %d: %v", list.Open, want, err)
				}
			}
		}
	}
	awaitOpen(letters, longTimeout)

	var all errgroup.Group
	for offset := range int64(letters) {
		all.Go(func() error {
			_, err := gateways[offset%2].client.DismissDeadLetter(t.Context(), topic, "shop", 0, offset)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	awaitOpen(0, 30*time.Second) // a change reaches every gateway within two seconds
}

func TestKafkaCommandSeesWhatAnotherGatewayHasJustChanged(t *testing.T) {
	k, h, fixed := testCluster(t), newFaultyHandler(t), newFaultyHandler(t)
	fixed.repair()
	flags := []string{
		"--kafka", k.addresses, "--secret-key-file", writeTempFile(t, rand.Text()+rand.Text()), "--push-allow", "127.0.0.1",
	}
	a, b := newServerProcess(t, flags...), newServerProcess(t, flags...)
	topic, dead := "letters-"+rand.Text(), "dead-"+rand.Text()
	push := topic + " shop "
	k.createTopics(a, 1, topic, dead)
	a.appendRecords(topic, 0, textRecord("dismissed"), textRecord("resent"))

	a.wantOutputContains(0, "source set "+topic+" --preset standard --secret-file "+writeTempFile(t, commandSecret))
	b.wantOutputContains(0, "source delete "+topic)
	a.wantOutputContains(1, "source show "+topic, "unknown-source")

	a.putPush(topic, "shop", openapi.PushRequest{URL: h.URL, DeadLetterTopic: dead, MaxAttempts: new(1)})
	b.wantOutputContains(1, "consumers delete "+push, "consumer-pushed")
	b.awaitOpenDeadLetters(topic, 2)

	a.wantOutputContains(0, "push update "+push+fixed.URL)
	a.wantOutputContains(0, "dead-letters dismiss "+push+"--partition 0 --offset 0")
	b.wantOutputContains(0, "push resend "+push+"--all", "offset 1  accepted")
	a.wantOutputContains(0, "push resend "+push+"--all", "no dead letter is open")
	if accepted, _ := fixed.progress(); accepted != 1 {
		t.Errorf("the new target got %d records, want 1", accepted)
	}

	a.wantOutputContains(0, "push delete "+push)
	_, err := b.client.Claim(t.Context(), topic, "shop", openapi.ClaimRequest{Member: "m"})
	must(t, err)
}
