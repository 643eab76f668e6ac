package server_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// gunzip unpacks the first member of a gzip file with the standard library. Nothing may follow it.
func gunzip(file []byte) ([]byte, error) {
	in := bufio.NewReader(bytes.NewReader(file))
	z, err := gzip.NewReader(in)
	if err != nil {
		return nil, err
	}
	z.Multistream(false)
	out, err := io.ReadAll(z)
	if err == nil && in.Buffered() > 0 {
		err = errors.New("the file goes on after its end")
	}
	return out, err
}

// A compressed export ends with the gzip trailer only if it is complete.
func TestCompressedExport(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, newPagedStore())
	fillWithEveryForm(e)
	noise := make([]byte, 200_000) // it takes several writes, even when compressed
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	e.do("POST", "/topics/t/partitions/0/batches", string(noise), "Content-Type: image/png").wantStatus(200)

	for _, c := range []struct{ format, query string }{
		{"csv", ""}, {"csv", "escape=spreadsheet"}, {"csv", "from=latest"}, {"ndjson", "contains=home"}, {"ndjson", "from=latest"},
	} {
		path := "/topics/t/export." + c.format
		plain := e.get(path + "?" + c.query).wantStatus(200)
		packed := e.get(path+".gz?"+c.query, "Accept-Encoding: gzip").wantStatus(200)
		if got, err := gunzip(packed.body); err != nil || !bytes.Equal(got, plain.body) {
			t.Errorf("%v: gunzip = %d bytes, %v; want the %d bytes of the plain export",
				c, len(got), err, len(plain.body))
		}

		head := e.do("HEAD", path+".gz?"+c.query, "").wantStatus(200)
		for name, want := range map[string]string{
			"Content-Type": "application/gzip", "Content-Encoding": "", "Next-Cursor": plain.header.Get("Next-Cursor"),
			"Content-Disposition": `attachment; filename="t.` + c.format + `.gz"`,
		} {
			if packed.header.Get(name) != want || head.header.Get(name) != want {
				t.Errorf("%v: %s = %q for GET and %q for HEAD, want %q",
					c, name, packed.header.Get(name), head.header.Get(name), want)
			}
		}
	}
	e.get("/topics/nowhere/export.csv.gz").wantProblem("unknown-topic")
}

// A compressed export that is truncated anywhere, even between two pages, fails to decompress.
func TestEveryCutOfACompressedExportIsNoticed(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, newPagedStore())
	fillPartition(e, e.createTopic("t"), 3, 1)
	file := e.get(exportPath + ".gz").wantStatus(200).body
	for n := range file {
		if _, err := gunzip(file[:n]); err == nil {
			t.Errorf("gunzip accepted %d of %d bytes, want an error", n, len(file))
		}
	}
}

func TestCompressedExportCountsItsMemory(t *testing.T) {
	t.Parallel()
	st := newPagedStore()
	e := newEnvWithStore(t, st)
	fillPartition(e, e.createTopic("t"), 1, 1)

	held := make(chan int64, 2)
	st.beforeRead(func(context.Context, store.Read) error {
		_, _, responses, _ := e.server.MemoryHeld()
		held <- responses
		return nil
	})

	e.get(exportPath).wantStatus(200)
	e.get(exportPath + ".gz").wantStatus(200)
	if plain, packed := <-held, <-held; packed-plain != codec.GzipMemory {
		t.Errorf("a page counts as %d bytes, and as %d with a compressor; want %d more",
			plain, packed, codec.GzipMemory)
	}
}

func TestTicketForACompressedExport(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.createTopic("t")
	ticket := decodeBody[openapi.Ticket](l.doJSON("POST", "/tickets", `{"path":"`+exportPath+`.gz"}`,
		l.token(t, "reader", "consume", "t")).wantStatus(201)).Ticket
	l.get(exportPath + ".gz?ticket=" + ticket).wantStatus(200)
	l.get("/topics/t/export.ndjson.gz?ticket=" + ticket).wantStatus(401)
}

