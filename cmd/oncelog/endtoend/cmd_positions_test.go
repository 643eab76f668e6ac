package endtoend

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestTheLastZeroRecordsAreNone(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for topic, partitions := range map[string]int{"one": 1, "two": 2} {
		g.createTopic(topic, partitions, openapi.TopicConfig{})
		g.appendRecords(topic, 0, textRecord("a"), textRecord("b"))

		for _, from := range []string{"-0", "-00"} {
			if printed := g.oncelog("consume", topic, "--from", from); printed != "" {
				t.Errorf("%s from %s: got %q, want no records", topic, from, printed)
			}
		}
		g.wantOutputContains(exitOK, "consumers seek "+topic+" billing --to -0", "skips 2 records")
	}
}

func TestTrimmingBeforeMinusZeroIsRefused(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("a"))

	code, _, said := g.runWithInput("", "topic", "trim", "t", "--before", "-0")
	if left := g.oncelog("consume", "t"); code != exitUsage || left != "a\n" || !strings.Contains(said, "--before latest") {
		t.Errorf("got exit code %d, %q and the records %q; want 2, advice, and the record", code, said, left)
	}
}

func TestFollowingWithALimitOfZeroWarns(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("a"))
	g.oncelog("topic", "close", "t")

	for flags, wantWarning := range map[string]bool{"-f -n 0": true, "--consumer c -n0": true, "-f": false, "-n 0": false, "-fn1": false} {
		code, printed, said := g.runWithInput("", strings.Fields("consume t "+flags)...)
		if code != exitOK || printed != "a\n" || strings.Contains(said, "--from latest") != wantWarning {
			t.Errorf("%s: got exit code %d, %q and %q; want 0, the record, and a warning: %t", flags, code, printed, said, wantWarning)
		}
	}
}

// Before each read, partition 0 grows by more than a page. Partition 1 has no record after the cursor, and partition 2
// none that matches the search, so only the cursor shows that they are finished.
func TestConsumeFromACursorStopsAtTheFirstEnd(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"":                             "hit miss",
		"-o json --contains nothing":   "",
		"--contains hit":               "hit",
		"--until 2200-01-01T00:00:00Z": "hit miss",
	} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			g := newServerProcess(t)
			g.createTopic("t", 3, openapi.TopicConfig{})
			g.appendRecords("t", 1, textRecord("before"))
			_, cursor := g.download("/topics/t/export.csv")
			g.appendRecords("t", 0, textRecord("hit"))
			g.appendRecords("t", 2, textRecord("miss"))

			const maxReads = 5
			var reads atomic.Int64
			proxy := startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == "/topics/t/records" && reads.Add(1) <= maxReads {
					g.appendRecords("t", 0, textRecord("late hit"), textRecord("late hit"))
					r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=10000", "limit=1", 1)
				}
				return false
			})

			var printed, said strings.Builder
			args := append([]string{"consume", "t", "--cursor", cursor, "--url", proxy}, strings.Fields(flags)...)
			code := runCommand(t.Context(), args, nil, &printed, &said)
			got := strings.Join(strings.Fields(printed.String()), " ")
			if code != exitOK || got != want || reads.Load() > maxReads {
				t.Errorf("got exit code %d and %q after %d reads, want 0 and %q after at most %d; %s",
					code, got, reads.Load(), want, maxReads, &said)
			}
		})
	}
}

func TestConsumeFromACursorThroughAProxyThatPassesOnlyReads(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	_, cursor := g.download("/topics/t/export.csv")
	g.appendRecords("t", 0, textRecord("a"))

	for name, answerOtherPath := range map[string]func(http.ResponseWriter){
		"refuses":     func(w http.ResponseWriter) { w.WriteHeader(http.StatusForbidden) },
		"bad gateway": func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) },
		"drops":       func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"web page":    func(w http.ResponseWriter) { _, _ = w.Write([]byte("<p>Shop</p>")) },
	} {
		proxy := startInterceptingProxy(t, g, func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/topics/t/records" {
				return false
			}
			answerOtherPath(w)
			return true
		})

		var printed, said strings.Builder
		code := runCommand(t.Context(), []string{"consume", "t", "--cursor", cursor, "--url", proxy}, nil, &printed, &said)
		if code != exitOK || printed.String() != "a\n" || !strings.Contains(said.String(), unknownEndWarning) {
			t.Errorf("%s: got exit code %d, %q and the messages %q; want 0, the record and a warning", name, code, &printed, &said)
		}
	}
}

const unknownEndWarning = "warning: the topic's end cannot be looked up"

func TestConsumeFromACursorLearnsTheEndAfterAnOutage(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	for _, failedRequests := range []int64{1, 4} {
		_, cursor := g.download("/topics/t/export.csv")
		g.appendRecords("t", 0, textRecord("a"))

		var requests atomic.Int64
		proxy := startInterceptingProxy(t, g, func(w http.ResponseWriter, r *http.Request) bool {
			if requests.Add(1) <= failedRequests {
				w.WriteHeader(http.StatusBadGateway)
				return true
			}
			if r.URL.Query().Get("limit") == "10000" {
				g.appendRecords("t", 0, textRecord("late"))
			}
			return false
		})

		var printed, said strings.Builder
		code := runCommand(t.Context(), []string{"consume", "t", "--cursor", cursor, "--url", proxy}, nil, &printed, &said)
		if code != exitOK || printed.String() != "a\n" || strings.Contains(said.String(), unknownEndWarning) {
			t.Errorf("after %d failed requests, got exit code %d, %q and the messages %q; "+
				"want 0, only the first record and no warning", failedRequests, code, &printed, &said)
		}
	}
}
