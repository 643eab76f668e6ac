package endtoend

import (
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestDiskFaults injects one kind of disk fault after another into a busy server. Each time, clients get the
// documented error code, reads keep working, and duplicates are recognised. In the end every record is stored once,
// including the unacknowledged ones, because their producers have sent them again. The test fails if the engine
// continues after a failed fsync.
func TestDiskFaults(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g, fs := newServerOnFaultyDisk(t, "--reorder-wait", "20ms")
	p := newProbe(t, g, "probe", 1)
	p.mustSend(t)

	l := startLoad(t, g, 4, 5*time.Second)
	for _, c := range []struct {
		name  string
		fault faultfs.Fault
		want  producer.Code // "": the fault is not noticed
	}{
		{"write", faultfs.Fault{Kind: faultfs.Write, Times: 1, Errno: syscall.EIO}, producer.CodeStorageFailed},
		{"later write", faultfs.Fault{Kind: faultfs.Write, After: 3, Times: 1, Errno: syscall.EIO}, producer.CodeStorageFailed},
		{"short writes", faultfs.Fault{Kind: faultfs.Write, Times: 20, Short: 700}, ""},
		{"no space", faultfs.Fault{Kind: faultfs.Write, Errno: syscall.ENOSPC}, producer.CodeStorageFull},
		{"quota", faultfs.Fault{Kind: faultfs.Write, After: 2, Errno: syscall.EDQUOT}, producer.CodeStorageFull},
		{"fsync once", faultfs.Fault{Kind: faultfs.Sync, Times: 1, Errno: syscall.EIO}, producer.CodeStorageFailed},
		{"later fsync", faultfs.Fault{Kind: faultfs.Sync, After: 1, Times: 1, Errno: syscall.EIO}, producer.CodeStorageFailed},
		{"no space at fsync", faultfs.Fault{Kind: faultfs.Sync, Times: 1, Errno: syscall.ENOSPC}, producer.CodeStorageFailed},
		{"slow fsync", faultfs.Fault{Kind: faultfs.Sync, Delay: 100 * time.Millisecond}, ""},
	} {
		l.awaitBatches(t, 20)
		if c.want == producer.CodeStorageFailed {
			fs.Inject(inJournal(c.fault)...)
		} else {
			fs.Inject(c.fault)
		}

		switch c.want {
		case producer.CodeStorageFailed:
			p.sendUntilRefused(t, 50, http.StatusServiceUnavailable, producer.CodeStorageFailed, openapi.Unknown)
			fs.Inject() // the disk works again, but nobody knows what is on it
			wantWritesStopped(t, p)
			restartAfterFailure(t, g)
		case producer.CodeStorageFull:
			p.sendUntilRefused(t, 50, http.StatusInsufficientStorage, producer.CodeStorageFull, openapi.NotApplied)
			p.wantAllStored(t, 0)
			fs.Inject()
		default:
			start := time.Now()
			p.mustSend(t)
			if took := time.Since(start); took < c.fault.Delay {
				t.Errorf("%s: acknowledged after %v, want at least the fsync's %v", c.name, took, c.fault.Delay)
			}
			if fs.Struck() == 0 {
				t.Errorf("%s: the fault was never triggered", c.name)
			}
			fs.Inject()
		}

		p.mustSend(t)
		p.wantAllStored(t, 0)
		if t.Failed() {
			t.Fatalf("stopping after the fault %q", c.name)
		}
	}

	l.awaitBatches(t, 20)
	l.stopAndCheck(t)
}

// inJournal limits a fault to the journal's files. A one-time fault could otherwise hit a file that the server can
// do without, such as gaps.json.
func inJournal(f faultfs.Fault) (faults []faultfs.Fault) {
	for _, f.Path = range []string{"data/journal.0", "data/journal.1", "data/journal.2"} {
		faults = append(faults, f)
	}
	return faults
}

// wantWritesStopped expects a failed server to refuse writes, to report that it is not ready, and to serve reads.
func wantWritesStopped(t *testing.T, p *probe) {
	t.Helper()
	for range 3 {
		p.sendUntilRefused(t, 1, http.StatusServiceUnavailable, producer.CodeStorageFailed, openapi.Unknown)
	}
	if err := p.g.client.Ready(t.Context()); err == nil {
		t.Error("a server that takes no writes says that it is ready")
	}

	p.wantAllStored(t, 0)
	for n := range crashPartitions {
		if _, err := p.g.client.Records(t.Context(), "t", n, producer.Read{Limit: 10}); err != nil {
			t.Errorf("read of partition %d: %v", n, err)
		}
	}
}

// TestFsyncFailsPermanently checks that a server whose every fsync fails serves reads and refuses writes, and that it
// recovers once the disk works again.
func TestFsyncFailsPermanently(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g, fs := newServerOnFaultyDisk(t)

	p := newProbe(t, g, "probe", 1)
	for range 10 {
		p.mustSend(t)
	}

	g.kill()
	fs.Inject(faultfs.Fault{Kind: faultfs.Sync, Errno: syscall.EIO})
	for range 2 {
		g.launch()
		waitUntilOpen(t, g, "probe")
		p.sendUntilRefused(t, 1, http.StatusServiceUnavailable, producer.CodeStorageFailed, openapi.Unknown)
		p.wantAllStored(t, 0)
		g.kill()
	}

	fs.Inject()
	g.start()
	p.mustSend(t)
	p.wantAllStored(t, 0)
}

// The file system does not pass locks on to the directory below it, like a bind mount of Docker Desktop.
func TestSecondServerIsRefusedWhereLocksFail(t *testing.T) {
	t.Parallel()
	g, fs := newServerOnFaultyDisk(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendTexts("t", "kept")

	below := filepath.Join(fs.Below, "data")
	wantExit(t, exitFailure, "lease file", "serve", "--data", below, "--listen", "127.0.0.1:0")
	wantExit(t, exitInUse, "lease file", "compact", below)

	g.restart(true)
	if got := g.oncelog("consume", "t"); got != "kept\n" {
		t.Errorf("after a crash, the topic has %q, want its record", got)
	}
}