func TestExportForSpreadsheets(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[`+
		`{"key":"＝1","value":{"name": "x;=4+4;y",`+"\n\t"+`"n": -1},"headers":[{"name":"h","value":"a;+b"}]},`+
		`{"key":"a;b, -c","valueText":"x;\"=4+4\r\n @a;\t\t-b"},`+
		`{"key":"'","value":-0.25}]}`).wantStatus(200)

	want := "\ufeff" + csvHeader + strings.Join([]string{
		`0,0,T,"'＝1",,json,"{""name"":""x\u003b=4+4\u003by"",""n"":-1}",,"[{""name"":""h"",""value"":""a\u003b+b""}]"`,
		`0,1,T,"a;b, -c",,text,"x;'""=4+4` + "\r\n' @a;'\t'\t'" + `-b",,"[]"`,
		`0,2,T,"''",,json,"-0.25",,"[]"` + "\r\n",
	}, "\r\n")

	file := string(e.unchecked().get(exportPath + "?escape=spreadsheet").wantStatus(200).body)
	if got := anyTime.ReplaceAllString(file, "T"); got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// A whole row must fit into one cell of Excel. It would put the rest into new rows, where any character can begin a
// formula.
func TestRowsFitIntoACellOfExcel(t *testing.T) {
	t.Parallel()
	var records []map[string]any
	for _, unit := range []string{"x", ",=4+4", `"`, ";=", "😀"} {
		long, short := strings.Repeat(unit, 33_000), strings.Repeat(unit, 800)
		headers := slices.Repeat([]map[string]string{{"name": "h", "value": short}}, 4)
		records = append(records, map[string]any{"key": short, "valueText": long, "headers": headers},
			map[string]any{"value": []string{long}}, map[string]any{"valueBase64": []byte("\xff" + long)})
	}

	fits := strings.Repeat("語", 29_000)
	body, _ := json.Marshal(map[string]any{"records": append(records, map[string]any{"valueText": fits})})
	e := newEnv(t).unchecked()
	e.do("PUT", "/topics/t", `{"maxBatchBytes":4000000}`, "Content-Type: application/json").wantStatus(201)
	e.doJSON("POST", "/topics/t/partitions/0/batches", string(body)).wantStatus(200)

	file := e.get(exportPath + "?escape=spreadsheet").wantStatus(200).body
	for line := range strings.Lines(string(file)) {
		if n := len(utf16.Encode([]rune(line))); n > 32_700 {
			t.Errorf("got a line of %d characters, want at most 32,700: %.50s", n, line)
		}
	}

	rows, err := csv.NewReader(bytes.NewReader(file)).ReadAll()
	if err != nil || len(rows) != len(records)+2 || rows[len(rows)-1][6] != fits {
		t.Fatalf("got %d rows and error %v, want %d rows with the last value whole", len(rows), err, len(records)+2)
	}

	for _, row := range rows[1 : len(rows)-1] {
		if !strings.HasSuffix(row[6], "… (cut off)") || !utf8.ValidString(row[6]) {
			t.Errorf("record %s: the value ends with %q, want valid UTF-8 that is marked as cut off",
				row[1], row[6][max(0, len(row[6])-50):])
		}
		if !strings.HasPrefix(row[8], "[") {
			t.Errorf("record %s: headers = %.50q, want a list", row[1], row[8])
		}
	}
}

// cellsOf splits a file as a spreadsheet does: a quote counts only at the start of a cell, and the cell continues after
// the closing quote.
func cellsOf(file string, separator rune) (cells []string) {
	var cell []rune
	var begun, quoted, justClosed bool
	for _, r := range file {
		closed := justClosed
		switch justClosed = false; {
		case r == '"' && quoted:
			quoted, justClosed = false, true
		case r == '"' && !begun:
			quoted, begun = true, true
		case r == '"' && closed:
			quoted, cell = true, append(cell, r)
		case !quoted && (r == separator || r == '\r' || r == '\n'):
			cells, cell, begun = append(cells, string(cell)), nil, false
		default:
			cell, begun = append(cell, r), true
		}
	}

	return append(cells, string(cell))
}

