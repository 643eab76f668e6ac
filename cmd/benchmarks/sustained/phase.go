package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// These are the sampled lines of /proc/PID/status, in KiB, and the sampled metrics.
const (
	anonymousMemory = "RssAnon:"
	fileMemory      = "RssFile:"
	pageTables      = "VmPTE:"

	goHeap       = "go_memstats_heap_inuse_bytes"
	pendingPages = "oncelog_bbolt_pending_pages"
	freePages    = "oncelog_bbolt_free_pages"
)

// peaks has the highest value that was seen for each name.
type peaks map[string]int64

func (p peaks) update(text []byte, names ...string) {
	for _, name := range names {
		if value, err := findNumber(text, name); err == nil {
			p[name] = max(p[name], value)
		}
	}
}

// format divides a peak by unit.
func (p peaks) format(name string, unit float64) string {
	value, wasSeen := p[name]
	if !wasSeen {
		return "unknown"
	}
	return formatValue(float64(value) / unit)
}

// A phase measures the memory of one process and the use of the disk, during one step of the large benchmark.
type phase struct {
	name   string
	pid    int
	dir    string
	client *producer.Client // nil if the process is not a server

	start         time.Time
	writes        atomic.Pointer[load] // nil if the phase appends nothing
	status        peaks
	metrics       peaks
	peakAllocated int64
}

func (l *largeStore) watchServer(ctx context.Context, name string, work func(*phase) error) error {
	p := &phase{name: name, pid: l.server.pid(), dir: l.server.dir, client: l.server.client}
	return p.watch(ctx, work)
}

// watch takes samples while work runs. It prints the figures even if work fails, because they may show why.
func (p *phase) watch(ctx context.Context, work func(*phase) error) error {
	sizeBefore, sizeErr := p.dataFileUsage()
	writtenBefore, writtenErr := bytesWrittenToDisk()
	if err := errors.Join(sizeErr, writtenErr); err != nil {
		return err
	}

	p.start, p.status, p.metrics = time.Now(), peaks{}, peaks{}
	stopProcess := startBackground(ctx, p.sampleProcess)
	stopMetrics := startBackground(ctx, p.sampleMetrics)
	stopProgress := startBackground(ctx, p.showProgress)
	err := errors.Join(work(p), stopProcess(), stopMetrics(), stopProgress(), p.printSummary(sizeBefore, writtenBefore))
	if err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

func (p *phase) sampleProcess(ctx context.Context) error {
	return poll(ctx, 100*time.Millisecond, func() (bool, error) {
		// A process that has exited has no status.
		if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid)); err == nil {
			p.status.update(status, anonymousMemory, fileMemory, pageTables)
		}

		usage, err := p.dataFileUsage()
		p.peakAllocated = max(p.peakAllocated, usage.allocated)
		return false, err
	})
}

func (p *phase) sampleMetrics(ctx context.Context) error {
	if p.client == nil {
		return nil
	}

	return poll(ctx, 500*time.Millisecond, func() (bool, error) {
		text, err := p.client.Metrics(ctx)
		if err != nil && ctx.Err() == nil {
			printProgress("%s: a sample of the metrics is missing: %v", p.name, err)
		}
		p.metrics.update(text, goHeap, pendingPages, freePages)
		return false, nil
	})
}

func (p *phase) showProgress(ctx context.Context) error {
	const interval = 15 * time.Second
	var previous int64
	for sleep(ctx, interval) == nil {
		usage, err := measureDiskUsage(p.dir)
		if err != nil {
			return err
		}

		appended := p.appended()
		printProgress("%s: %.0f s, %.0f MiB appended, now at %.0f MiB/s, %.0f MiB in the directory",
			p.name, p.seconds(), inMiB(appended), inMiB(appended-previous)/interval.Seconds(), inMiB(usage.allocated))
		previous = appended
	}
	return nil
}

func (p *phase) printSummary(before diskUsage, writtenBefore int64) error {
	after, sizeErr := p.dataFileUsage()
	writtenAfter, writtenErr := bytesWrittenToDisk()
	if err := errors.Join(sizeErr, writtenErr); err != nil {
		return err
	}

	written, perByte := writtenAfter-writtenBefore, ""
	if appended := p.appended(); appended > 0 {
		perByte = fmt.Sprintf(", %.2f bytes per byte appended", float64(written)/float64(appended))
	}
	p.print("in %.1f s, the machine wrote %.0f MiB%s", p.seconds(), inMiB(written), perByte)
	p.print("oncelog.db, MiB: %.0f on disk (%+.0f, peak %.0f), length %.0f (%+.0f)",
		inMiB(after.allocated), inMiB(after.allocated-before.allocated), inMiB(max(p.peakAllocated, after.allocated)),
		inMiB(after.length), inMiB(after.length-before.length))
	p.print("peak memory, MiB: anonymous %s, file %s, page tables %s, Go heap %s",
		p.status.format(anonymousMemory, kib), p.status.format(fileMemory, kib),
		p.status.format(pageTables, kib), p.metrics.format(goHeap, mib))
	if p.client != nil {
		p.print("peak pages: pending %s, free %s", p.metrics.format(pendingPages, 1), p.metrics.format(freePages, 1))
	}
	return nil
}

func (p *phase) dataFileUsage() (diskUsage, error) {
	return measureDiskUsage(filepath.Join(p.dir, "oncelog.db"))
}

func (p *phase) appended() int64 {
	if writes := p.writes.Load(); writes != nil {
		return writes.stored.Load()
	}
	return 0
}

func (p *phase) seconds() float64 { return time.Since(p.start).Seconds() }

func (p *phase) print(format string, args ...any) {
	printLine("%-9s %s", p.name+":", fmt.Sprintf(format, args...))
}
