package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// An import may run again with other lines, in another order, however the file was saved.
func TestProduceEach(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--max-body-bytes", "64KiB")
	g.createTopic("t", 1, openapi.TopicConfig{})

	produce := func(input string, code int, output string, more ...string) {
		t.Helper()
		args := append([]string{"produce", "t", "--idempotency-key-from", "each:/id"}, more...)
		if got, _, out := g.runWithInput(input, args...); got != code || !strings.Contains(out, output) {
			t.Errorf("%q: exit %d and %q, want %d and %q", input, got, out, code, output)
		}
	}

	const a, b, c, d = `{"id":"a"}` + "\n", `{"id":"ö"}` + "\n", `{"id":3}` + "\n", `{"id":4}` + "\n"
	produce("\n"+a+b+"\n"+a, exitOK, "2 records stored in 1 batch, 1 duplicate left out")
	produce(c+b, exitOK, "1 record stored")
	for _, input := range testkit.SavedForms(b + c + a) {
		produce(input, exitOK, "0 records stored in 0 batches, 3 duplicates left out")
	}
	produce(a+"\n"+b+c+"{}\n", exitFailure, "line 5 has no idempotency key: each:/id is missing", "--batch-bytes", "22")
	produce(d+"text\n", exitFailure, "line 2 is not JSON")
	produce(a, exitUsage, "does not go with --name", "--name", "n")

	if got := g.oncelog("consume", "t"); got != a+b+c+d {
		t.Errorf("the topic has %q, want %q", got, a+b+c+d)
	}

	produce(strings.Repeat(a, 20_000), exitOK, "20000 duplicates left out") // more than a request may have

	running := g.startCommand("produce", "t", "--idempotency-key-from", "each:digest")
	fmt.Fprintln(running.in, `"a line of a pipe that stays open"`)
	stored, err := g.client.Records(t.Context(), "t", 0, producer.Read{Offset: "4", Wait: 30 * time.Second})
	if err != nil || len(stored.Records) != 1 {
		t.Errorf("while the input is open, Records = %+v, %v; want 1 record", stored, err)
	}
	running.in.Close()
	running.wait(exitOK)
}

func TestAppendEach(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})

	send := func(from string, values ...string) (openapi.AppendRecordResponse, error) {
		r := producer.EachRequest{IdempotencyKeyFrom: from, Partition: new(1)}
		for _, v := range values {
			r.Values = append(r.Values, []byte(v))
		}
		return g.client.AppendEach(t.Context(), "t", r)
	}

	for _, c := range []struct {
		values          []string
		stored, leftOut int64
	}{{nil, 0, 0}, {[]string{`{"id":1}`}, 1, 0}, {[]string{"{\n\"id\":2}", `{"id":1}`}, 1, 1}} {
		if got, err := send("each:/id", c.values...); err != nil || got.Count != c.stored ||
			*got.Duplicates != c.leftOut || got.Partition != 1 {
			t.Errorf("%q: got %+v, %v; want %d stored and %d duplicates in partition 1",
				c.values, got, err, c.stored, c.leftOut)
		}
	}

	for from, value := range map[string]string{"digest": "1", "each:digest": "1\n2"} {
		if _, err := send(from, value); producer.OutcomeOf(err) != openapi.NotApplied {
			t.Errorf("%s, %q: got %v, want the outcome not-applied", from, value, err)
		}
	}
}

// Senders whose requests overlap store each record once, although the server is killed repeatedly.
func TestEachThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const senders, records, kills = 3, 450_000, 4 // enough for two flushes of keys
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	values := make([][]byte, records)
	for n := range values {
		values[n] = fmt.Appendf(nil, `{"id":%d}`, n)
	}

	var all sync.WaitGroup
	for s := range senders {
		all.Go(func() {
			for some := range slices.Chunk(values, 700+300*s) {
				err := producer.Retry(t.Context(), func() error {
					_, err := g.client.AppendEach(t.Context(), "t", producer.EachRequest{
						IdempotencyKeyFrom: "each:/id", Values: some,
					})
					return err
				})
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	for kill := int64(1); kill <= kills && !t.Failed(); time.Sleep(10 * time.Millisecond) {
		if p, err := g.client.Partition(t.Context(), "t", 0); err == nil && p.NextOffset >= kill*records/(kills+1) {
			g.restart(true)
			kill++
		}
	}

	all.Wait()
	got, want := strings.Fields(g.oncelog("consume", "t")), values
	if !slices.EqualFunc(got, want, func(a string, b []byte) bool { return a == string(b) }) {
		t.Errorf("the topic has %d records, want each of %d once and in order", len(got), len(want))
	}
}

// A line whose key belongs to another record is named, and does not keep the later lines from being stored.
func TestProduceGoesOnAfterRefusedLines(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)

	const lines = 300
	orders := func(count int, isCorrected func(id int) bool) string {
		var text strings.Builder
		for id := range count {
			fmt.Fprintf(&text, `{"id":%d,"customer":%d,"corrected":%t}`+"\n", id, id%7, isCorrected(id))
		}
		return text.String()
	}
	original := orders(lines, func(int) bool { return false })
	twoCorrected := "\n" + orders(lines+1, func(id int) bool { return id == 5 || id == 250 })
	allCorrected := orders(lines, func(int) bool { return true })

	for topic, flags := range map[string]string{
		"serial": "--batch-bytes 1KiB", "parallel": "--batch-bytes 1KiB --key-from body:/customer", "any": "--missing-key store",
	} {
		g.createTopic(topic, 4, openapi.TopicConfig{})
		produce := func(input, more string, code int, words ...string) (output string) {
			t.Helper()
			args := strings.Fields("produce --idempotency-key-from each:/id " + topic + " " + flags + " " + more)
			got, _, output := g.runWithInput(input, args...)
			if got != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(output, w) }) {
				t.Errorf("%s: got exit code %d with %q, want %d with %q", topic, got, output, code, words)
			}
			return output
		}

		produce(original, "", exitOK)
		produce(twoCorrected, "", exitFailure,
			"line 7 has the idempotency key", "line 252 has", "1 record stored", "298 duplicates", "2 lines are not stored")
		produce(twoCorrected, "--unchecked", exitOK, "0 records stored", "301 duplicates")

		output := produce(allCorrected, "", exitFailure, "more are refused", "300 lines are not stored")
		if named := strings.Count(output, "has the idempotency key"); named != 100 {
			t.Errorf("%s: %d lines are named, want 100", topic, named)
		}
		if got := g.oncelog("consume", topic); strings.Count(got, "\n") != lines+1 || strings.Contains(got, "true") {
			t.Errorf("%s has %s, want the original lines and one more", topic, testkit.Brief(got))
		}
	}
}

func TestProduceCountsLinesThatCannotBeCompared(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	const input = "1\n2\n3\n"
	produce := []string{"produce", "t", "--idempotency-key-from", "each:"}
	g.mustRunWithInput(input, produce...)
	g.oncelog("topic", "trim", "t", "--partition", "0", "--before", "2")

	const want = "2 duplicates were left out without a comparison, for example because the stored records are deleted; " +
		"a trim keeps their idempotency keys, so only a new topic starts afresh"
	if code, _, output := g.runWithInput(input, produce...); code != exitOK || !strings.Contains(output, want) {
		t.Errorf("got exit code %d with %q, want 0 with %q", code, output, want)
	}
}
