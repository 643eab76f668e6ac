package endtoend

import (
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestPushGoesOnAfterAnOutageOfTheBucket checks that delivery resumes, but not how soon.
// TestPushGoesOnRightAfterAnOutage in package webhook uses a simulated clock to check that the push does not wait
// for its own lease to expire.
func TestPushGoesOnAfterAnOutageOfTheBucket(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s3, in := newStoreInMockS3(t), newInbox(t)
	g := newServerProcess(t, s3.withServeFlags("--push-allow", "127.0.0.1", "--secret-key-file", writeTempFile(t, commandSecret))...)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.oncelog("push", "set", "t", "c", in.URL, "--secret-file", writeTempFile(t, commandSecret))
	g.appendRecords("t", 0, textRecord("before"))
	in.awaitDelivery(textContentTypePrefix + "before")

	s3.setRefusal(func(*http.Request) (int, string) { return http.StatusServiceUnavailable, "SlowDown" })
	awaitResponse(t, g.url+"/readyz", "not-ready")

	s3.setRefusal(nil)
	awaitResponse(t, g.url+"/readyz", "200 ")
	g.appendRecords("t", 0, textRecord("after"))
	in.awaitDelivery(textContentTypePrefix+"after", textContentTypePrefix+"before")
}
