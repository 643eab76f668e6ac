package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

var renewPinned = flag.Bool("pinned.renew", false, "write testdata/pinned.txt instead of comparing with it")

// A pinnedRoute is one way in which a body becomes records. It has either the query of an append, the settings of a
// source, or the flags of produce.
type pinnedRoute struct{ query, source, flags string }

var pinnedRoutes = []pinnedRoute{
	{query: "key=k&headers=X-Shop"},
	{query: "idempotencyKeyFrom=body:/id&keyFrom=body:/c"},
	{query: "idempotencyKeyFrom=header:X-Shop&idempotencyKeyFrom=body:/id&missingKey=store"},
	{query: "idempotencyKeyFrom=digest&missingKey=store"},
	{query: "idempotencyKeyFrom=each:/id&keyFrom=body:/c&headers=X-Shop"},
	{query: "idempotencyKeyFrom=header:X-Shop&idempotencyKeyFrom=each:/id&keyFrom=body:/c&missingKey=store"},
	{query: "idempotencyKeyFrom=each:digest"},
	{source: `"idempotencyKeyFrom":"body:/id","keyFrom":"body:/c","keepHeaders":["X-Shop"]`},
	{source: `"idempotencyKeyFrom":"body:/id","missingKey":"store"`},
	{source: `"idempotencyKeyFrom":"each:/id","keyFrom":"body:/c","keepHeaders":["X-Shop"],"missingKey":"store"`},
	{source: `"idempotencyKeyFrom":"each:digest"`},
	{flags: "--partition 0 --input mixed"},
	{flags: "--key-from body:/c --input mixed"},
	{flags: "--idempotency-key-from each:/id --key-from body:/c --missing-key store"},
	{flags: "--idempotency-key-from each:digest"},
}

type pinnedBody struct{ contentType, text string }

const typeJSON, typeLines = "application/json", "application/x-ndjson"

var pinnedBodies = []pinnedBody{
	{typeJSON, `{"id":"a","c":"anna"}`},
	{"", "\ufeff {\"id\":17,\"c\":17.0}\r\n"},
	{typeJSON, `{"id":"\u00f6\ud83d","c":"\u00f6","c":"twice"}`},
	{typeJSON, `{"id":"` + strings.Repeat("long", 70) + `","c":""}`},
	{typeJSON, `{"id":1.5,"c":null}`},
	{typeJSON, `{"id":"a","c":{}}`},
	{typeJSON, `{"id":"a","deep":` + strings.Repeat("[", 500) + strings.Repeat("]", 500) + `}`},
	{typeJSON, `{"id":"a",`},
	{typeJSON, "null"},
	{typeJSON, ""},
	{typeJSON, `[{"id":1,"c":"anna"}, {"id":2,"c":"ben"},{"id":1,"c":"carl"},{"id":3}]`},
	{typeJSON, "[]"},
	{typeJSON, "{\"id\":1}\n{\"id\":2}\n"},
	{typeLines, "{\"id\":1,\"c\":\"anna\"}\n"},
	{typeLines, "\ufeff{\"id\":1,\"c\":\"anna\"}\r\n\n {\"id\":2,\"c\":\"ben\"} \nnull\n"},
	{typeLines, "{\"id\":1}\nat main.go\n\xff\n"},
	{typeLines, "\n"},
	{"application/cloudevents+json; charset=utf-8", `{"id":"a","c":true}`},
	{"application/x-www-form-urlencoded", "id=a%20b&c=anna"},
	{"text/plain", "some text"},
	{"", "\xff\x00\x01"},
	{"no type", `{"id":"a"}`},
}

