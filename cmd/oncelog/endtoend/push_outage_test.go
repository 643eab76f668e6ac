package endtoend

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestPushDoesNotWaitForItsOwnLease lets the bucket fail while a push has a lease.
func TestPushDoesNotWaitForItsOwnLease(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s3, in := newStoreInMockS3(t), newInbox(t)
	g := newGateway(t, s3.serving("--push-allow", "127.0.0.1", "--secret-key-file", fileWith(t, commandSecret))...)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.oncelog("push", "set", "t", "c", in.URL, "--secret-file", fileWith(t, commandSecret))
	g.appendRecords("t", 0, textRecord("before"))
	in.gets(asText + "before")
	began := time.Now()
	s3.setRefusal(func(*http.Request) (int, string) { return http.StatusServiceUnavailable, "SlowDown" })
	eventually(t, func() error {
		if g.client.Ready(t.Context()) == nil {
			return fmt.Errorf("the server is ready after %v without its bucket", time.Since(began))
		}
		return nil
	})
	time.Sleep(3 * time.Second) // for the push to finish with its partition
	s3.setRefusal(nil)
	eventually(t, func() error { return g.client.Ready(t.Context()) })
	back := time.Now()
	g.appendRecords("t", 0, textRecord("after"))
	in.gets(asText+"after", asText+"before")
	t.Logf("the push went on after %v", time.Since(back))
	if time.Since(began) >= push.LeaseTime {
		t.Error("the push went on only when its lease had run out")
	}
}
