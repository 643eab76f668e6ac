package endtoend

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const pipedRecordsPerPartition = 250

// startPipedConsumer fills the topic t, and starts the consumer c with a worker for each partition. Its reader takes no
// more from the pipe than it is asked for, like the shell's read.
func startPipedConsumer(t *testing.T, partitions int) (*serverProcess, *commandProcess) {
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

	c := g.startCommand("consume", "t", "--consumer", "c", "--workers", fmt.Sprint(partitions))
	c.out = bufio.NewReader(iotest.OneByteReader(c.stdoutPipe))
	return g, c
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

func TestConsumeCommitsOnlyThePagesThatAFailedReaderHasRead(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, 1)
	readPipedLines(t, c, 105)
	must(t, c.stdoutPipe.Close())

	if said := c.wait(exitFailure); !strings.Contains(said, "the next run prints what it has not read") {
		t.Errorf("consume said %q, want it to say that its reader has ended", said)
	}
	wantCommitted(t, g, 100)
}

func TestConsumeExitsNormallyIfCtrlCAlsoEndsItsReader(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, 3)
	readPipedLines(t, c, 5)

	must(t, c.cmd.Process.Signal(os.Interrupt))
	must(t, c.stdoutPipe.Close())
	c.wait(exitOK)
	wantCommitted(t, g, 0)
}

func TestStoppedConsumeWaitsForItsReaderAndPrintsNothingMore(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, 3)
	readPipedLines(t, c, 5)

	must(t, c.cmd.Process.Signal(os.Interrupt))
	c.awaitStderr("waiting until the last records have been read")
	time.Sleep(5 * time.Second) // a worker cancels its calls so long after a stop

	rest, err := io.ReadAll(c.out)
	must(t, err)
	if got := strings.Count(string(rest), "\n"); got != 95 {
		t.Errorf("got %d more lines after the signal, want the 95 that the pipe had", got)
	}
	c.wait(exitOK)
	wantCommitted(t, g, 100)
}

func TestSecondSignalEndsTheWaitForTheReader(t *testing.T) {
	t.Parallel()
	g, c := startPipedConsumer(t, 1)
	readPipedLines(t, c, 5)

	must(t, c.cmd.Process.Signal(os.Interrupt))
	c.awaitStderr("waiting until the last records have been read")
	c.interrupt(exitFailure)

	at, err := g.client.Consumer(t.Context(), "t", "c")
	if err != nil || at.Lag != pipedRecordsPerPartition {
		t.Errorf("Consumer = %+v, %v; want nothing committed", at, err)
	}
}

func TestWorkersOfConsumeShareAPipe(t *testing.T) {
	t.Parallel()
	const total = 3 * pipedRecordsPerPartition
	g, c := startPipedConsumer(t, 3)

	lines := readPipedLines(t, c, total)
	c.interrupt(exitOK)

	if distinct := slices.Compact(slices.Sorted(slices.Values(lines))); len(distinct) != total {
		t.Errorf("got %d different lines, want %d", len(distinct), total)
	}
	wantCommitted(t, g, total)
}
