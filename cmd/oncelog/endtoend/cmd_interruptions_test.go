package endtoend

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestConsumeFollows expects a consumer to go on through restarts, to see each record
// once, and to end with code 0 when it is interrupted.
func TestConsumeFollows(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})
	follow := g.startCommand("consume", "t", "--follow", "--from", "latest")

	// Its place is "latest" until it has seen a record, so wait for its long poll.
	g.waitForInFlight(2)
	for i, crash := range []bool{true, false, true} {
		line := fmt.Sprintf("line %d", i)
		p := g.startCommand("produce", "t", "--partition", fmt.Sprint(i%2))
		fmt.Fprintln(p.in, line)
		p.wait(exitOK)
		follow.wantLine(line)
		g.restart(crash)
	}

	lines := strings.Split(strings.TrimSuffix(follow.interrupt(exitOK), "\n"), "\n")
	for i, line := range lines {
		if want := [2]string{"; retrying for up to 1m", "the server answers again"}[i%2]; !strings.HasSuffix(line, want) {
			t.Errorf("line %d is %q, want the suffix %q", i, line, want)
		}
	}
}

// TestProduceGivesUp expects a producer to say which records are stored, which are not,
// and which may be.
func TestProduceGivesUp(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	t.Run("unknown", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t)
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.startCommand("produce", "t", "--give-up-after", "5s")
		fmt.Fprint(p.in, "a\nb\n")
		waitForOffset(t, g, "t", 2, nil)
		g.waitForInFlight(1) // so that the producer is told, too
		g.freeze()           // takes connections and says nothing
		fmt.Fprint(p.in, "c\nd\ne\n")

		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "2 records stored") || !strings.Contains(stderr, "3 records may or may not be stored") {
			t.Errorf("produce printed %q, want 2 records stored and 3 with an unknown outcome", stderr)
		}
		g.thaw()
	})

	t.Run("refused", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t)
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.startCommand("produce", "t")
		fmt.Fprint(p.in, "a\nb\n")
		waitForOffset(t, g, "t", 2, nil)
		g.waitForInFlight(1) // a deletion before the answer would leave the outcome of those two unknown
		if err := g.client.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}

		fmt.Fprint(p.in, "c\nd\ne\n")
		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "2 records stored") || !strings.Contains(stderr, "3 records were read but not stored") ||
			!strings.Contains(stderr, "unknown-topic") {
			t.Errorf("produce printed %q, want 2 records stored, 3 not stored, and unknown-topic", stderr)
		}
	})

	t.Run("full", func(t *testing.T) {
		t.Parallel()
		g := newServerProcess(t, "--max-store-bytes", "2MiB")
		g.createTopic("t", 1, openapi.TopicConfig{})
		p := g.startCommand("produce", "t", "--give-up-after", "2s")
		for n := range int64(20_000) {
			fmt.Fprintln(p.in, incompressibleText(n, 1000))
		}
		stderr := p.wait(exitFailure)
		if !strings.Contains(stderr, "not all lines are stored: given up: the space for records is used up") ||
			strings.Contains(stderr, "outcome") {
			t.Errorf("produce printed %q, want a full store and no unknown outcome", stderr)
		}
	})
}

// TestProduceInterrupted expects what was read to be stored, and the exit code to say
// that it is not all.
func TestProduceInterrupted(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	p := g.startCommand("produce", "t")
	fmt.Fprint(p.in, "a\nb\n")
	waitForOffset(t, g, "t", 2, nil)

	if err := p.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}

	p.cmd.Wait() //nolint:errcheck // the exit code is checked below
	if code := p.cmd.ProcessState.ExitCode(); code != exitFailure || !strings.Contains(p.stderr.String(), "interrupted") {
		t.Errorf("got exit code %d with %q, want a failure that mentions the interruption", code, &p.stderr)
	}
}

// TestProduceWaitsForServer expects a producer that is started before the server to
// find it when it comes.
func TestProduceWaitsForServer(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.kill()

	p := g.startCommand("produce", "t")
	fmt.Fprint(p.in, "a\nb\n")
	p.in.Close()

	g.start()
	p.wait(exitOK)
	if got := g.oncelog("consume", "t"); got != "a\nb\n" {
		t.Errorf("the topic has %q, want a and b", got)
	}
}
