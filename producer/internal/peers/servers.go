package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// bucketPutDelay is the latency that is added to each PUT to MinIO, to simulate a remote object store.
const bucketPutDelay = 50 * time.Millisecond

// serverProcesses tracks the servers that the benchmark has started, so that it can stop them.
type serverProcesses struct {
	ctx       context.Context //nolint:containedctx // canceling it kills the server processes
	cancel    context.CancelFunc
	dir       string
	env       []string
	processes []*exec.Cmd
}

func newServerProcesses(ctx context.Context, dir string) *serverProcesses {
	s := &serverProcesses{dir: dir, env: os.Environ()}
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

func (s *serverProcesses) stop() {
	s.cancel()
	for _, p := range s.processes {
		_ = p.Wait() // Wait returns an error because the process was killed.
	}
}

// startBenchmarkTargets starts the servers, and returns the pairs of client and server to measure, keyed by
// scenario name.
func (s *serverProcesses) startBenchmarkTargets() (map[string][]benchmarkTarget, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var errs [3]error
	var plain, copied, redis string
	plain, errs[0] = s.startOncelog("plain")
	copied, errs[1] = s.startOncelogWithBucket()
	redis, errs[2] = s.start("redis", "redis-server", func(host, port string) []string {
		return []string{
			"--bind", host, "--port", port, "--dir", s.dir,
			"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
		}
	})
	ours := func(url string) []benchmarkTarget {
		return []benchmarkTarget{{"oncelog", self, "oncelog", url}, {"release", *release, "oncelog", url}}
	}
	franz := benchmarkTarget{"franz-go", self, "franz-go", *kafka}
	return map[string][]benchmarkTarget{
		"waiting": append(ours(plain), franz, benchmarkTarget{"rueidis", self, "rueidis", redis}),
		"bulk":    append(ours(plain), franz),
		"spread":  append(ours(plain), franz),
		"bucket":  ours(copied),
	}, errors.Join(errs[:]...)
}

// startOncelog starts a server and returns its URL. It waits until the server is ready, because the clients do
// not retry their first request.
func (s *serverProcesses) startOncelog(name string, flags ...string) (string, error) {
	ready := filepath.Join(s.dir, name+".url")
	address, err := s.start(name, *program, func(host, port string) []string {
		return append([]string{"serve", "--data", filepath.Join(s.dir, name), "--listen", host + ":" + port, "--listen-file", ready}, flags...)
	})
	if err == nil {
		err = s.awaitReady(name, func() error {
			_, err := os.Stat(ready)
			return err
		})
	}
	return "http://" + address, err
}

// startOncelogWithBucket starts a server that replicates to the MinIO of .ci/minio, through a proxy that delays
// each PUT.
func (s *serverProcesses) startOncelogWithBucket() (string, error) {
	minio, err := url.Parse(os.Getenv("ONCELOG_TEST_MINIO"))
	if err != nil {
		return "", err
	}
	user, password := os.Getenv("ONCELOG_TEST_MINIO_USER"), os.Getenv("ONCELOG_TEST_MINIO_PASSWORD")
	proxy := httputil.NewSingleHostReverseProxy(minio)
	// Silence the proxy's log. At startup, oncelog tests the bucket with writes that are meant to fail, and
	// MinIO closes those connections.
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	distant := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			time.Sleep(bucketPutDelay)
		}
		proxy.ServeHTTP(w, r)
	}))
	context.AfterFunc(s.ctx, distant.Close)
	s.env = append(s.env, "ONCELOG_BUCKET_ENDPOINT="+distant.URL, "AWS_ACCESS_KEY_ID="+user, "AWS_SECRET_ACCESS_KEY="+password)
	const bucket = "s3://peers/store"
	for _, step := range [][]string{
		{"curl", "-fsS", "--noproxy", "*", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user + ":" + password, minio.String() + "/peers"},
		{*program, "bucket", "init", bucket},
	} {
		cmd := exec.CommandContext(s.ctx, step[0], step[1:]...)
		cmd.Env = s.env
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w: %s", step[0], err, out)
		}
	}
	return s.startOncelog("copied", "--bucket", bucket)
}

// start starts a server on a free port, and returns its address when it listens.
func (s *serverProcesses) start(name, program string, args func(host, port string) []string) (string, error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	address := free.Addr().String()
	host, port, err := net.SplitHostPort(address)
	if err := errors.Join(err, free.Close()); err != nil {
		return "", err
	}
	output, err := os.Create(filepath.Join(s.dir, name+".log"))
	if err != nil {
		return "", err
	}
	defer output.Close()
	cmd := exec.CommandContext(s.ctx, program, args(host, port)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, output, output
	if err := cmd.Start(); err != nil {
		return "", err
	}
	s.processes = append(s.processes, cmd)
	return address, s.awaitReady(name, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// awaitReady polls ready until it succeeds. After a minute, it fails with an error that includes the server's
// output.
func (s *serverProcesses) awaitReady(name string, ready func() error) error {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		err := ready()
		if err == nil {
			return nil
		}
		if s.ctx.Err() != nil || time.Since(start) > time.Minute {
			output, _ := os.ReadFile(filepath.Join(s.dir, name+".log"))
			return fmt.Errorf("%s did not start: %w\n%s", name, err, output)
		}
	}
}