// TestBodiesBecomeThePinnedRecords sends the same bodies along every route, and compares what reaches the engine with
// testdata/pinned.txt. If an idempotency key or a digest in that file changed, a request that is retried across an
// upgrade would be stored twice or be refused. So renew the file only to add cases, or to reword an error.
func TestBodiesBecomeThePinnedRecords(t *testing.T) {
	t.Parallel()
	rig := newPinnedRig(t)

	var got strings.Builder
	for _, body := range pinnedBodies {
		fmt.Fprintf(&got, "=== %s as %q\n", pinnedText(body.text), body.contentType)
		for _, route := range pinnedRoutes {
			got.WriteString(rig.send(route, body))
		}
	}

	const file = "testdata/pinned.txt"
	if *renewPinned {
		must(t, os.WriteFile(file, []byte(got.String()), 0o600))
	}

	want, err := os.ReadFile(file)
	must(t, err)
	gotLines, wantLines := strings.Split(got.String(), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("%s:%d:\n got %s\nwant %s", file, i+1, gotLines[i], wantLines[i])
		}
	}
	if len(gotLines) != len(wantLines) {
		t.Errorf("got %d lines, want the %d of %s", len(gotLines), len(wantLines), file)
	}
}

// A pinnedRig is a server whose engine records the units that it is asked to commit.
type pinnedRig struct {
	*memory.Store
	t      *testing.T
	server *server.Server
	url    string

	mu    sync.Mutex
	units []store.Unit
}

func newPinnedRig(t *testing.T) *pinnedRig {
	t.Helper()
	rig := &pinnedRig{Store: memory.Open(memory.Options{}), t: t}
	key, err := webhook.NewKey(make([]byte, 32))
	must(t, err)
	rig.server, err = server.New(server.Options{Logger: slog.New(slog.DiscardHandler), SecretKey: key})
	must(t, err)

	rig.server.Serve(rig)
	listening := httptest.NewServer(rig.server)
	t.Cleanup(listening.Close)
	t.Cleanup(rig.server.Drain)
	rig.url = listening.URL
	return rig
}

func (rig *pinnedRig) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	rig.mu.Lock()
	rig.units = append(rig.units, u)
	rig.mu.Unlock()
	return rig.Store.Commit(ctx, u)
}

// parserMessage matches the part of an error that the JSON parser has worded, which may change with the version of Go.
var parserMessage = regexp.MustCompile(`(not valid JSON: )[^;\n]+`)

// send sends a body to a new topic, and describes the outcome and the records.
func (rig *pinnedRig) send(route pinnedRoute, body pinnedBody) string {
	rig.do(http.MethodPut, "/topics/t", pinnedBody{typeJSON, `{"partitions":8}`})
	defer rig.do(http.MethodDelete, "/topics/t", pinnedBody{})

	var out string
	switch {
	case route.query != "":
		out = "records?" + route.query + ": " + rig.do(http.MethodPost, "/topics/t/records?"+route.query, body)
	case route.source != "":
		rig.do(http.MethodPut, "/topics/t/source", pinnedBody{
			typeJSON, `{"preset":"token","header":"X-Pass","secrets":["sesame"],` + route.source + "}",
		})
		out = "source " + route.source + ": " + rig.do(http.MethodPost, "/hooks/t", body)
	default:
		out = "produce " + route.flags + ": " + rig.produce(route.flags, body.text)
	}

	rig.mu.Lock()
	defer rig.mu.Unlock()
	var lines []string
	for i := range rig.units {
		lines = append(lines, pinnedRecords(rig.t, &rig.units[i], route)...)
	}
	rig.units = nil

	if route.flags == "" || strings.Contains(route.flags, "--key-from") { // partitions are committed in any order
		slices.SortStableFunc(lines, func(a, b string) int {
			return strings.Compare(a[:len("\tp0")], b[:len("\tp0")])
		})
	}
	if route.flags == "--key-from body:/c --input mixed" {
		slices.Sort(lines)
	}
	return parserMessage.ReplaceAllString(out, "$1…") + "\n" + strings.Join(lines, "")
}

