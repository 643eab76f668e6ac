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

// fakeAppendResponse is the fixed response body of the no-op server. It is as long as a real append response,
// to keep the comparison fair.
const fakeAppendResponse = `{"topic":"oncelog-bench","partition":0,"baseOffset":1000000,"lastOffset":1000000,` +
	`"nextSeq":10000,"duplicate":false,"appendedAt":"2026-01-02T03:04:05.678Z"}` + "\n"

// ServeNothing runs a no-op HTTP server that reads every request but stores nothing. Benchmarking it gives an
// upper bound for any server built on net/http. It writes its URL to out, and stops when in is closed, which
// also happens when the parent process exits.
func ServeNothing(ctx context.Context, in io.Reader, out io.Writer) error {
	var config net.ListenConfig
	l, err := config.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}

	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, fakeAppendResponse)
		}
	})
	s := &http.Server{ReadHeaderTimeout: requestTimeout, Handler: handler}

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

// AppendToNothing runs the append benchmark against the no-op server, as a baseline. It starts that server as a
// child process by running the current executable with the given subcommand, which must call [ServeNothing].
func AppendToNothing(ctx context.Context, command string, load *Load) (*Result, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	cmd := exec.CommandContext(ctx, self, command)
	cmd.Args[0] = os.Args[0]
	cmd.Stderr = os.Stderr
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
		_ = cmd.Wait() // the no-op server's exit code does not affect the measurement
	}()

	url, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("the server that stores nothing did not start: %w", err)
	}

	target := Target{URL: strings.TrimSpace(url), Topic: "nothing", Partitions: 1}
	result, _, err := target.measureAppends(ctx, load)
	return result, err
}
