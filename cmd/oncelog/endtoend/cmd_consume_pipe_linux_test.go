package endtoend

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const pipedRecordsPerPartition = 250

// A pipeOpener returns the two ends of a command's output.
type pipeOpener func(t *testing.T) (reader, writer *os.File)

func openPipe(t *testing.T) (reader, writer *os.File) {
	t.Helper()
	reader, writer, err := os.Pipe()
	must(t, err)
	return reader, writer
}

// openSocket returns what Node.js's spawn uses for a pipe.
func openSocket(t *testing.T) (reader, writer *os.File) {
	t.Helper()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(t, err)
	return os.NewFile(uintptr(ends[0]), "reader"), os.NewFile(uintptr(ends[1]), "writer")
}

// openOneWaySocket returns what ksh93 uses for a pipe, and systemd for a service's output.
func openOneWaySocket(t *testing.T) (reader, writer *os.File) {
	t.Helper()
	reader, writer = openSocket(t)
	must(t, syscall.Shutdown(int(reader.Fd()), syscall.SHUT_WR))
	must(t, syscall.Shutdown(int(writer.Fd()), syscall.SHUT_RD))
	return reader, writer
}

func forEachKindOfPipe(t *testing.T, test func(t *testing.T, open pipeOpener)) {
	t.Helper()
	for name, open := range map[string]pipeOpener{"pipe": openPipe, "socket": openSocket, "one-way socket": openOneWaySocket} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, open)
		})
	}
}

// startPipedConsumer fills the topic t, and starts the consumer c. Its reader takes no more from the pipe than it is
// asked for, like the shell's read.
func startPipedConsumer(t *testing.T, open pipeOpener, partitions, workers int) (*serverProcess, *commandProcess) {
	t.Helper()
	g := newServerProcess(t)
	g.createTopic("t", partitions, openapi.TopicConfig{})
	for partition := range partitions {
		var lines strings.Builder
		for n := range pipedRecordsPerPartition {
			fmt.Fprintf(&lines, "p%d-%d\n", partition, n)
		}
		g.mustRunWithInput(lines.String(), "produce", "t", "--partition", fmt.Sprint(partition))
	}
	return g, startConsumeIntoPipe(t, g, open, "--workers", fmt.Sprint(workers))
}

// startConsumeIntoPipe starts the consumer c of the topic t.
func startConsumeIntoPipe(t *testing.T, g *serverProcess, open pipeOpener, flags ...string) *commandProcess {
	t.Helper()
	reader, writer := open(t)
	defer writer.Close()
	c := &commandProcess{
		tb:         t,
		cmd:        exec.Command("oncelog", append([]string{"consume", "t", "--consumer", "c"}, flags...)...),
		stdoutPipe: reader,
		out:        bufio.NewReader(iotest.OneByteReader(reader)),
	}
	c.cmd.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	c.cmd.Stdout, c.cmd.Stderr = writer, &c.stderr

	var err error
	c.in, err = c.cmd.StdinPipe()
	must(t, err)
	must(t, c.cmd.Start())
	t.Cleanup(func() {
		_ = c.cmd.Process.Kill() // it has usually exited already
		reader.Close()
	})
	return c
}

func readPipedLines(t *testing.T, c *commandProcess, count int) (lines []string) {
	t.Helper()
	for range count {
		line, err := c.out.ReadString('\n')
		must(t, err)
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

// wantCommitted also expects that the command has released its partitions, so that the next run need not wait.
func wantCommitted(t *testing.T, g *serverProcess, want int) {
	t.Helper()
	c, err := g.client.Consumer(t.Context(), "t", "c")
	must(t, err)

	committed := len(c.Partitions)*pipedRecordsPerPartition - int(c.Lag)
	if committed != want || c.Held != 0 {
		t.Errorf("%d records are committed and %d partitions held, want %d and none", committed, c.Held, want)
	}
}

// awaitNextRecord waits until the command has printed another record, and leaves all but its first byte in the pipe.
func awaitNextRecord(t *testing.T, c *commandProcess) {
	t.Helper()
	_, err := c.out.Peek(1)
	must(t, err)
}

func TestConsumeCommitsAllButTheLastRecordThatAFailedReaderHasRead(t *testing.T) {
	t.Parallel()
	forEachKindOfPipe(t, func(t *testing.T, open pipeOpener) {
		g, c := startPipedConsumer(t, open, 1, 1)

		// Like most programs, this reader takes whatever the pipe has.
		c.out = bufio.NewReader(c.stdoutPipe)
		readPipedLines(t, c, 10)
		_, err := c.stdoutPipe.Read(make([]byte, 1))
		must(t, err)
		must(t, c.stdoutPipe.Close())

		if said := c.wait(exitFailure); !strings.Contains(said, "the next run prints what it has not read") {
			t.Errorf("consume said %q, want it to say that its reader has ended", said)
		}
		wantCommitted(t, g, 9)
	})
}

func TestConsumeExitsNormallyIfCtrlCAlsoEndsItsReader(t *testing.T) {
	t.Parallel()
	forEachKindOfPipe(t, func(t *testing.T, open pipeOpener) {
		g, c := startPipedConsumer(t, open, 3, 3)
		readPipedLines(t, c, 5)
		awaitNextRecord(t, c)

		must(t, c.cmd.Process.Signal(os.Interrupt))
		must(t, c.stdoutPipe.Close())
		c.wait(exitOK)
		wantCommitted(t, g, 4)
	})
}

func TestStoppedConsumeWaitsForItsReaderAndPrintsNothingMore(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, openPipe, 3, 3)
	readPipedLines(t, c, 5)
	awaitNextRecord(t, c)

	must(t, c.cmd.Process.Signal(os.Interrupt))
	c.awaitStderr("waiting until the last record has been read")
	time.Sleep(5 * time.Second) // a worker cancels its calls so long after a stop

	rest, err := io.ReadAll(c.out)
	must(t, err)
	if got := strings.Count(string(rest), "\n"); got != 1 {
		t.Errorf("got %d more lines after the signal, want the one that the pipe had", got)
	}
	c.wait(exitOK)
	wantCommitted(t, g, 6)
}

func TestConsumeCommitsWhileItWaitsAndASecondSignalEndsTheWait(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, openPipe, 1, 1)
	readPipedLines(t, c, 5)
	awaitNextRecord(t, c)
	checkPosition := func() error {
		at, err := g.client.Consumer(t.Context(), "t", "c")
		return errorUnless(err == nil && at.Lag == pipedRecordsPerPartition-4, "Consumer = %+v, %v; want 4 committed", at, err)
	}
	eventually(t, checkPosition)

	must(t, c.cmd.Process.Signal(os.Interrupt))
	c.awaitStderr("waiting until the last record has been read")
	c.interrupt(exitFailure)

	must(t, checkPosition())
}

