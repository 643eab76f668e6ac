package kafka_test

import (
	"fmt"
	"testing"
	"time"
)

func TestCommitWithinACursorOfADeletedTopicIsFenced(t *testing.T) {
	t.Parallel()
	s := open(t)
	topic := createDescribedTopic(t, s, 1)
	appendToAll(t, s, topic, "key", "old", "old")
	cursor := newTopicGateway(t, topic, 0).claimAll(time.Hour)[0].Cursor

	g := newHTTPGateway(t, s)
	commit := fmt.Sprintf("PUT /topics/%s/consumers/%[1]s/partitions/0", topic.Name)
	g.want(commit, fmt.Sprintf(`{"nextOffset":1,"within":%q}`, cursor), 200, `"nextOffset":1`)

	g.want("DELETE /topics/"+topic.Name, "", 204, "")
	g.want("PUT /topics/"+topic.Name, "", 201, "")
	appendToAll(t, s, topic, "key", "new", "new")
	g.want(commit, fmt.Sprintf(`{"nextOffset":2,"within":%q}`, cursor), 409, "consumer-fenced")
}