// With random texts in every part of a record, no cell begins a formula, whichever separator a spreadsheet uses.
func TestNoSpreadsheetFindsAFormula(t *testing.T) {
	t.Parallel()
	const signs = "=+-@＝＋－＠"
	letters, random := []rune(signs+";;;\t\t\r\n\"\"\",' \\é"), rand.New(rand.NewPCG(1, 2))
	var texts []string
	var records []map[string]any
	for range 400 {
		var text string
		for range random.IntN(8) {
			text += string(letters[random.IntN(len(letters))])
		}
		texts = append(texts, text)
		records = append(records,
			map[string]any{"key": text, "valueText": text, "headers": []map[string]string{{"name": "h" + text, "value": text}}},
			map[string]any{"value": []string{text}})
	}

	body, _ := json.MarshalIndent(map[string]any{"records": records}, "", "\t")
	e := newEnv(t).unchecked()
	e.doJSON("POST", e.createTopic("t")+"/batches", string(body)).wantStatus(200)

	hasFormula := func(file []byte, separator rune) bool {
		return slices.ContainsFunc(cellsOf(string(file), separator), func(cell string) bool {
			return strings.IndexAny(strings.TrimLeft(cell, " \t"), signs) == 0
		})
	}

	unguarded := e.get(exportPath + "?escape=none").wantStatus(200).body
	file := e.get(exportPath + "?escape=spreadsheet").wantStatus(200).body
	byDefault := e.get(exportPath).wantStatus(200).body
	for _, separator := range ",;\t" {
		if hasFormula(byDefault, separator) {
			t.Errorf("split at %q: got a formula by default, want none", separator)
		}
		if !hasFormula(unguarded, separator) {
			t.Errorf("split at %q: got no formula with escape=none, want the test's data to have some", separator)
		}
		if hasFormula(file, separator) {
			t.Errorf("split at %q: got a formula with escape=spreadsheet, want none", separator)
		}
	}

	rows, err := csv.NewReader(bytes.NewReader(file)).ReadAll()
	if err != nil || len(rows) != 1+len(records) {
		t.Fatalf("got %d rows and error %v, want %d rows", len(rows), err, 1+len(records))
	}

	bare := strings.NewReplacer("'", "", "\r", "") // package csv drops the CR of a CRLF
	for i, text := range texts {
		var value []string
		if err := json.Unmarshal([]byte(rows[2+2*i][6]), &value); err != nil || value[0] != text ||
			bare.Replace(rows[1+2*i][6]) != bare.Replace(text) {
			t.Errorf("got %q as text and %q as JSON, want both to keep %q", rows[1+2*i][6], rows[2+2*i][6], text)
		}
	}

	wantExactCSV(t, byDefault, texts)
}

// wantExactCSV checks that an export has two rows for each text. The first has it as its key, value and header, and the
// second in a JSON array.
func wantExactCSV(t *testing.T, file []byte, texts []string) {
	t.Helper()
	// Package csv drops the CR of a CRLF, even within quotes.
	const carriageReturn = "<CR>"
	protected := strings.NewReplacer("]\"\r\n", "]\"\n", "headers\r\n", "headers\n", "\r", carriageReturn).Replace(string(file))
	rows, err := csv.NewReader(strings.NewReader(protected)).ReadAll()
	if err != nil || len(rows) != 1+2*len(texts) {
		t.Fatalf("got %d rows and error %v, want %d rows", len(rows), err, 1+2*len(texts))
	}

	decode := func(cell string, isBase64 bool) string {
		if !isBase64 {
			return strings.ReplaceAll(cell, carriageReturn, "\r")
		}
		data, err := base64.StdEncoding.DecodeString(cell)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}

	for i, text := range texts {
		row := rows[1+2*i]
		var headers []openapi.Header
		var array []string
		if err := errors.Join(json.Unmarshal([]byte(row[8]), &headers), json.Unmarshal([]byte(rows[2+2*i][6]), &array)); err != nil {
			t.Fatal(err)
		}

		got := []string{decode(row[3], false) + decode(row[4], true), decode(row[6], row[5] == "base64"), headers[0].Value, array[0]}
		expectEqual(t, []string{text, text, text, text}, got)
	}
}