func TestSlowReaderGetsEachRecordOnceAndReachesTheOtherPartitions(t *testing.T) {
	t.Parallel()
	const total = 2 * pipedRecordsPerPartition
	_, c := startPipedConsumer(t, openPipe, 2, 1)

	lines := readPipedLines(t, c, 1)
	time.Sleep(1100 * time.Millisecond)
	lines = append(lines, readPipedLines(t, c, total-1)...)

	partitionOf := func(line string) string { return line[:len("p0")] }
	if partitionOf(lines[0]) == partitionOf(lines[100]) {
		t.Errorf("got %s after 100 records of that partition, want one of the other", lines[100])
	}
	wantNoRepeatedLine(t, lines)
}

func wantNoRepeatedLine(t *testing.T, lines []string) {
	t.Helper()
	if distinct := slices.Compact(slices.Sorted(slices.Values(lines))); len(distinct) != len(lines) {
		t.Errorf("got %d different lines, want %d", len(distinct), len(lines))
	}
}

func TestWorkersOfConsumeShareAPipe(t *testing.T) {
	t.Parallel()
	forEachKindOfPipe(t, func(t *testing.T, open pipeOpener) {
		const total = 3 * pipedRecordsPerPartition
		g, c := startPipedConsumer(t, open, 3, 3)

		lines := readPipedLines(t, c, total)
		c.interrupt(exitOK)

		wantNoRepeatedLine(t, lines)
		wantCommitted(t, g, total)
	})
}

func TestCommandsThatShareAPipeDoNotMixLargeRecords(t *testing.T) {
	t.Parallel()
	const recordsPerTopic, recordBytes = 20, 20_000
	g := newServerProcess(t)
	reader, writer := openPipe(t)
	defer reader.Close()

	recordOf := func(topic string) string { return strings.Repeat(topic, recordBytes) + "\n" }
	for _, topic := range []string{"a", "b"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		g.mustRunWithInput(strings.Repeat(recordOf(topic), recordsPerTopic), "produce", topic)

		consume := exec.Command("oncelog", "consume", topic, "--consumer", "c")
		consume.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
		consume.Stdout = writer
		must(t, consume.Start())
		t.Cleanup(func() {
			_ = consume.Process.Kill() // it has usually exited with its reader
			_ = consume.Wait()
		})

		eventually(t, func() error {
			c, err := g.client.Consumer(t.Context(), topic, "c")
			return errorUnless(err == nil && c.Held == 1, "Consumer = %+v, %v; want its partition held", c, err)
		})
	}
	must(t, writer.Close())

	// This reader is slow, so both commands have a record to print all the time.
	lines := bufio.NewReader(iotest.OneByteReader(reader))
	for n := range 2 * recordsPerTopic {
		line, err := lines.ReadString('\n')
		must(t, err)
		if line != recordOf("a") && line != recordOf("b") {
			t.Fatalf("line %d is no whole record: it has %d bytes, %d from topic a", n+1, len(line), strings.Count(line, "a"))
		}
	}
}

func TestCtrlCLosesNothingBetweenConsumeAndProduce(t *testing.T) {
	t.Parallel()
	const total = 20_000
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.createTopic("copy", 1, openapi.TopicConfig{})
	g.mustRunWithInput(strings.Repeat("line\n", total), "produce", "t")

	// The shell only waits for the two commands, and exits with the code of the second.
	pipeline := exec.Command("sh", "-c", "trap : INT; oncelog consume t --consumer c | oncelog produce copy")
	pipeline.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	pipeline.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var said strings.Builder
	pipeline.Stderr = &said
	must(t, pipeline.Start())
	interrupt := sync.OnceFunc(func() {
		must(t, syscall.Kill(-pipeline.Process.Pid, syscall.SIGINT))
		_ = pipeline.Wait() // the exit code is checked below
	})
	defer interrupt()

	eventually(t, func() error { return errorUnless(g.countRecords("copy", 1) > 0, "nothing is copied") })
	interrupt()

	at, err := g.client.Consumer(t.Context(), "t", "c")
	must(t, err)
	if copied, committed := g.countRecords("copy", 1), total-at.Lag; copied < committed {
		t.Errorf("%d records are committed, but only %d copied", committed, copied)
	}
	if code := pipeline.ProcessState.ExitCode(); code != exitFailure || !strings.Contains(said.String(), "interrupted") {
		t.Errorf("got exit code %d with %q, want a failure that names the interrupt", code, &said)
	}
}
