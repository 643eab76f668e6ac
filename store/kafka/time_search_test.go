package kafka_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// A listOffsetsHookConn calls before ahead of each ListOffsets request for a topic.
type listOffsetsHookConn struct {
	net.Conn
	topic  string
	before func()
}

func (c listOffsetsHookConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.ListOffsets && bytes.Contains(request, []byte(c.topic)) {
		c.before()
	}
	return c.Conn.Write(request)
}

func TestSearchByTimeSkipsNoRecordThatArrivesBetweenItsRequests(t *testing.T) {
	t.Parallel()
	writer := open(t)
	topic := createTopic(t, writer, 1)

	var requests atomic.Int64
	appendBeforeSecondRequest := func() {
		if requests.Add(1) != 2 {
			return
		}
		if _, err := appendWithKey(t, writer, store.Partition{Topic: topic}, "key", "late"); err != nil {
			t.Error(err)
		}
	}
	s := openWrapped(t, func(c net.Conn) net.Conn { return listOffsetsHookConn{c, topic, appendBeforeSecondRequest} })

	got, err := s.TopicOffsetsAt(t.Context(), topic, time.Now().Add(-time.Minute))
	if err != nil || !slices.Equal(got, []int64{0}) {
		t.Errorf("got %v and %v, want offset 0", got, err)
	}
}
