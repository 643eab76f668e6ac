package consumer_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func TestFailedCallCommitsOnlyItsMarkedRecords(t *testing.T) {
	for _, marked := range []int{0, 3, 10} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, keys(10, 10)...)
			failure := errors.New("the handler has failed")

			err := consumer.Consumer{Topic: "in", Name: "c"}.RunWithProgress(t.Context(), v.Client,
				func(_ context.Context, _ []producer.Stored, markHandled func(int)) error {
					markHandled(marked)
					return failure
				})

			if !errors.Is(err, failure) {
				t.Errorf("got %v, want the handler's error", err)
			}
			v.wantCommitted(int64(marked))
		})
	}
}

func TestUnmarkedRecordsAreDeliveredAgain(t *testing.T) {
	for _, callTime := range []time.Duration{0, 3 * time.Second} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, keys(10, 10)...)
			v.close()

			var firstOffsets []int64
			v.must(consumer.Consumer{Topic: "in", Name: "c"}.RunWithProgress(t.Context(), v.Client,
				func(_ context.Context, records []producer.Stored, markHandled func(int)) error {
					firstOffsets = append(firstOffsets, records[0].Offset)
					markHandled(min(4, len(records)))
					time.Sleep(callTime)
					return nil
				}))

			if want := []int64{0, 4, 8}; !slices.Equal(firstOffsets, want) {
				t.Errorf("calls of %v began at the offsets %v, want %v", callTime, firstOffsets, want)
			}
			v.wantCommitted(10)
		})
	}
}

func TestProgressOfARunningCallIsCommittedEverySecond(t *testing.T) {
	withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
		v.send(0, keys(10, 10)...)
		v.close()

		v.must(consumer.Consumer{Topic: "in", Name: "c"}.RunWithProgress(t.Context(), v.Client,
			func(_ context.Context, records []producer.Stored, markHandled func(int)) error {
				markHandled(3)
				time.Sleep(900 * time.Millisecond)
				v.wantCommitted(0)

				time.Sleep(200 * time.Millisecond)
				v.wantCommitted(3)

				markHandled(len(records))
				return nil
			}))

		v.wantCommitted(10)
	})
}

func TestRunWithProgressRefusesOptionsThatItCannotHonour(t *testing.T) {
	for _, c := range []consumer.Consumer{{Concurrency: 2}, {DeadLetterTopic: "out"}, {MaxAttempts: 2}, {RetryDelay: time.Second}} {
		if err := c.RunWithProgress(t.Context(), nil, nil); err == nil || !strings.Contains(err.Error(), "cannot have") {
			t.Errorf("%+v: got %v, want a refusal", c, err)
		}
	}
}
