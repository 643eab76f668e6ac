package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// programPath returns the program to measure.
func programPath(b *testing.B) string {
	b.Helper()
	if *program != "" {
		return *program
	}
	path := filepath.Join(b.TempDir(), "oncelog")
	if out, err := exec.Command("go", "build", "-o", path, "../..").CombinedOutput(); err != nil {
		b.Fatalf("go build: %v\n%s", err, out)
	}
	return path
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// serverProcess is a running server with its own data directory and one topic to append to.
type serverProcess struct {
	Target
	b         *testing.B
	path, dir string
	flags     []string // extra flags for oncelog serve
	cmd       *exec.Cmd
	started   time.Duration // how long the last start took
}

func startServer(b *testing.B, path, dir string, flags ...string) *serverProcess {
	b.Helper()
	p := &serverProcess{Target: Target{Topic: "appends", Partitions: 1}, b: b, path: path, dir: dir, flags: flags}
	b.Cleanup(p.kill)

	p.start()
	_, err := p.Client.CreateTopic(b.Context(), openapi.CreateTopicRequest{Name: p.Topic})
	must(b, err)
	return p
}

// start starts the server, and waits until it is ready.
func (p *serverProcess) start() {
	file := filepath.Join(p.b.TempDir(), "url")
	p.cmd = exec.Command(p.path, "serve", "--data", p.dir, "--listen", "127.0.0.1:0", "--listen-file", file,
		"--log-level", "error")
	p.cmd.Args = append(p.cmd.Args, p.flags...)
	p.cmd.Stderr, p.cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	began := time.Now()
	must(p.b, p.cmd.Start())

	for ; time.Since(began) < requestTimeout; time.Sleep(5 * time.Millisecond) {
		if url, err := os.ReadFile(file); err == nil {
			p.URL = strings.TrimSpace(string(url))
			if p.Client, err = producer.NewClient(p.URL); err == nil && p.Client.Ready(p.b.Context()) == nil {
				p.started = time.Since(began)
				return
			}
		}
	}
	p.b.Fatalf("the server is not ready after %v", requestTimeout)
}

func (p *serverProcess) kill() {
	if p.cmd.Process != nil && p.cmd.Process.Kill() == nil {
		_ = p.cmd.Wait() // it reports the kill
	}
}

// cpuTime returns the processor time that the server's threads have used.
func (p *serverProcess) cpuTime() (total time.Duration) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	must(p.b, err)
	if len(files) == 0 {
		p.b.Fatal("this kernel has no schedstat")
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		must(p.b, err)
		nanos, err := strconv.ParseInt(strings.Fields(string(text))[0], 10, 64)
		must(p.b, err)
		total += time.Duration(nanos)
	}
	return total
}

// memoryKiB returns a field of the server's /proc/PID/status, such as RssAnon, in KiB.
func (p *serverProcess) memoryKiB(name string) int64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	must(p.b, err)
	return parseLeadingInt(regexp.MustCompile(name + `:\s+(\d+)`).FindSubmatch(text)[1])
}
