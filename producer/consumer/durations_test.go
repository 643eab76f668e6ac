package consumer_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

func TestRetryDelayWithoutAUnitIsLoggedOnce(t *testing.T) {
	for delay, want := range map[time.Duration][]string{1000: {"RetryDelay"}, time.Millisecond: nil, 0: nil} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, "a")
			v.close()
			log, c := logtest.Capture(t), consumer.Consumer{RetryDelay: delay, Workers: 2}

			v.must(<-v.start(c, sleepingHandler(0)).ended)
			log.Want(want...)
			v.must(<-v.startTransact(c, sleepingHandler(0)).ended)
			log.Want(want...)
		})
	}
}

func TestRefusedDurationIsShown(t *testing.T) {
	for want, c := range map[string]consumer.Consumer{
		"Lease must be from 1s to 1h, but is 30ns (a plain number is nanoseconds)": {Lease: 30},
		"but is 30µs":   {Lease: 30_000, Member: "one"},
		"but is 999ms":  {Lease: 999 * time.Millisecond},
		"but is 2h0m0s": {Lease: 2 * time.Hour},
		"but is -1s":    {Lease: -time.Second},
		"RetryDelay must not be negative, but is -1ns": {RetryDelay: -1},
	} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			err := <-v.start(c, sleepingHandler(0)).ended
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("Run = %v, want an error that says %q", err, want)
			}
			if c.Lease != 0 && !errors.Is(err, producer.CodeInvalidArgument) {
				t.Errorf("Run = %v, want %v", err, producer.CodeInvalidArgument)
			}
		})
	}
}

func TestEveryLeaseThatTheServerTakesIsAccepted(t *testing.T) {
	for _, lease := range []time.Duration{time.Second, time.Hour, time.Hour + time.Microsecond} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, "a")
			v.close()

			v.must(<-v.start(consumer.Consumer{Lease: lease}, sleepingHandler(0)).ended)
			v.wantEachOnce(0, 1)
		})
	}
}
