package server_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// doneCommitFields returns the JSON fields that commit a position and done offsets under a claim.
func doneCommitFields(c openapi.ConsumerClaim, next int, ranges string) string {
	return fmt.Sprintf(`"nextOffset":%d,"generation":%d,"done":%q`, next, c.Generation, ranges)
}

// A worker that only commits the nextOffset of its claims, as those of release 0.6 do, gets no done record again.
func TestWorkerThatIgnoresDoneRepeatsNothing(t *testing.T) {
	t.Parallel()
	for erased, want := range map[string]string{
		"":    "[2] to 3, [6 7] to 8, [9] to 10",
		"2,7": "[] to 3, [6] to 8, [9] to 10",
		"6,7": "[2] to 3, [] to 8, [9] to 10",
		"3,8": "[2] to 3, [6 7] to 8, [9] to 10",
	} {
		e := newEnv(t)
		p := e.createTopic("t")
		fillTopic(e, "t", 10, 1, 0)

		committed := e.commitTo(0, doneCommitFields(e.claim(`"a"`)[0], 2, "3-4,5,8-8")).wantStatus(200)
		at := decodeBody[openapi.ConsumerPosition](committed)
		if at.NextOffset != 2 || at.Done != "3-5,8" || at.Lag != 4 {
			t.Errorf("position = %+v, want nextOffset 2, done 3-5,8 and lag 4", at)
		}
		if erased != "" {
			e.doJSON("POST", p+"/erase", `{"offsets":[`+erased+`]}`).wantStatus(200)
		}

		var got, ranges []string
		for claims := e.claim(`"a"`); len(claims) > 0; claims = e.claim(`"a"`) {
			c := claims[0]
			got = append(got,
				fmt.Sprint(convertEach(c.Records, func(r openapi.StoredRecord) int64 { return r.Offset }), " to ", c.NextOffset))
			ranges = append(ranges, c.Done)
			e.commitTo(0, commitFields(c)).wantStatus(200)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("erased %q: claims = %q, want %s", erased, got, want)
		}
		if want := []string{"3-5,8", "3-5,8", "8"}; !slices.Equal(ranges, want) {
			t.Errorf("erased %q: done ranges = %q, want %q", erased, ranges, want)
		}

		if body := string(e.get(billingPath).wantStatus(200).body); strings.Contains(body, "done") ||
			strings.Contains(body, "oldestWaiting") {
			t.Errorf("finished consumer = %s, want neither done nor oldestWaiting", body)
		}
	}
}

func TestRefusalsOfDone(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.createTopic("t")
	fillTopic(e, "t", 10, 1, 0)
	c := e.claim(`"a"`)[0]

	pointsAt := func(a *response, pointer string) {
		t.Helper()
		if got := a.wantProblem("invalid-argument"); len(got.Errors) != 1 || got.Errors[0].Pointer != pointer {
			t.Errorf("got %+v, want a pointer to %s", got, pointer)
		}
	}

	for _, ranges := range []string{"5,3", "3-5,5", "5-3", "x", "3,", "-1", "3, 5"} {
		pointsAt(e.commitTo(0, doneCommitFields(c, 1, ranges)), "/done")
		pointsAt(e.doJSON("POST", "/transactions",
			`{"commits":[{"topic":"t","consumer":"billing","partition":0,`+doneCommitFields(c, 1, ranges)+`}]}`), "/commits/0/done")
	}

	pointsAt(e.commitTo(0, `"nextOffset":1,"done":"3"`), "/done")
	pointsAt(e.commitTo(0, doneCommitFields(c, 1, "3")+`,"rewind":true`), "/done")
	e.commitTo(0, doneCommitFields(c, 1, "10")).wantProblem("offset-out-of-range")
	at := decodeBody[openapi.Consumer](e.get(billingPath).wantStatus(200)).Partitions[0]
	if at.NextOffset != 0 || at.Done != "" {
		t.Errorf("position after refused commits = %+v, want offset 0 and nothing done", at)
	}
	e.commitTo(0, doneCommitFields(c, 1, "")).wantStatus(200)
}

