package endtoend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// fullProbe is the size of the records that fill a store.
const fullProbe = 200_000

// TestStoreIsFull fills a store up to --max-store-bytes and expects appends to be refused
// with storage-full, reads to go on and duplicates to be recognised; appends are taken again
// when records have been trimmed, without a restart.
func TestStoreIsFull(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t, "--max-store-bytes", "6MiB", "--retention-interval", "10ms")

	p := newProbe(t, g, "probe", fullProbe)
	first := int64(0)
	for range 3 {
		p.sendUntilRefused(t, 400, http.StatusInsufficientStorage, producer.CodeStorageFull, openapi.NotApplied)
		p.wantAllStored(t, first)
		first = p.next
		freedBy(t, p, func() {
			if _, err := g.client.Trim(t.Context(), p.topic, 0, first); err != nil {
				t.Fatal(err)
			}
		})
	}

	p.wantAllStored(t, first)
	g.restart(true)
	p.wantAllStored(t, first)
}

// freedBy makes room and expects the probe to be taken again.
func freedBy(t *testing.T, p *probe, free func()) {
	t.Helper()
	free()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if err := retryTransient(ctx, func() error { return p.send(ctx) }); err != nil {
		t.Fatalf("there is room and nothing is taken: %v", err)
	}
}

// smallDisk mounts a file system of 32 MiB.
func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=32m"); err != nil {
		if os.Getenv("ONCELOG_REQUIRE_MOUNTS") != "" {
			t.Fatalf("mount: %v", err)
		}
		t.Skipf("a file system of 32 MiB cannot be mounted (it takes root): %v", err)
	}
	t.Cleanup(func() {
		// A process that another test is starting may hold a file here for a moment.
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})

	return dir
}

// TestOutputIsFull expects a consumer whose output does not fit on the disk to go on later without a gap, a doubled
// line or half a line.
func TestOutputIsFull(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t)
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 31<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	var lines strings.Builder
	for n := range 3000 {
		fmt.Fprintf(&lines, "%0700d\n", n)
	}

	p, want := g.startCommand("produce", "t"), lines.String()
	if _, err := p.in.Write([]byte(want)); err != nil {
		t.Fatal(err)
	}

	p.wait(exitOK)
	out, err := os.OpenFile(filepath.Join(dir, "out"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()

	consume := func() *exec.Cmd {
		c := exec.Command("oncelog", "consume", "t", "--consumer", "c", "--url", g.url)
		c.Stdout = out
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		return c
	}

	if c := consume(); c.Wait() == nil {
		t.Error("the output is not complete, and the command has not said so")
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}

	c := consume()
	for {
		at, err := g.client.Consumer(t.Context(), "t", "c")
		if err != nil {
			t.Fatal(err)
		}
		if at.Lag == 0 {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}

	if err := errors.Join(c.Process.Signal(os.Interrupt), c.Wait()); err != nil {
		t.Error(err)
	}
	if got, err := os.ReadFile(out.Name()); err != nil || string(got) != want {
		t.Errorf("%d bytes are printed, not the %d that are stored, %v", len(got), len(want), err)
	}
}

// TestDiskIsFull fills a real file system, small and in memory, to its last byte. The room
// is given back by deleting a file that lies beside the store. A server that is to keep a
// reserve takes nothing there, and reads all the same.
func TestDiskIsFull(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := smallDisk(t)
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 16<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	g := newUnstartedServer(t, "--retention-interval", "10ms")
	g.data = filepath.Join(dir, "data")
	g.start()
	g.createTopic("doomed", 1, openapi.TopicConfig{})
	p := newProbe(t, g, "probe", fullProbe)
	_, err := g.client.Claim(t.Context(), "probe", "c", openapi.ClaimRequest{Member: "m", MaxPartitions: new(0)})
	must(t, err)
	p.sendUntilRefused(t, 400, http.StatusInsufficientStorage, producer.CodeStorageFull, openapi.NotApplied)

	for range 500 { // workers leave room for deletions
		_, _ = g.client.Claim(t.Context(), "probe", "c", openapi.ClaimRequest{Member: "m"})
	}
	must(t, g.client.DeleteTopic(t.Context(), "doomed"))
	p.wantAllStored(t, 0)
	full := p.next

	freedBy(t, p, func() {
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
	})

	p.sendUntilRefused(t, 400, http.StatusInsufficientStorage, producer.CodeStorageFull, openapi.NotApplied)
	if p.next < full+10 {
		t.Errorf("full with %d records, with 16 MiB more with %d", full, p.next)
	}

	p.wantAllStored(t, 0)
	g.kill()
	checkData(t, g.data)
	g.flags = append(g.flags, "--disk-reserve", "64MiB")
	g.launch()
	waitUntilOpen(t, g, "probe")
	p.sendUntilRefused(t, 1, http.StatusInsufficientStorage, producer.CodeStorageFull, openapi.NotApplied)
	p.wantAllStored(t, 0)
}
