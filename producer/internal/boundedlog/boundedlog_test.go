package boundedlog_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer/internal/boundedlog"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// A slowLog takes some time for each line.
type slowLog struct {
	logtest.Log
	delay time.Duration
}

func (l *slowLog) Write(line []byte) (int, error) {
	time.Sleep(l.delay)
	return l.Log.Write(line)
}

func TestCallerWaitsOnlyBrieflyForItsLine(t *testing.T) {
	t.Parallel()
	for delay, wantWait := range map[time.Duration]time.Duration{
		10 * time.Millisecond: 10 * time.Millisecond,
		time.Minute:           250 * time.Millisecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			output := &slowLog{delay: delay}
			log := new(boundedlog.Writer).Logger(slog.New(slog.NewTextHandler(output, nil)))

			began := time.Now()
			log.With("name", "till").WithGroup("batch").Warn("late", "records", 3)
			if waited := time.Since(began); waited != wantWait {
				t.Errorf("with a log that takes %v, the caller waited %v, want %v", delay, waited, wantWait)
			}

			time.Sleep(delay)
			if want := "msg=late name=till batch.records=3"; !output.Contains(want) {
				t.Errorf("a log that takes %v lacks the line %q", delay, want)
			}
		})
	}
}

func TestFlushWaitsForAllEarlierLines(t *testing.T) {
	t.Parallel()
	for delay, wantWait := range map[time.Duration]time.Duration{
		2 * time.Second: 1750 * time.Millisecond,
		time.Minute:     10 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			var writer boundedlog.Writer
			writer.Logger(slog.New(slog.NewTextHandler(&slowLog{delay: delay}, nil))).Warn("slow")
			writer.Logger(slog.New(slog.NewTextHandler(&slowLog{}, nil))).Warn("quick")

			began := time.Now()
			writer.Flush()
			if waited := time.Since(began); waited != wantWait {
				t.Errorf("with a line that takes %v, Flush waited %v, want %v", delay, waited, wantWait)
			}
			time.Sleep(delay)
		})
	}
}
