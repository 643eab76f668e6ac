package server_test

import "testing"

func TestReadWithPartitionCountFailsOnceTheTopicHasMore(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	records := e.createTopic("t") + "/records?untilClosed=true&partitionCount="
	e.get(records + "1").wantStatus(200)

	poll := make(chan *response, 1)
	waiting := e.spyOnWaits()
	go func() { poll <- e.get(records + "1&waitMs=60000") }()
	waiting(1)
	e.doJSON("PATCH", "/topics/t", `{"partitions":2}`).wantStatus(200)
	e.do("POST", "/topics/t/close", "").wantStatus(200)

	(<-poll).wantProblem("offset-mismatch")
	e.get(records + "2").wantStatus(200)
	e.get(records + "3").wantStatus(200) // a gateway may not know the third yet
}

func TestEventStreamRefusesAPartitionCount(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	records := e.createTopic("t") + "/records?partitionCount=1"
	e.get(records, "Accept: text/event-stream").wantProblem("malformed-request")
}
