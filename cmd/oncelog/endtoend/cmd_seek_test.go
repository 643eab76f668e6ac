package endtoend

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// The consumer is at a failing record in partition 0, and has finished all other records.
func TestSeekRefusesToDropAWaitingRecord(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.oncelog("topic", "create", "t", "--partitions", "2")

	for partition := range 2 {
		g.mustRunWithInput("0\n1\n2\n3\n", "produce", "t", "--partition", strconv.Itoa(partition))
	}
	claims, err := g.client.Claim(t.Context(), "t", "c", openapi.ClaimRequest{Member: "m", MaxPartitions: new(2)})
	if err != nil || len(claims) != 2 {
		t.Fatalf("Claim = %v, %v; want 2 partitions", claims, err)
	}

	for _, c := range claims {
		progress := []openapi.CommitRequest{{NextOffset: 0, Done: "1-3"}, {NextOffset: 4}}[c.Partition]
		progress.Generation = &c.Generation
		if _, err := g.client.CommitPosition(t.Context(), "t", "c", c.Partition, progress); err != nil {
			t.Fatal(err)
		}
	}

	wantPosition := func(want string) {
		t.Helper()
		c, err := g.client.Consumer(t.Context(), "t", "c")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%d %q, %d", c.Partitions[0].NextOffset, c.Partitions[0].Done, c.Partitions[1].NextOffset); got != want {
			t.Fatalf("the consumer is at %s, want %s", got, want)
		}
	}

	var output string
	for _, place := range []string{"2999-01-01T00:00:00Z", "-2"} {
		output = g.startCommand("consumers", "seek", "t", "c", "--to="+place).wait(exitFailure)
		wantPosition(`0 "1-3", 4`)
	}

	offers := regexp.MustCompile(`This (.*):\n +oncelog (.*)`).FindAllStringSubmatch(output, -1)
	var effects []string
	for _, offer := range offers {
		effects = append(effects, offer[1])
	}
	if want := []string{"repeats 3 records", "skips 1 record", "repeats 2 records"}; !slices.Equal(effects, want) {
		t.Fatalf("got the offers %q, want %q:\n%s", effects, want, output)
	}

	for _, offer := range offers[1:] {
		if output := g.startCommand(strings.Fields(offer[2])...).wait(0); !strings.Contains(output, "the seek "+offer[1]) {
			t.Errorf("%s printed %q, want %q in it", offer[2], output, offer[1])
		}
	}

	wantPosition(`2 "2-3", 2`)
	g.wantOutputContains(0, "story t --partition 0 --offset 0", "skipped")
	g.wantOutputContains(0, "story t --partition 0 --offset 1", "handled")
}

func TestSeekToATimeSkipsNoRecordOfAPush(t *testing.T) {
	t.Parallel()
	const later = " --to 2999-01-01T00:00:00Z"
	h, g := newFaultyHandler(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.mustRunWithInput("0\n1\n2\n", "produce", "t")
	g.putPush("t", "shop", openapi.PushRequest{URL: h.URL})

	g.wantOutputContains(1, "consumers seek t shop"+later, "offset 0 still waits", "--partition 0 --to 3")
	g.oncelog("push", "pause", "t", "shop")
	g.wantOutputContains(1, "consumers seek t shop"+later, "offset 0 still waits")

	g.wantOutputContains(0, "consumers seek t worker"+later, "skips 3 records")
	g.wantOutputContains(0, "consumers seek t shop --to=-1", "skips 2 records")
	g.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "2")
	g.wantOutputContains(0, "consumers seek t shop"+later)
	g.wantOutputContains(0, "consumers seek t shop --to 2000-01-01T00:00:00Z", "repeats")
}

func TestReplayFromATimeSkipsNoRecordOfAStuckPartition(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})
	appendDay := func() {
		for partition := range 2 {
			g.appendRecords("t", partition, textRecord("a"), textRecord("b"))
		}
	}

	appendDay()
	time.Sleep(5 * time.Millisecond)
	midnight := time.Now().UTC().Format(time.RFC3339Nano)
	time.Sleep(5 * time.Millisecond)
	appendDay()

	g.wantOutputContains(0, "consumers seek t new --to "+midnight, "skips 4 records")
	g.oncelog("consumers", "seek", "t", "behind", "--to", "earliest")
	g.wantOutputContains(0, "consumers seek t behind --to "+midnight, "skips 4 records")

	g.oncelog("consumers", "seek", "t", "stuck", "--partition", "0", "--to", "latest")
	g.wantOutputContains(exitFailure, "consumers seek t stuck --to "+midnight,
		"In partition 1, offset 0 still waits", "--partition 0 --to 2", "no partition was changed")
	g.wantOutputMatches(0, "consumers show t stuck", `\n0 +4 `, `\n1 +0 `)

	g.oncelog("consumers", "seek", "t", "stuck", "--partition", "1", "--to", "2")
	g.wantOutputContains(0, "consumers seek t stuck --to "+midnight, "the seek repeats 2 records")
}

func TestSeekWarnsOfATimeInTheFuture(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	g.wantOutputContains(0, "consumers seek t c --to 2999-01-01T00:00:00Z", "is in the future")

	said := g.startCommand("consumers", "seek", "t", "c", "--to", "2000-01-01T00:00:00Z").wait(exitOK)
	if strings.Contains(said, "future") {
		t.Errorf("a seek to the past says %q, want no warning", said)
	}
}

// With a misspelt name, the consumer that was meant does not move.
func TestSeekSaysThatItHasCreatedAConsumer(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.oncelog("topic", "create", "t")

	said := g.startCommand("consumers", "seek", "t", "biling", "--to", "latest").wait(exitOK)
	advised := regexp.MustCompile(`no consumer "biling", so the seek has created it.* run oncelog (.*)`).FindStringSubmatch(said)
	if advised == nil || !strings.Contains(g.oncelog(strings.Fields(advised[1])...), "biling") {
		t.Errorf("the first seek says %q, want it to name the new consumer, and a command that lists it", said)
	}

	said = g.startCommand("consumers", "seek", "t", "biling", "--to", "latest").wait(exitOK)
	if strings.Contains(said, "created") {
		t.Errorf("the second seek says %q, want no word of a new consumer", said)
	}
}

func TestSeekThatIsRefusedAsAWholeSaysNothingOfMovedPartitions(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 4, openapi.TopicConfig{})
	refusedPath := "/partitions/" // of every commit
	var mu sync.Mutex
	url := startInterceptingProxy(t, g, func(w http.ResponseWriter, r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodPut || !strings.Contains(r.URL.Path, refusedPath) {
			return false
		}

		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"status":403,"code":"forbidden","detail":"no","outcome":"not-applied"}`)
		return true
	})
	mentionsMoves := func() bool {
		output := wantExitWithEnv(t, nil, exitFailure, "forbidden", "consumers", "seek", "t", "c", "--to", "earliest", "--url", url)
		return strings.Contains(output, "may have been moved")
	}

	if mentionsMoves() {
		t.Error("a seek that has moved nothing says that it may have")
	}

	mu.Lock()
	refusedPath = "/partitions/3"
	mu.Unlock()
	if !mentionsMoves() {
		t.Error("a seek that has moved some partitions does not say so")
	}
}
