package endtoend

import (
	"crypto/rand"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// Without --url, a suggested command would change the server at the default address.
func TestSuggestedCommandsNameTheServer(t *testing.T) {
	t.Parallel()
	g, in := newServerProcess(t, "--push-allow", "127.0.0.1"), newInbox(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	url := " --url " + g.url

	g.wantOutputContains(0, "source set t --preset github --secret-file "+writeTempFile(t, "secret"),
		"oncelog topic update t --max-batch-bytes 32MiB"+url)
	g.wantOutputContains(0, "push set t shop "+in.URL+" --concurrency 2", "oncelog source update t --key-from PLACE"+url)
	g.oncelog("push", "pause", "t", "shop")
	g.wantOutputContains(0, "push update t shop --timeout 3s", "oncelog push resume t shop"+url)
	g.wantOutputContains(0, "topic erase t --key anna", "oncelog erase --contains=anna"+url)
}

// Compaction would keep the last record of the key that is to be erased, and delete the history of all others.
func TestKafkaRefusesErasureWithoutAdvisingCompaction(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, topic := k.startGateway(), "erase-"+rand.Text()
	k.createTopics(g, 1, topic)

	g.wantOutputMatches(1, "topic erase "+topic+" --key anna", `cannot erase records; [^;]* until retention deletes it\n$`)
}
