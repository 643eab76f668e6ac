package endtoend

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestConsumeFollowsAddedPartitions expects records of partitions that came later, from the first on.
func TestConsumeFollowsAddedPartitions(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	follow := g.startCommand("consume", "t", "--follow")
	line := func(partition int) {
		p := g.startCommand("produce", "t", "--partition", fmt.Sprint(partition))
		fmt.Fprintln(p.in, "line", partition)
		p.wait(exitOK)
		follow.wantLine(fmt.Sprint("line ", partition))
	}

	line(0)
	g.oncelog("topic", "update", "t", "--partitions", "3")
	line(2)
	line(1)
	follow.interrupt(exitOK)
}

// consume fails if records were deleted before it could read them, or if the topic was recreated between two reads. The
// old offset then has another record, and consume would miss the records before it.
func TestConsumeNoticesLostRecords(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for topic, c := range map[string]struct{ flag, want string }{
		"trimmed":       {"--from=earliest", "some records were deleted"},
		"created-again": {"--from=earliest", "position-lost"},
		"one-partition": {"--partition=0", "position-lost"},
	} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		produce := func(lines string) {
			p := g.startCommand("produce", topic)
			fmt.Fprint(p.in, lines)
			p.wait(exitOK)
		}

		produce("old\n")
		f := newReadProxy(t, g, func(n int, _ http.ResponseWriter, _ *http.Request) bool {
			switch {
			case n != 2:
			case topic == "trimmed":
				produce("new\n")
				g.oncelog("topic", "trim", topic, "--before", "latest")
			default:
				g.oncelog("topic", "delete", topic)
				g.oncelog("topic", "create", topic)
				produce("new\nnewer\n")
			}
			return false
		})

		follow := g.startCommand("consume", topic, "--follow", c.flag, "--url", f.URL)
		follow.wantLine("old")
		stop := time.AfterFunc(startTimeout, func() { follow.cmd.Process.Kill() }) //nolint:errcheck // it has ended
		if stderr := follow.wait(exitFailure); !strings.Contains(stderr, c.want) {
			t.Errorf("%s: consume printed %q, want %q in it", topic, stderr, c.want)
		}
		stop.Stop()
	}
}

// TestConsumeNoticesANewTopic expects an error if the topic is created again between two partitions.
func TestConsumeNoticesANewTopic(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for topic, want := range map[string]string{"refilled": "created again", "empty": "has become shorter"} {
		g.createTopic(topic, 2, openapi.TopicConfig{})
		appendForms(t, g, topic, 0)
		appendForms(t, g, topic, 1)

		f := newReadProxy(t, g, func(n int, _ http.ResponseWriter, _ *http.Request) bool {
			if n == 2 {
				g.oncelog("topic", "delete", topic)
				g.createTopic(topic, 2, openapi.TopicConfig{})
				if topic == "refilled" {
					appendForms(t, g, topic, 1)
				}
			}
			return false
		})

		if output := g.startCommand("consume", topic, "--url", f.URL).wait(exitFailure); !strings.Contains(output, want) {
			t.Errorf("%s: consume printed %q, want %q in it", topic, output, want)
		}
	}
}

// If a proxy makes long polls return at once, consume pauses instead of flooding the server with reads.
func TestConsumePausesAfterEmptyResponses(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	f := newReadProxy(t, g, func(_ int, _ http.ResponseWriter, r *http.Request) bool {
		q := r.URL.Query()
		q.Del("waitMs")
		r.URL.RawQuery = q.Encode()
		return false
	})

	follow := g.startCommand("consume", "t", "--follow", "--url", f.URL)
	for i, d := range f.awaitReadIntervals(t, 5)[1:] { // the first read only finds out where to begin
		if d < 100*time.Millisecond {
			t.Errorf("read %d came %v after the previous one, want at least 100ms", i+3, d)
		}
	}
	follow.interrupt(exitOK)
}

// consume prints one line when the server fails and one when it is back, whatever the number of retries and partitions.
// The pauses between the retries grow.
func TestConsumeReportsRetries(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const failures = 8
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})

	failed := make(chan struct{})
	f := newReadProxy(t, g, func(n int, w http.ResponseWriter, _ *http.Request) bool {
		if n > failures {
			return false
		}
		if n == failures {
			close(failed)
		}
		w.WriteHeader(http.StatusBadGateway)
		return true
	})

	follow := g.startCommand("consume", "t", "--follow", "--url", f.URL)
	<-failed
	for i := range 2 {
		p := g.startCommand("produce", "t", "--partition", fmt.Sprint(i))
		fmt.Fprintln(p.in, "line", i)
		p.wait(exitOK)
		follow.wantLine(fmt.Sprint("line ", i))
	}

	output := strings.Split(strings.TrimSuffix(follow.interrupt(exitOK), "\n"), "\n")
	if len(output) < 2 || !strings.Contains(output[0], "retrying for up to 1m") ||
		output[len(output)-1] != "oncelog: the server answers again" {
		t.Errorf("consume printed %q, want the start of the retries first and their end last", output)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	const least = 40 * time.Millisecond // of the first pause; each is twice the one before, up to a bound
	tries, last := map[string]int{}, map[string]time.Time{}
	for n, read := range f.reads {
		if tried := tries[read.path]; tried > 0 {
			if d := read.at.Sub(last[read.path]); d < min(least<<(tried-1), 800*time.Millisecond) {
				t.Errorf("%s was retried %v after attempt %d, want a longer pause", read.path, d, tried)
			}
		}
		if tries[read.path], last[read.path] = tries[read.path]+1, read.at; n >= failures {
			tries[read.path] = 0 // it was answered
		}
	}
}

// produce reports that it is waiting for a server that has not started yet.
func TestProduceReportsRetries(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.kill()

	p := g.startCommand("produce", "t")
	p.in.Close()
	p.awaitStderr("retrying for up to 2m")
	g.start()

	if output := p.wait(exitOK); !strings.Contains(output, "refused") || !strings.Contains(output, "the server answers again") {
		t.Errorf("produce printed %q, want the refused connection and the recovery", output)
	}
}

// Durations in the log, including those of the configuration, are text such as "30s".
func TestLogsAreReadable(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--log-level", "debug", "--log-format", "json")
	g.oncelog("topic", "list")
	g.stop()

	durations := 0
	for line := range strings.SplitSeq(strings.TrimSpace(g.logs.tail(1000)), "\n") {
		var l struct {
			Msg      string
			Duration any
			Flags    map[string]any
		}

		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatalf("decoding the log line %s: %v", line, err)
		}
		if l.Duration != nil {
			durations++
			text, ok := l.Duration.(string)
			if _, err := time.ParseDuration(text); !ok || err != nil {
				t.Errorf("got the duration %v, want text with a unit: %s", l.Duration, line)
			}
		}
		if l.Msg == "configuration" && (l.Flags["drain-timeout"] != "30s" || l.Flags["data"] != g.data) {
			t.Errorf("got %s, want drain-timeout 30s and data %s", line, g.data)
		}
	}
	if durations < 2 {
		t.Errorf("got %d durations in the log, want at least 2:\n%s", durations, g.logs.tail(1000))
	}
}
