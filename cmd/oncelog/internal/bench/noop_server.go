package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
)

// fakeAppendResponse has the same length as a real answer to an append.
const fakeAppendResponse = `{"topic":"oncelog-bench","partition":0,"baseOffset":1000000,"lastOffset":1000000,"nextSeq":10000,"duplicate":false,"appendedAt":"2026-01-02T03:04:05.678Z"}` + "\n"

// ServeNothing runs a server that reads every request but stores nothing. It shows the maximum
// speed of a server with net/http. It writes its URL to out, and stops when in is closed, which
// also happens when the parent process ends.
func ServeNothing(ctx context.Context, in io.Reader, out io.Writer) error {
	var config net.ListenConfig
	l, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s := &http.Server{ReadHeaderTimeout: requestTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, fakeAppendResponse)
		}
	})}
	go func() {
		_, _ = io.Copy(io.Discard, in)
		s.Close() //nolint:errcheck // the parent process has ended
	}()
	if _, err := fmt.Fprintf(out, "http://%s\n", l.Addr()); err != nil {
		return err
	}
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// AppendToNothing measures appends to ServeNothing. It runs this program with the given command,
// which must call ServeNothing.
func AppendToNothing(ctx context.Context, command string, load *Load) (*Result, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, command)
	cmd.Args[0], cmd.Stderr = os.Args[0], os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer func() {
		stdin.Close()
		_ = cmd.Wait() // the exit code does not matter
	}()
	url, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("the server that stores nothing did not start: %w", err)
	}
	target := Target{URL: strings.TrimSpace(url), Topic: "nothing", Partitions: 1}
	result, _, err := target.measureAppends(ctx, load)
	return result, err
}