// Only what could run as a formula changes its encoding, and nothing is cut off.
func TestDefaultCSVEncodesOnlyFormulas(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	long := strings.Repeat("x", 40_000)
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[`+
		`{"key":"+15550100","valueText":"x;=4+4","contentType":"text/plain;=4+4"},`+
		`{"key":"'anna","valueText":"a; b - c\nd","contentType":"text/plain; charset=utf-8"},`+
		`{"value":{"a": "x; y", "b": -1}},`+
		`{"value":{"a": "x;=4+4`+long+`"}}]}`).wantStatus(200)

	want := csvHeader + strings.Join([]string{
		`0,0,T,,"KzE1NTUwMTAw",base64,"eDs9NCs0","text/plain;'=4+4","[]"`,
		`0,1,T,"'anna",,text,"a; b - c` + "\n" + `d","text/plain; charset=utf-8","[]"`,
		`0,2,T,,,json,"{""a"": ""x; y"", ""b"": -1}",,"[]"`,
		`0,3,T,,,json,"{""a"":""x\u003b=4+4` + long + `""}",,"[]"` + "\r\n",
	}, "\r\n")
	expectEqual(t, want, anyTime.ReplaceAllString(string(e.get(exportPath).wantStatus(200).body), "T"))
}

// The export ends before the first record that arrived at that time.
func TestExportUntilATime(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	var today atomic.Int64
	e := newEnvWithStore(t, memory.Open(memory.Options{Now: func() time.Time { return day(int(today.Load())) }}))
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)

	for n := 1; n <= 3; n++ {
		today.Store(int64(n))
		for partition := range 2 { // their own timestamps do not count
			e.doJSON("POST", fmt.Sprintf("/topics/t/partitions/%d/batches", partition),
				`{"records":[{"value":1,"timestamp":"2020-01-01T00:00:00Z"}]}`).wantStatus(200)
		}
	}

	at := func(n int) string { return day(n).Format(time.RFC3339) }
	wantExport := func(query, want string) string {
		t.Helper()
		got, cursor := exportedOffsets(e, query)
		head := e.do("HEAD", exportPath+"?"+query, "").wantStatus(200).header.Get("Next-Cursor")
		if got != want {
			t.Errorf("%s: got records %q, want %q", query, got, want)
		}
		if head != cursor {
			t.Errorf("%s: Next-Cursor of HEAD = %s, want %s as for GET", query, head, cursor)
		}
		return cursor
	}

	second := wantExport("from="+at(2)+"&until="+at(3), "0:1 1:1")
	wantExport("cursor="+second, "0:2 1:2")
	wantExport("until=2026-01-02T01:00:00+01:00", "0:0 1:0")
	wantExport("until="+url.QueryEscape("2026-01-02 00:00:00.001 +0000 UTC"), "0:0 0:1 1:0 1:1")
	wantExport("until=0001-01-01T00:00:00Z", "")
	wantExport("from=latest&until="+at(2), "")
	if end := wantExport("cursor="+second+"&until="+at(1), ""); end != second {
		t.Errorf("until before the cursor: Next-Cursor = %s, want %s, or the next export repeats records", end, second)
	}
	if wantExport("until="+at(9), "0:0 0:1 0:2 1:0 1:1 1:2") != wantExport("from=latest", "") {
		t.Error("until in the future and from=latest give different cursors, want the current end for both")
	}

	e.get(exportPath + "?from=" + at(3) + "&until=" + at(2)).wantProblem(malformed)
	for _, until := range []string{"2026-01-02", "yesterday", "1767312000", ""} {
		p := e.get(exportPath + "?until=" + until).wantProblem(malformed)
		if !strings.Contains(p.Detail, "2026-01-02T03:04:05Z") {
			t.Errorf("until=%q: detail = %q, want an example of a valid time", until, p.Detail)
		}
	}
}