// do sends a request. For a POST, it returns a description of the response. Any other request must succeed.
func (rig *pinnedRig) do(method, path string, body pinnedBody) string {
	r := httptest.NewRequestWithContext(rig.t.Context(), method, "http://localhost"+path, strings.NewReader(body.text))
	if method == http.MethodPost {
		r.Header = http.Header{"X-Pass": {"sesame"}, "X-Shop": {"north"}, "Idempotency-Key": {`"once"`}}
	}
	if body.contentType != "" {
		r.Header.Set("Content-Type", body.contentType)
	}

	w := httptest.NewRecorder()
	rig.server.ServeHTTP(w, r)
	switch {
	case method != http.MethodPost && w.Code >= http.StatusBadRequest:
		rig.t.Fatalf("%s %s: got status %d, want success: %s", method, path, w.Code, w.Body)
	case method != http.MethodPost:
		return ""
	case w.Code != http.StatusOK:
		var p openapi.Problem
		must(rig.t, json.Unmarshal(w.Body.Bytes(), &p))
		return fmt.Sprintf("%d %s", w.Code, p.Detail)
	}

	var a struct{ Count, Duplicates, WithoutKey json.RawMessage }
	must(rig.t, json.Unmarshal(w.Body.Bytes(), &a))
	return fmt.Sprintf("count=%s duplicates=%s withoutKey=%s",
		[]byte(a.Count), []byte(a.Duplicates), []byte(a.WithoutKey))
}

// produce runs the command, and returns its exit code and its error. The input is a file, so that its batches are the
// same in every run.
func (rig *pinnedRig) produce(flags, text string) string {
	in, err := os.CreateTemp(rig.t.TempDir(), "input")
	must(rig.t, err)
	defer in.Close()
	must(rig.t, os.WriteFile(in.Name(), []byte(text), 0o600))

	var stderr strings.Builder
	args := append([]string{"produce", "t", "--url", rig.url}, strings.Fields(flags)...)
	code := run(rig.t.Context(), args, in, io.Discard, &stderr)

	printed := strings.Replace(stderr.String(), "nothing was stored", "not all lines are stored", 1)
	_, failure, _ := strings.Cut(printed, "not all lines are stored")
	failure, _, _ = strings.Cut(failure, " [") // the id of the request follows
	return fmt.Sprintf("exit %d%s", code, strings.TrimSpace(failure))
}

// pinnedRecords returns a line for each record of a unit.
func pinnedRecords(t *testing.T, u *store.Unit, route pinnedRoute) (lines []string) {
	t.Helper()
	a := &u.Appends[0]
	records, err := batch.NewReader(a.Batch.Bytes)
	must(t, err)

	forms := map[batch.Form]string{
		batch.FormBytes: "bytes", batch.FormText: "text", batch.FormJSON: "json", batch.FormRaw: "raw:",
	}
	zeroDigest := " digest=" + strings.Repeat("00", len(a.Batch.Digest))
	omitDefaults := strings.NewReplacer(zeroDigest, "", " kept=0s", "", ` owner=""`, "")

	for i := range records.Len() {
		var r batch.Record
		_, err := records.Next(&r)
		must(t, err)

		line := fmt.Sprintf("\tp%d", a.Partition.Number)
		if r.Key == nil && route.flags == "--key-from body:/c --input mixed" { // the client chooses at random
			line = "\tp?"
		}
		if r.Value == nil {
			line += " tombstone"
		} else {
			line += fmt.Sprintf(" %s%s=%s", forms[r.ValueForm], r.ContentType, pinnedText(string(r.Value)))
		}
		if r.Key != nil {
			line += fmt.Sprintf(" key=%s:%q", forms[r.KeyForm], r.Key)
		}
		if len(r.Headers) > 0 {
			line += fmt.Sprintf(" headers=%v", r.Headers)
		}

		switch {
		case u.Key != nil:
			line += fmt.Sprintf(" id=%q anyPayload=%t kept=%v digest=%x", u.Key.Text, u.Key.AnyPayload, u.Key.AtLeast,
				a.Batch.Digest)
		case u.RecordKeys != nil:
			line += fmt.Sprintf(" ownID=%q kept=%v digest=%x", u.RecordKeys.Texts[i], u.RecordKeys.AtLeast, a.Batch.Digest)
		}
		if a.Producer == nil { // a producer's batches depend on timing
			line += fmt.Sprintf(" owner=%q counted=%d", u.Principal, a.Batch.PayloadBytes)
		}
		lines = append(lines, omitDefaults.Replace(line)+"\n")
	}

	return lines
}

// pinnedText quotes a text. It shortens a long one to its beginning and a digest.
func pinnedText(text string) string {
	if len(text) <= 80 {
		return fmt.Sprintf("%+q", text)
	}
	return fmt.Sprintf("%+q…%.4x", text[:20], sha256.Sum256([]byte(text)))
}
