package main

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/servertest"
)

func TestDemoAvoidsATakenPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()

	got, err := findFreeAddress(t.Context(), taken.Addr().String())

	if err != nil || got == taken.Addr().String() || !strings.HasPrefix(got, "127.0.0.1:") {
		t.Errorf("findFreeAddress(%s) = %q, %v; want another port on the same host", taken.Addr(), got, err)
	}
}

// The demo fences its sensor every few minutes, and the list of producers must show the newer epoch each time.
func TestDemoSensorKeepsTheEpochThatFencedIt(t *testing.T) {
	t.Parallel()
	client, err := producer.NewClient(servertest.New(t).URL)
	must(t, err)
	defer client.CloseIdleConnections()

	must(t, createDemoTopics(t.Context(), client))
	id, err := client.AllocateProducer(t.Context())
	must(t, err)
	sensor := &demoSensor{client: client, pid: id.PID}

	for _, want := range []int64{1, 2} {
		must(t, sensor.simulateLostResponse(t.Context()))
		must(t, sensor.simulateFencing(t.Context()))

		got, err := client.Producer(t.Context(), strconv.FormatInt(id.PID, 10))
		must(t, err)
		if len(got.Partitions) != 1 || got.Partitions[0].Epoch != want {
			t.Errorf("the sensor's partitions are %+v, want one with epoch %d", got.Partitions, want)
		}
		if len(got.Rejected) != int(want) || *got.Rejected[0].CurrentEpoch != want {
			t.Errorf("the refused batches are %+v, want %d, the latest because of that epoch", got.Rejected, want)
		}
	}
}
