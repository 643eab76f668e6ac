package intake

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func parsePlaces(texts ...string) (places []place.Place) {
	for _, text := range texts {
		p, err := place.Parse(text)
		if err != nil {
			panic(err)
		}
		places = append(places, p)
	}
	return places
}

func request(contentType, body string) *Request {
	t, _ := place.ParseType(contentType)
	header := http.Header{"X-Shop": {"north"}, "Y-Long": {strings.Repeat("x", store.MaxHeaderValue+1)}}
	return &Request{
		Header: header, Type: t, Body: []byte(body),
		Topic: store.Topic{Name: "t", Partitions: 8, Config: store.DefaultConfig()},
	}
}

func reserveAll(int, int) error { return nil }

// describeOutcome describes the units that a request becomes, or its refusal.
func describeOutcome(t *testing.T, rules Rules, req *Request) string {
	t.Helper()
	got, err := Read(&rules, req, reserveAll, func(string, int) int { return 6 })
	if err != nil {
		return err.Error()
	}

	var out strings.Builder
	for _, u := range got.Units {
		a := &u.Appends[0]
		fmt.Fprintf(&out, "partition=%d counted=%d digest=%t ", a.Partition.Number, a.Batch.PayloadBytes,
			a.Batch.Digest != batch.Batch{}.Digest)
		if u.Key != nil {
			fmt.Fprintf(&out, "id=%s kept=%v owner=%s ", u.Key.Text, u.Key.AtLeast, u.Principal)
		}

		records, err := batch.NewReader(a.Batch.Bytes)
		for i := 0; err == nil && i < records.Len(); i++ {
			var r batch.Record
			_, err = records.Next(&r)
			fmt.Fprintf(&out, "(key=%s value=%s type=%s headers=%v)", r.Key, r.Value, r.ContentType, r.Headers)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	return out.String()
}

// TestEachRuleChangesTheOutcome reads a request without a rule and with it.
func TestEachRuleChangesTheOutcome(t *testing.T) {
	t.Parallel()
	const json, lines = place.MediaJSON, place.MediaNDJSON
	one, each := Rules{IdempotencyKeyFrom: parsePlaces("body:/id")}, Rules{
		IdempotencyKeyFrom: parsePlaces("each:/id"), RecordKeyFrom: &parsePlaces("body:/c")[0],
	}
	marker := func(id string) batch.Header { return batch.Header{Name: "mark", Value: id} }
	for name, c := range map[string]struct {
		rules         Rules
		change        func(*Rules)
		req           *Request
		without, with string
	}{
		"Partition": {Rules{}, func(r *Rules) { r.Partition = new(2) }, request("", "a"), "partition=6", "partition=2"},
		"RecordKey": {
			Rules{}, func(r *Rules) { r.RecordKey = []byte("anna") }, request("", "a"), "partition=6", "partition=7",
		},
		"Owner and KeepKeys": {
			one, func(r *Rules) { r.Owner, r.KeepKeys = "me", time.Hour }, request(json, `{"id":1}`), "kept=0s owner= ",
			"kept=1h0m0s owner=me",
		},
		"MissingKey": {
			each, func(r *Rules) { r.MissingKey.Store = true }, request(lines, "\n{}"), "line 2: has no idempotency key",
			"value={}",
		},
		"OtherIDFrom": {
			one, func(r *Rules) { r.OtherIDFrom = parsePlaces("body:/no", "header:X-Shop") }, request(json, "{}"),
			"/id: is missing", "id=north",
		},
		"NoIDDetail": {
			one, func(r *Rules) { r.NoIDDetail = "no event id" }, request(json, "{}"), "idempotencyKeyFrom=",
			"no event id: body:/id is missing",
		},
		"NoDigest": {
			one, func(r *Rules) { r.NoDigest = true }, request(json, `{"id":1}`), "digest=true", "digest=false",
		},
		"IDAsRecordKey": {
			each, func(r *Rules) { r.IDAsRecordKey = true }, request(json, `{"id":1,"c":""}`), "key= ", "key=1 ",
		},
		"IgnoreBadRecordKey": {
			each, func(r *Rules) { r.IgnoreBadRecordKey = true }, request(json, `{"id":1,"c":[]}`),
			"no usable record key", "key= ",
		},
		"KeepTogether": {
			each, func(r *Rules) { r.KeepTogether = true }, request(json, `[{"id":1,"c":"anna"},{"id":2,"c":"k"}]`),
			")partition=0", ")(key=k",
		},
		"WholeBody": {
			Rules{}, func(r *Rules) { r.WholeBody = true }, request(lines, "1\n2"), "value=2 ", "value=1\n2 type=" + lines,
		},
		"AssumeJSON": {
			each, func(r *Rules) { r.AssumeJSON = true }, request("text/plain", `{"id":1}`), "type=text/plain", "type= ",
		},
		"KeepNull": {
			Rules{}, func(r *Rules) { r.KeepNull = true }, request(json, "null"), "value= ", "value=null type=" + json,
		},
		"DropUnfitHeaders": {
			Rules{KeepHeaders: []string{"*"}},
			func(r *Rules) { r.DropUnfitHeaders = true }, request("", "a"),
			"headers: must be at most", "[{x-shop north}]",
		},
		"NeverKeep": {
			Rules{KeepHeaders: []string{"x-*"}},
			func(r *Rules) { r.NeverKeep = func(string) bool { return true } },
			request("", "a"), "north", "headers=[]",
		},
		"Marker": {
			one, func(r *Rules) { r.Marker = marker }, request(json, `{"id":1}`), "headers=[]", "headers=[{mark 1}]",
		},
		"CountOnlyBody": {
			Rules{RecordKey: []byte("k")},
			func(r *Rules) { r.CountOnlyBody = true }, request("", "a"),
			"counted=2", "counted=1",
		},
	} {
		if got := describeOutcome(t, c.rules, c.req); !strings.Contains(got, c.without) || strings.Contains(got, c.with) {
			t.Errorf("without %s: got %s, want %q in it and not %q", name, got, c.without, c.with)
		}
		c.change(&c.rules)
		if got := describeOutcome(t, c.rules, c.req); !strings.Contains(got, c.with) || strings.Contains(got, c.without) {
			t.Errorf("with %s: got %s, want %q in it and not %q", name, got, c.with, c.without)
		}
	}
}

// Units must not refer to the body, because the server reuses its memory before they are committed.
func TestUnitsOutliveTheBody(t *testing.T) {
	t.Parallel()
	for _, from := range []string{"body:/id", "each:/id"} {
		req := request(place.MediaJSON, `{"id":"first","c":"anna"}`)
		got, err := Read(&Rules{IdempotencyKeyFrom: parsePlaces(from), RecordKeyFrom: &parsePlaces("body:/c")[0]},
			req, reserveAll, nil)
		if err != nil {
			t.Fatal(err)
		}
		clear(req.Body)
		u := got.Units[0]
		all := fmt.Sprint(u.Key, u.RecordKeys, string(u.Appends[0].Batch.Bytes))
		if strings.Count(all, "first") != 2 || strings.Count(all, "anna") != 2 {
			t.Errorf("%s: the unit has %q, want the ID and the record key twice each", from, all)
		}
	}
}

func TestRepeatedBytesAreCountedBeforeTheyAreMade(t *testing.T) {
	t.Parallel()
	const records = 1000
	req := request(place.MediaNDJSON, strings.Repeat("1\n", records))
	req.Header.Set("X-Shop", strings.Repeat("x", 5000))
	rules := Rules{IdempotencyKeyFrom: parsePlaces("each:digest"), KeepHeaders: []string{"X-Shop"}}
	if _, err := Read(&rules, req, nil, nil); problem.CodeOf(err) != store.CodeTooLarge {
		t.Errorf("Read of 5 MB of headers for a topic that takes 1 MiB = %v, want too-large", err)
	}

	full := errors.New("no memory")
	_, err := Read(&Rules{KeepHeaders: rules.KeepHeaders}, req, func(payload, _ int) error {
		if want := records * (1 + len("X-Shop") + 5000); payload != want {
			t.Errorf("%d bytes are reserved, want %d", payload, want)
		}
		return full
	}, nil)
	if !errors.Is(err, full) {
		t.Errorf("Read without memory = %v, want %v", err, full)
	}

	rules.CountOnlyBody = true
	if got := describeOutcome(t, rules, req); strings.Count(got, "X-Shop") != 1 || strings.Count(got, "value=1") != records {
		t.Errorf("got %.200s, want all records, and the header only in the first", got)
	}
	rules.RecordKeyFrom = &parsePlaces("header:X-Shop")[0]
	if got := describeOutcome(t, rules, req); !strings.Contains(got, "takes 5000000 bytes") {
		t.Errorf("got %.200s, want a refusal, because a record key cannot be left out", got)
	}
}
