package endtoend

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// sentBatch is a batch that a server has acknowledged.
type sentBatch struct {
	partition int
	producer.Sequence
	body       []byte
	baseOffset int64
}

// backupLoad appends from several producers, sends every third batch twice, and records the acknowledged batches.
type backupLoad struct {
	client *producer.Client

	mu     sync.Mutex
	acked  []sentBatch
	failed bool
	more   *sync.Cond
}

func (s *backupLoad) acknowledged() []sentBatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.acked)
}

// wait waits until n batches are acknowledged or a producer has failed.
func (s *backupLoad) wait(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.acked) < n && !s.failed {
		s.more.Wait()
	}
}

func (s *backupLoad) run(ctx context.Context, partitions int) error {
	id, err := s.client.AllocateProducer(ctx)
	if err != nil {
		return err
	}

	for n := int64(0); ctx.Err() == nil; n++ {
		for p := range partitions {
			b := sentBatch{partition: p, Sequence: producer.Sequence{PID: id.PID, Epoch: id.Epoch, BaseSeq: 2 * n}}
			var builder batch.Builder
			for i := range int64(2) {
				value := fmt.Appendf(nil, "record %d of producer %d", b.BaseSeq+i, b.PID)
				builder.Add(&batch.Record{Value: value, ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
			}
			b.body = builder.Build().Bytes
			if err := s.send(ctx, &b, n%3 == 0); err != nil {
				return err
			}
		}
	}

	return nil
}

func (s *backupLoad) send(ctx context.Context, b *sentBatch, twice bool) error {
	ack, err := s.client.AppendBatch(ctx, "t", b.partition, producer.BatchOptions{Sequence: &b.Sequence}, b.body)
	if err != nil || ack.BaseOffset == nil {
		return err
	}

	b.baseOffset = *ack.BaseOffset
	if twice {
		again, err := s.client.AppendBatch(ctx, "t", b.partition, producer.BatchOptions{Sequence: &b.Sequence}, b.body)
		if err != nil {
			return err
		}
		if !again.Duplicate || *again.BaseOffset != b.baseOffset {
			return fmt.Errorf("a retry got %+v, want a duplicate at offset %d", again, b.baseOffset)
		}
	}

	s.mu.Lock()
	s.acked = append(s.acked, *b)
	s.mu.Unlock()
	s.more.Broadcast()
	return nil
}

// TestBackupUnderLoad takes backups during appends with retries. Each restored backup must know every batch that was
// acknowledged before the backup was requested: a retry is a duplicate at its old offset. Both servers then pass
// oncelog verify.
func TestBackupUnderLoad(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const partitions, workers = 2, 4
	g := newServerProcess(t)
	g.createTopic("t", partitions, openapi.TopicConfig{})
	s := &backupLoad{client: g.client}
	s.more = sync.NewCond(&s.mu)

	ctx, stop := context.WithCancel(t.Context())
	group, ctx := errgroup.WithContext(ctx)
	for range workers {
		group.Go(func() error {
			err := s.run(ctx, partitions)
			if err == nil || ctx.Err() != nil {
				return nil //nolint:nilerr // the test has stopped the load
			}
			s.mu.Lock()
			s.failed = true
			s.mu.Unlock()
			s.more.Broadcast()
			return err
		})
	}

	var files [2]string
	var before [2][]sentBatch
	for i := range files {
		s.wait(len(s.acknowledged()) + 100)
		files[i] = filepath.Join(t.TempDir(), "backup.db")
		before[i] = s.acknowledged()
		g.oncelog("backup", files[i])
	}

	s.wait(len(s.acknowledged()) + 20) // so that there is something that no backup has
	stop()
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}

	g.oncelog("verify")
	for i, file := range files {
		h := newUnstartedServer(t)
		h.oncelog("restore", file, h.data)
		h.start()
		h.oncelog("verify")
		stored := h.countRecords("t", partitions)

		for _, b := range before[i] {
			ack, err := h.client.AppendBatch(t.Context(), "t", b.partition, producer.BatchOptions{Sequence: &b.Sequence}, b.body)
			if err != nil || !ack.Duplicate || ack.BaseOffset != nil && *ack.BaseOffset != b.baseOffset {
				t.Fatalf("backup %d: a retry of %+v = %+v, %v; want a duplicate at offset %d",
					i, b.Sequence, ack, err, b.baseOffset)
			}
		}

		now, all := h.countRecords("t", partitions), g.countRecords("t", partitions)
		if now != stored {
			t.Errorf("backup %d: got %d records after the retries, want %d as before", i, now, stored)
		}
		if acked := 2 * int64(len(before[i])); now < acked || now >= all {
			t.Errorf("backup %d: got %d records, want at least %d and fewer than %d", i, now, acked, all)
		}
		h.oncelog("verify")
	}
}

// Root may write backups into another user's directory, so backup must not follow links there.
func TestBackupFollowsNoLinks(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	dir := t.TempDir()
	file, secret := filepath.Join(dir, "backup.db"), filepath.Join(dir, "secret")
	must(t, os.WriteFile(secret, []byte("secret"), 0o600))
	must(t, os.Symlink("secret", file+digestSuffix))

	out, err := exec.Command("oncelog", "backup", "--url", g.url, file).CombinedOutput()
	if text, errRead := os.ReadFile(secret); err != nil || errRead != nil || string(text) != "secret" {
		t.Errorf("the link's target has %q (%v), want it unchanged; backup ended with %v\n%s", text, errRead, err, out)
	}
}

// halfBackupProxy forwards the first half of a backup, and passes the rest to its function then.
type halfBackupProxy struct {
	target string
	then   func(w http.ResponseWriter, rest io.Reader)
}

func (p *halfBackupProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, err := http.Get(p.target + r.URL.Path)
	if err != nil {
		panic(err)
	}
	defer resp.Body.Close()

	for _, k := range []string{"Content-Length", "Content-Type", "Repr-Digest"} {
		w.Header().Set(k, resp.Header.Get(k))
	}
	w.WriteHeader(resp.StatusCode)
	n, err := strconv.ParseInt(resp.Header.Get("Content-Length"), 10, 64)
	if err != nil {
		panic(err)
	}
	if _, err := io.CopyN(w, resp.Body, n/2); err != nil {
		panic(http.ErrAbortHandler)
	}

	w.(http.Flusher).Flush()
	p.then(w, resp.Body)
}

// Whatever goes wrong during the transfer, an incomplete backup must not look complete.
func TestFailedBackupLeavesNoFileThatLooksComplete(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	fillLog(t, g, "t", 1, 8, 1<<19)
	var client *exec.Cmd

	half := make(chan struct{})
	wait := func(_ http.ResponseWriter, _ io.Reader) { half <- struct{}{}; <-half }

	for _, tc := range []struct {
		name, wantStderr string
		then             func(w http.ResponseWriter, rest io.Reader)
		now              func() error // called when half of the backup has been sent
		code             int
		left             int
	}{
		{
			name: "cut off", wantStderr: "broke off after",
			then: func(http.ResponseWriter, io.Reader) { panic(http.ErrAbortHandler) }, code: exitFailure,
		},
		{name: "a bit is another", wantStderr: "the backup's SHA-256 is", then: func(w http.ResponseWriter, rest io.Reader) {
			b, _ := io.ReadAll(rest)
			b[len(b)-1] ^= 1
			_, _ = w.Write(b)
		}, code: exitFailure},
		{
			name: "interrupted", wantStderr: "interrupted", then: wait,
			now: func() error { return client.Process.Signal(syscall.SIGINT) }, code: exitFailure,
		},
		// A killed command cannot clean up, but the name of the remaining file ends in .part.
		{name: "killed", then: wait, now: func() error { return client.Process.Kill() }, code: -1, left: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			proxy := httptest.NewServer(&halfBackupProxy{g.url, tc.then})
			defer proxy.Close()
			dir := t.TempDir()
			client = exec.Command("oncelog", "backup", "--url", proxy.URL, filepath.Join(dir, "backup.db"))
			var stderr bytes.Buffer
			client.Stderr = &stderr
			if err := client.Start(); err != nil {
				t.Fatal(err)
			}

			if tc.now != nil {
				<-half
				if err := tc.now(); err != nil {
					t.Error(err)
				}
			}

			client.Wait() //nolint:errcheck // the exit code is checked below
			if tc.now != nil {
				half <- struct{}{}
			}
			if code := client.ProcessState.ExitCode(); code != tc.code || !strings.Contains(stderr.String(), tc.wantStderr) {
				t.Errorf("got exit code %d with %q, want %d with %q", code, &stderr, tc.code, tc.wantStderr)
			}

			left, err := filepath.Glob(filepath.Join(dir, "*"))
			if err != nil || len(left) != tc.left || tc.left == 1 && !strings.HasSuffix(left[0], ".part") {
				t.Errorf("got the files %v, %v; want %d, ending in .part", left, err, tc.left)
			}
		})
	}
}

// The server is killed while it sends a backup. After the restart, its directory has no remains of the backup.
func TestBackupOfADyingServer(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	fillLog(t, g, "t", 1, 32, 1<<20-64) // more than sockets hold
	resp, err := http.Get(g.url + "/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	g.kill()
	if n, err := io.Copy(io.Discard, resp.Body); err == nil {
		t.Errorf("read %d of %d bytes without an error, want an error", n, resp.ContentLength)
	}

	g.start()
	left, err := os.ReadDir(g.data)
	if err != nil || len(left) != 4 { // the file and its journal
		t.Errorf("the data directory has %v, %v; want 4 files", left, err)
	}

	g.oncelog("backup", filepath.Join(t.TempDir(), "backup.db"))
	g.oncelog("verify")
}
