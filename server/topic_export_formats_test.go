package server_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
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
		plain, packed := e.get(path+"?"+c.query).wantStatus(200), e.get(path+".gz?"+c.query, "Accept-Encoding: gzip").wantStatus(200)
		if got, err := gunzip(packed.body); err != nil || !bytes.Equal(got, plain.body) {
			t.Errorf("%v: %d bytes instead of %d, %v", c, len(got), len(plain.body), err)
		}

		head := e.do("HEAD", path+".gz?"+c.query, "").wantStatus(200)
		for name, want := range map[string]string{
			"Content-Type": "application/gzip", "Content-Encoding": "", "Next-Cursor": plain.header.Get("Next-Cursor"),
			"Content-Disposition": `attachment; filename="t.` + c.format + `.gz"`,
		} {
			if packed.header.Get(name) != want || head.header.Get(name) != want {
				t.Errorf("%v: %s is %q, and after HEAD %q", c, name, packed.header.Get(name), head.header.Get(name))
			}
		}
	}
	e.get("/topics/nowhere/export.csv.gz").wantProblem("unknown-topic")
}

// TestEveryCutOfACompressedExportIsNoticed includes the cuts between two pages.
func TestEveryCutOfACompressedExportIsNoticed(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, newPagedStore())
	fillPartition(e, e.createTopic("t"), 3, 1)
	file := e.get(exportPath + ".gz").wantStatus(200).body
	for n := range file {
		if _, err := gunzip(file[:n]); err == nil {
			t.Errorf("%d of %d bytes look complete", n, len(file))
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
		_, _, answers, _ := e.server.MemoryHeld()
		held <- answers
		return nil
	})

	e.get(exportPath).wantStatus(200)
	e.get(exportPath + ".gz").wantStatus(200)
	if plain, packed := <-held, <-held; packed-plain != codec.GzipMemory {
		t.Errorf("a page counts as %d bytes, and as %d with a compressor", plain, packed)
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

	if got := anyTime.ReplaceAllString(string(e.unchecked().get(exportPath+"?escape=spreadsheet").wantStatus(200).body),
		"T"); got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// TestRowsFitIntoACellOfExcel: Excel would put the rest into new rows, where any character can begin a formula.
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
			t.Errorf("a line has %d characters: %.50s", n, line)
		}
	}

	rows, err := csv.NewReader(bytes.NewReader(file)).ReadAll()
	if err != nil || len(rows) != len(records)+2 || rows[len(rows)-1][6] != fits {
		t.Fatalf("%d rows, or the last is not whole: %v", len(rows), err)
	}

	for _, row := range rows[1 : len(rows)-1] {
		if !strings.HasSuffix(row[6], "… (cut off)") || !utf8.ValidString(row[6]) || !strings.HasPrefix(row[8], "[") {
			t.Errorf("the record %s does not say that it is cut off, or has lost its headers", row[1])
		}
	}
}

// cellsOf splits a file as a spreadsheet does: quotes count only at the start of a cell, and the cell goes on after them.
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

// TestNoSpreadsheetFindsAFormula stores random texts in every part of a record, and splits the export in three ways.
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
	unguarded, file := e.get(exportPath+"?escape=none").wantStatus(200).body, e.get(exportPath+"?escape=spreadsheet").wantStatus(200).body
	for _, separator := range ",;\t" {
		if !hasFormula(unguarded, separator) || hasFormula(file, separator) {
			t.Errorf("split at %q, there is a formula with the guard, or none without it", separator)
		}
	}

	rows, err := csv.NewReader(bytes.NewReader(file)).ReadAll()
	if err != nil || len(rows) != 1+len(records) {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	bare := strings.NewReplacer("'", "", "\r", "") // package csv drops the CR of a CRLF
	for i, text := range texts {
		var value []string
		if err := json.Unmarshal([]byte(rows[2+2*i][6]), &value); err != nil || value[0] != text ||
			bare.Replace(rows[1+2*i][6]) != bare.Replace(text) {
			t.Errorf("%q became %q and %q", text, rows[1+2*i][6], rows[2+2*i][6])
		}
	}
}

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
	is := func(query, want string) string {
		t.Helper()
		got, cursor := exported(e, query)
		if head := e.do("HEAD", exportPath+"?"+query, "").wantStatus(200).header.Get("Next-Cursor"); got != want ||
			head != cursor {
			t.Errorf("%s: %q, want %q; it ends at %s, and HEAD says %s", query, got, want, cursor, head)
		}
		return cursor
	}

	second := is("from="+at(2)+"&until="+at(3), "0:1 1:1")
	is("cursor="+second, "0:2 1:2")
	is("until=2026-01-02T01:00:00+01:00", "0:0 1:0")
	is("until="+url.QueryEscape("2026-01-02 00:00:00.001 +0000 UTC"), "0:0 0:1 1:0 1:1")
	is("until=0001-01-01T00:00:00Z", "")
	is("from=latest&until="+at(2), "")
	if end := is("cursor="+second+"&until="+at(1), ""); end != second {
		t.Error("a time before the cursor leads back, so the next export repeats records")
	}
	if is("until="+at(9), "0:0 0:1 0:2 1:0 1:1 1:2") != is("from=latest", "") {
		t.Error("a time in the future is not the present end")
	}

	e.get(exportPath + "?from=" + at(3) + "&until=" + at(2)).wantProblem(malformed)
	for _, until := range []string{"2026-01-02", "yesterday", "1767312000", ""} {
		if p := e.get(exportPath + "?until=" + until).wantProblem(malformed); !strings.Contains(p.Detail, "2026-01-02T03:04:05Z") {
			t.Errorf("%q: %s", until, p.Detail)
		}
	}
}
