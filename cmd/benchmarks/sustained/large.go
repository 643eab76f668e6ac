package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// A largeStore is the benchmark that takes one store through its whole life. Its records are random bytes, which fill
// a disk fastest.
type largeStore struct {
	sizeGiB     float64
	recordKiB   int
	producers   int
	backupRate  int
	readFor     time.Duration
	deletionFor time.Duration
	limitReads  bool

	server oncelogServer
	values [][]byte
}

func (l *largeStore) defineFlags(flags *flag.FlagSet) {
	flags.StringVar(&l.server.program, "oncelog", "oncelog", "the server's program")
	flags.Float64Var(&l.sizeGiB, "gib", 28, "the size of the store on disk")
	flags.IntVar(&l.server.partitions, "partitions", 4, "the topic's partitions")
	flags.IntVar(&l.recordKiB, "record-kib", 16, "the size of a record, up to 512")
	flags.IntVar(&l.producers, "producers", 2, "how many producers write at once")
	flags.IntVar(&l.backupRate, "backup-rate", 5, "MiB per second to append during the backup")
	flags.DurationVar(&l.readFor, "read-for", 10*time.Second, "the longest time for the cold read")
	flags.DurationVar(&l.deletionFor, "delete-for", 15*time.Minute, "the longest time for the deletion")
	flags.BoolVar(&l.limitReads, "limit-reads", false, "give the server the read rates of a basic cloud volume")
}

func (l *largeStore) size() int64 { return int64(l.sizeGiB * gib) }

func (l *largeStore) run(ctx context.Context, dir string) (err error) {
	if l.sizeGiB < 0.25 || l.recordKiB > 512 || min(l.server.partitions, l.recordKiB, l.producers, l.backupRate) < 1 {
		return errors.New("-gib must be at least 0.25, -record-kib at most 512, and all other numbers positive")
	}
	// There are two copies at most, and the store grows during the backup.
	if err := checkRoom(dir, 2*l.size()+l.size()/10+gib); err != nil {
		return err
	}

	limit, note := tryReadLimit(dir, l.limitReads)
	l.server.dir, l.server.limit = filepath.Join(dir, "store"), limit
	defer func() { err = errors.Join(err, l.server.remove(ctx), limit.remove()) }()
	printLine("%g GiB in %d partitions, records of %d KiB. %s", l.sizeGiB, l.server.partitions, l.recordKiB, note)

	l.values = randomValues(l.recordKiB * kib)
	segment := min(defaultSegmentBytes, l.size()/int64(l.server.partitions)/10)
	if err := l.server.create(ctx, topicSizes{retention: unlimitedRetention, segment: segment}); err != nil {
		return err
	}

	steps := []func(context.Context) error{
		l.fill, l.turnOver, l.crashAndRestart, l.readCold, l.tidy, l.backUpDeleteAndRestore,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *largeStore) fill(ctx context.Context) error {
	return l.watchServer(ctx, "fill", func(p *phase) error {
		return l.writeDuring(ctx, p, 0, func(ctx context.Context) error {
			return poll(ctx, 100*time.Millisecond, func() (bool, error) {
				usage, err := measureDiskUsage(l.server.dir)
				return usage.allocated >= l.size(), err
			})
		})
	})
}

// turnOver limits the topic to its present size, and writes until retention has deleted as many records as it has now.
func (l *largeStore) turnOver(ctx context.Context) error {
	partitions, err := l.server.describePartitions(ctx)
	if err != nil {
		return err
	}
	var bytes, records int64
	for _, partition := range partitions {
		bytes += partition.Bytes
		records += partition.NextOffset
	}

	var change openapi.PutTopicRequest
	change.RetentionBytes = new(bytes / int64(len(partitions)))
	if _, err := l.server.client.UpdateTopic(ctx, topic, change, nil); err != nil {
		return err
	}

	return l.watchServer(ctx, "turn", func(p *phase) error {
		return l.writeDuring(ctx, p, 0, func(ctx context.Context) error {
			return poll(ctx, time.Second, func() (bool, error) {
				counts, err := l.server.count(ctx)
				return counts.deleted >= records, err
			})
		})
	})
}

// killWhileWriting returns the counts that the server reported just before it was killed.
func (l *largeStore) killWhileWriting(ctx context.Context) (recordCounts, error) {
	writer := l.server.oncelogSender
	stopWriting := startBackground(ctx, func(ctx context.Context) error {
		return newLoad(l.values, 0).sendWhile(ctx, writer, func(int) bool { return true })
	})
	defer l.server.stop(ctx, 0)
	defer stopWriting() //nolint:errcheck // the kill makes the writes fail

	if err := sleep(ctx, time.Second); err != nil {
		return recordCounts{}, err
	}
	counts, err := l.server.count(ctx)
	return counts, errors.Join(err, l.server.process.Kill())
}

func (l *largeStore) crashAndRestart(ctx context.Context) error {
	before, err := l.killWhileWriting(ctx)
	if err != nil {
		return err
	}
	return l.startCold(ctx, "restart", before)
}

// startCold times a start without the page cache, and checks that the log reaches at least as far as it did before.
func (l *largeStore) startCold(ctx context.Context, name string, before recordCounts) error {
	if err := dropFromPageCache(l.server.dir); err != nil {
		return err
	}

	start := time.Now()
	if err := l.server.start(ctx); err != nil {
		return err
	}
	ready := time.Since(start)

	return l.watchServer(ctx, name, func(p *phase) error {
		read, readErr := bytesReadFromDisk(l.server.pid())
		after, countErr := l.server.count(ctx)
		if err := errors.Join(readErr, countErr, connect(ctx, &l.server, l.values)); err != nil {
			return err
		}
		if after.appended < before.appended {
			return fmt.Errorf("%d records are lost", before.appended-after.appended)
		}
		p.print("ready after %.2f s and %.0f MiB of reads; first appends stored after %.2f s",
			ready.Seconds(), inMiB(read), time.Since(start).Seconds())

		// Let retention catch up, so that it does not delete the records under the next reader.
		return sleep(ctx, 2*time.Second)
	})
}

func (l *largeStore) readCold(ctx context.Context) error {
	return l.watchServer(ctx, "read", func(p *phase) error {
		rate, err := measureRead(ctx, l.readFor, l.server.readAll)
		if err != nil {
			return err
		}
		p.print("%.0f MiB/s of cold records", rate)
		return nil
	})
}

// tidy finishes the deletions that fell behind the writes. Their pages would take the room that the backup needs, and
// would hide how much the file grows during it.
func (l *largeStore) tidy(ctx context.Context) error {
	return l.watchServer(ctx, "tidy", func(*phase) error { return l.server.client.Tidy(ctx) })
}
