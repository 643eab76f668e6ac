package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// An operationTurn is a temporary directory with two new servers. The source has a copy of a fixture, and the target
// is empty.
type operationTurn struct {
	*serverProcesses
	program        string // an absolute path
	records        int
	source, target server
}

// measureTurn runs an operation or its baseline once.
func (op operation) measureTurn(ctx context.Context, records int, target string) (c cost, err error) {
	data, err := op.fixture.ensureBuilt(ctx, records)
	if err != nil {
		return c, err
	}

	binary, run, check := *program, op.run, op.check
	switch target {
	case releaseName:
		binary = *releaseServer
	case baselineName:
		run, check = op.baseline, nil
	}

	err = withOperationTurn(ctx, binary, records, data, func(ctx context.Context, t *operationTurn) error {
		if err := t.runIfSet(ctx, op.prepare); err != nil {
			return err
		}
		if c, err = t.measure(ctx, run); err != nil {
			return err
		}
		return t.runIfSet(ctx, check)
	})
	return c, err
}

// withOperationTurn starts the servers, runs work, and cleans up. The source starts on a copy of the directory data, or
// empty if that is "".
func withOperationTurn(ctx context.Context, binary string, records int, data string, work step) (err error) {
	t := &operationTurn{records: records}
	if t.program, err = absoluteProgramPath(binary); err != nil {
		return err
	}
	temporary, err := os.MkdirTemp(*dir, "turn-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temporary)) }()

	t.serverProcesses = newServerProcesses(ctx, temporary)
	defer t.stop()
	// Inherit no variable such as ONCELOG_BUCKET, which could connect the servers to real data.
	t.env = []string{"PATH=" + os.Getenv("PATH")}

	if data != "" {
		if err := t.runToEnd("cp", "-R", data, filepath.Join(t.dir, "source")); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(t.dir, "secret"), []byte(webhookSecret), 0o600); err != nil {
		return err
	}

	if t.source, err = t.startOncelog("source", t.program, "--push-allow", "127.0.0.1"); err != nil {
		return err
	}
	if t.target, err = t.startOncelog("target", t.program); err != nil {
		return err
	}
	return work(ctx, t)
}

func absoluteProgramPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	return filepath.Abs(path)
}

func (t *operationTurn) runIfSet(ctx context.Context, s step) error {
	if s == nil {
		return nil
	}
	return s(ctx, t)
}

func (t *operationTurn) measure(ctx context.Context, s step) (cost, error) {
	syscall.Sync() // so that the step's fsyncs do not wait for the copy of the fixture

	before, errBefore := t.totalProcessorTime()
	start := time.Now()
	err := s(ctx, t)
	elapsed := time.Since(start)
	after, errAfter := t.totalProcessorTime()

	return cost{elapsed, after - before}, errors.Join(errBefore, err, errAfter)
}

// totalProcessorTime adds up the processor time of this process, of the commands that have ended, and of both servers.
func (t *operationTurn) totalProcessorTime() (time.Duration, error) {
	var commands syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &commands); err != nil {
		return 0, err
	}

	total := time.Duration(commands.Utime.Nano() + commands.Stime.Nano())
	for _, pid := range []int{os.Getpid(), t.source.pid, t.target.pid} {
		used, err := processorTime(pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// script returns a step that runs bash commands in the turn's directory, and fails if any of them does. The command
// oncelog is the turn's program, and talks to the source unless it gets --url $TARGET. $RECORDS and $PARTITIONS
// describe the topic events, and $EMAIL is the address of one of its customers.
func script(commands string) step {
	return func(ctx context.Context, t *operationTurn) error {
		const defineOncelog = `oncelog() { "$PROGRAM" "$@"; }; `
		cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", defineOncelog+commands)
		cmd.Dir = t.dir
		cmd.Env = append([]string{
			"PROGRAM=" + t.program,
			"ONCELOG_URL=" + t.source.address,
			"TARGET=" + t.target.address,
			"RECORDS=" + strconv.Itoa(t.records),
			"PARTITIONS=" + strconv.Itoa(eventPartitions),
			"EMAIL=" + newEvent(0).email,
		}, t.env...)

		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", commands, err, output)
		}
		return nil
	}
}

// relayUntilCaughtUp runs a relay until the target has all records.
func relayUntilCaughtUp(ctx context.Context, t *operationTurn) error {
	client, err := producer.NewClient(t.target.address)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	relay := exec.CommandContext(ctx, t.program, "relay", t.source.address, t.target.address, "events", "--name", "front")
	relay.Env = t.env

	caughtUp := make(chan error, 1)
	go func() {
		defer cancel()
		caughtUp <- awaitRecords(ctx, client, "events", t.records)
	}()

	output, errRelay := relay.CombinedOutput()
	cancel()
	if err := <-caughtUp; err != nil {
		return fmt.Errorf("%w; the relay: %w: %s", err, errRelay, output)
	}
	return nil
}

// awaitRecords returns once a topic has the given number of records.
func awaitRecords(ctx context.Context, client *producer.Client, name string, records int) error {
	for ; ; time.Sleep(10 * time.Millisecond) {
		partitions, err := client.TopicBounds(ctx, name, producer.Page{})
		if err != nil {
			return err
		}

		var stored int64
		for _, p := range partitions.Items {
			stored += p.NextOffset
		}
		if stored >= int64(records) {
			return nil
		}
	}
}
