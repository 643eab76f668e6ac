package main

import (
	"context"
	"crypto/rand"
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
	"strings"
	"time"
)

// bucketPutDelay is the latency that is added to each PUT to MinIO, to simulate a remote object store.
const bucketPutDelay = 50 * time.Millisecond

// A server is a running server. Its pid is zero if another program has started it.
type server struct {
	address string
	pid     int
}

// serverProcesses tracks the servers that the benchmark has started, so that it can stop them.
type serverProcesses struct {
	ctx       context.Context // canceling it kills the server processes
	cancel    context.CancelFunc
	dir       string
	env       []string
	bucket    string // the name of the bucket that prepareDistantBucket has created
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

	if *compareGateways {
		return s.startGatewayTargets(self)
	}

	// startErr collects the errors of all starts.
	var startErr error
	started := func(srv server, err error) server {
		startErr = errors.Join(startErr, err)
		return srv
	}
	current := started(s.startOncelog("plain", *program, "--durable-streams"))
	previous := started(s.startOncelog("plain-release", *releaseServer, "--durable-streams"))
	redis, rust, minimal := started(s.startRedis()), started(s.startRust()), started(s.startMinimal(self))
	if err := errors.Join(startErr, s.prepareDistantBucket()); err != nil {
		return nil, err
	}

	ours := func(client string, others ...benchmarkTarget) []benchmarkTarget {
		return append(others,
			benchmarkTarget{oncelogName, self, client, current},
			benchmarkTarget{releaseName, *release, client, previous})
	}
	synced := benchmarkTarget{kafkaSyncedName, self, "franz-go", server{address: *kafkaSynced}}
	unsynced := benchmarkTarget{kafkaName, self, "franz-go", server{address: *kafka}}

	targets := map[string][]benchmarkTarget{
		"waiting": ours("oncelog", synced, unsynced, benchmarkTarget{redisName, self, "rueidis", redis}),
		"keyed":   ours("oncelog", synced, unsynced),
		"bulk":    ours("oncelog", synced, unsynced),
		"spread":  ours("oncelog", synced, unsynced),
		"bucket": {
			{oncelogName, self, "oncelog", started(s.startOncelogWithBucket("copied", *program))},
			{releaseName, *release, "oncelog", started(s.startOncelogWithBucket("copied-release", *releaseServer))},
		},
		// The Rust server has no idempotency keys, so it gets a producer and a stream for each connection.
		"http": ours("keys",
			benchmarkTarget{rustName, self, "own-streams", rust},
			benchmarkTarget{minimalName, self, "keys", minimal}),
		"partition": ours("batches"),
		"stream":    ours("shared-stream", benchmarkTarget{rustName, self, "shared-stream", rust}),
	}
	return targets, startErr
}

func (s *serverProcesses) startRedis() (server, error) {
	return s.start("redis", "redis-server", func(host, port string) []string {
		return []string{
			"--bind", host, "--port", port, "--dir", s.dir,
			"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
		}
	})
}

func (s *serverProcesses) startRust() (server, error) {
	return s.start("rust", *rustServer, func(host, port string) []string {
		return []string{"--host", host, "--port", port, "--data-dir", filepath.Join(s.dir, "rust")}
	})
}

func (s *serverProcesses) startMinimal(self string) (server, error) {
	return s.start("minimal", self, func(host, port string) []string {
		return []string{"-minimal", net.JoinHostPort(host, port), filepath.Join(s.dir, "minimal")}
	})
}

// startOncelog starts a server, whose address is a URL. It waits until the server is ready, because the clients do
// not retry their first request.
func (s *serverProcesses) startOncelog(name, program string, flags ...string) (server, error) {
	ready := filepath.Join(s.dir, name+".url")
	srv, err := s.start(name, program, func(host, port string) []string {
		return append([]string{
			"serve",
			"--data", filepath.Join(s.dir, name),
			"--listen", host + ":" + port,
			"--listen-file", ready,
		}, flags...)
	})
	if err == nil {
		err = s.awaitReady(name, func() error {
			_, err := os.Stat(ready)
			return err
		})
	}
	srv.address = "http://" + srv.address
	return srv, err
}

// prepareDistantBucket creates a bucket in the MinIO of .ci/minio. Servers that start later reach it through a
// proxy that delays each PUT.
func (s *serverProcesses) prepareDistantBucket() error {
	minio, err := url.Parse(os.Getenv("ONCELOG_TEST_MINIO"))
	if err != nil {
		return err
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

	s.bucket = strings.ToLower(rand.Text())
	s.env = append(s.env,
		"ONCELOG_BUCKET_ENDPOINT="+distant.URL, "AWS_ACCESS_KEY_ID="+user, "AWS_SECRET_ACCESS_KEY="+password)
	return s.runToEnd("curl", "-fsS", "--noproxy", "*", "-X", "PUT",
		"--aws-sigv4", "aws:amz:us-east-1:s3", "--user", user+":"+password, minio.String()+"/"+s.bucket)
}

// startOncelogWithBucket starts a server that replicates to the bucket of prepareDistantBucket. It may push to a
// receiver on this machine.
func (s *serverProcesses) startOncelogWithBucket(name, program string) (server, error) {
	bucket := "s3://" + s.bucket + "/" + name
	if err := s.runToEnd(program, "bucket", "init", bucket); err != nil {
		return server{}, err
	}

	keyFile := filepath.Join(s.dir, name+".key")
	if err := os.WriteFile(keyFile, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		return server{}, err
	}
	return s.startOncelog(name, program, "--bucket", bucket, "--secret-key-file", keyFile, "--push-allow", "127.0.0.1")
}

func (s *serverProcesses) runToEnd(program string, args ...string) error {
	cmd := exec.CommandContext(s.ctx, program, args...)
	cmd.Env = s.env
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return nil
}

// start starts a server on a free port, and returns when it listens.
func (s *serverProcesses) start(name, program string, args func(host, port string) []string) (server, error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return server{}, err
	}
	address := free.Addr().String()
	host, port, err := net.SplitHostPort(address)
	if err := errors.Join(err, free.Close()); err != nil {
		return server{}, err
	}

	output, err := os.Create(filepath.Join(s.dir, name+".log"))
	if err != nil {
		return server{}, err
	}
	defer output.Close()

	cmd := exec.CommandContext(s.ctx, program, args(host, port)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, output, output
	if err := cmd.Start(); err != nil {
		return server{}, err
	}
	s.processes = append(s.processes, cmd)

	return server{address, cmd.Process.Pid}, s.awaitReady(name, func() error {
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