func TestWorkersDeadLetterWithDoneIsListed(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	defer e.server.Drain()
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[{"value":0},{"value":1},{"value":2},{"value":3}]}`).
		wantStatus(200)
	e.createTopic("dead")

	c := decodeBody[openapi.ClaimResponse](e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`).wantStatus(200)).Claims[0]
	giveUp := func(key string) *response {
		return e.doJSON("POST", "/transactions", `{
			"appends":[{"topic":"dead","partition":0,"records":[{"value":2,"headers":[
				{"name":"oncelog-origin","value":"t/0/2"},{"name":"oncelog-error","value":"KeyError: x"}]}]}],
			"commits":[{"topic":"t","consumer":"shop","partition":0,`+doneCommitFields(c, 0, "2")+`}]}`, "Idempotency-Key: "+key)
	}

	giveUp("first").wantStatus(200)
	giveUp("second").wantProblem("offset-behind")
	if list := waitForDeadLetters(t, e, 1); *list.DeadLetterTopic != "dead" || list.Items[0].Offset != 2 {
		t.Errorf("dead letters = %+v, want offset 2 with the dead-letter topic dead", list)
	}
}

func TestWorkersDeadLettersOfOneTransactionAreListed(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	defer e.server.Drain()
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[{"value":0},{"value":1},{"value":2},{"value":3}]}`).
		wantStatus(200)
	e.doJSON("PUT", "/topics/dead", `{"partitions":2}`).wantStatus(201)
	c := decodeBody[openapi.ClaimResponse](e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`).wantStatus(200)).Claims[0]

	letter := func(offset int) string {
		return fmt.Sprintf(`{"value":%d,"headers":[{"name":"oncelog-origin","value":"t/0/%[1]d"},`+
			`{"name":"oncelog-error","value":"x"}]}`, offset)
	}

	e.doJSON("POST", "/transactions", `{
		"appends":[{"topic":"dead","partition":0,"records":[`+letter(3)+`,`+letter(0)+`]},{"topic":"dead","partition":1,"records":[`+letter(2)+`]}],
		"commits":[{"topic":"t","consumer":"shop","partition":0,`+doneCommitFields(c, 0, "0,2-3")+`}]}`, "Idempotency-Key: all").wantStatus(200)

	list := waitForDeadLetters(t, e, 3)
	got := convertEach(list.Items, func(l openapi.DeadLetter) int64 { return l.Offset })
	if !slices.Equal(got, []int64{0, 2, 3}) {
		t.Errorf("dead letters have the offsets %v, want 0, 2 and 3", got)
	}
}

func TestTooManyRangesAreRefusedWhileParsing(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.createTopic("t") // It is empty, so the engine would report that the offsets are out of range.
	maxRanges := decodeBody[openapi.Limits](e.get("/limits").wantStatus(200)).MaxDoneRanges
	if maxRanges != 10_000 {
		t.Fatalf("maxDoneRanges = %d, want 10000", maxRanges)
	}

	var odd []string
	for i := range maxRanges + 1 {
		odd = append(odd, strconv.FormatInt(2*i+1, 10))
	}

	commit := doneCommitFields(openapi.ConsumerClaim{Generation: 1}, 0, strings.Join(odd, ",")+",never read")
	for _, a := range []*response{
		e.commitTo(0, commit),
		e.doJSON("POST", "/transactions", `{"commits":[{"topic":"t","consumer":"billing","partition":0,`+commit+`}]}`),
	} {
		if a.wantProblem("invalid-argument"); !strings.Contains(string(a.body), "more than 10000 ranges") {
			t.Errorf("got %s, want a complaint about more than 10000 ranges", a.body)
		}
	}
}

func TestConsumerTellsArrivalOfOldestWaitingRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	arrival := decodeBody[openapi.AppendResponse](e.doJSON("POST", p+"/batches",
		`{"records":[{"value":1,"timestamp":"2001-01-01T00:00:00Z"}]}`).wantStatus(200)).AppendedAt
	e.commitTo(0, `"nextOffset":0`).wantStatus(200)

	for _, c := range []openapi.ConsumerSummary{
		decodeBody[openapi.Consumer](e.get(billingPath).wantStatus(200)).ConsumerSummary,
		decodeBody[openapi.ConsumerList](e.get("/topics/t/consumers?limit=1").wantStatus(200)).Items[0],
	} {
		if c.OldestWaitingAt == nil || *c.OldestWaitingAt != *arrival {
			t.Errorf("got %+v, want oldestWaitingAt %s", c, *arrival)
		}
	}
}
