package page

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/store/batch"
)

// checkDecodersAgree fails unless the fast path either declines the body, or gives the same result as the general
// decoder. It reports whether the fast path accepted the body.
func checkDecodersAgree[T any](t *testing.T, body []byte) bool {
	t.Helper()
	var fast, general, untouched T
	own := bytes.Clone(body)
	if s := newBytesScanner(own); !s.decodeFastPath(&fast) {
		if !bytes.Equal(own, body) || !reflect.DeepEqual(fast, untouched) {
			t.Fatalf("the fast path has declined %.300q, but has modified the body or the result", body)
		}
		return false
	}

	clear(own) // the client uses this memory for the next response
	if err := decodeSlowPath(body, &general); err != nil || !reflect.DeepEqual(fast, general) {
		t.Fatalf("the fast path's result differs from the general decoder's (error %v) for %.2000q", err, body)
	}
	return true
}

// everyForm returns a batch with each kind of key and value.
func everyForm() []byte {
	texts := []string{
		"", "a", "seven c", "8 chars.", `"`, `\`, `ends with \`, `{"a":"b\n"}`, "\b\f\n\r\t/", "\x00\x1b\x7f",
		"é世界😀\u2028\ufffd<&>",
		"é\"\x01世\\", "null", `],"nextOffset":1}`, "\ufeff{ \"a\": 1 }", strings.Repeat("long é\"", 3000),
	}

	var b batch.Builder
	add := func(r batch.Record) {
		r.Timestamp = []int64{batch.NoTimestamp, batch.NoTimestamp, 0, 1_700_000_000_123, batch.MaxTimestamp}[b.Len()%5]
		b.Add(&r)
	}

	add(batch.Record{})
	for _, text := range texts {
		v := []byte(text)
		add(batch.Record{Key: v, KeyForm: batch.FormText})
		add(batch.Record{Key: v, KeyForm: batch.FormText, Value: v, ValueForm: batch.FormText})
		add(batch.Record{Key: v, KeyForm: batch.FormBytes, Value: []byte(text + "\xff"), ValueForm: batch.FormBytes})
		short := text[:min(len(text), 24)]
		add(batch.Record{
			Value: v, ValueForm: batch.FormBytes, Headers: []batch.Header{{Name: "h" + short, Value: short}, {Name: "h" + short}},
		})
		for _, media := range []string{"", "text/plain", "application/json", `image/png; a="b"`} {
			add(batch.Record{Value: v, ValueForm: batch.FormRaw, ContentType: media})
		}
	}

	for _, v := range []string{
		`0`, `-1.5e+300`, `12345678901234567890123`, `true`, ` false`, `""`, `"\u00e9\ud83d\ude00"`, `[]`, "[null, 1]\n", ` null `,
		"\t{\r\n \"offset\": 1, \"value\": {\"headers\": [\"]}\"]}} ", strings.Repeat("[", 500) + strings.Repeat("]", 500),
	} {
		add(batch.Record{Value: []byte(v), ValueForm: batch.FormJSON})
	}
	return b.Encode().Bytes
}

// If the server's layout changes, results stay right, but reading becomes several times as slow. So this test also
// fails if the fast path declines a response.
func TestFastPathTakesWhatTheServerWrites(t *testing.T) {
	topic := served.Topics(t, 2, "t") + "/topics/t"
	defer http.DefaultClient.CloseIdleConnections()
	send := func(method, path, media string, body []byte) []byte {
		t.Helper()
		r, _ := http.NewRequestWithContext(t.Context(), method, topic+path, bytes.NewReader(body))
		r.Header.Set("Content-Type", media)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()

		text, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode > 299 {
			t.Fatalf("%s %s: got %v and the body %s, want a 2xx response", method, path, err, text)
		}
		return text
	}

	consumers := 0
	check := func(state string) {
		for _, values := range []string{"", "base64", "both", "exact"} {
			for _, query := range []string{"limit=1000", "offset=latest", "contains=a", "contains=nowhere"} {
				if values != "" {
					query += "&values=" + values
				}
				if body := send("GET", "/partitions/0/records?"+query, "", nil); !checkDecodersAgree[openapi.RecordList](t, body) {
					t.Errorf("%s, %s: the fast path declines %.300q", state, query, body)
				}
			}

			consumers++
			for _, member := range []string{"a", "b"} { // the second gets nothing
				claim := fmt.Appendf(nil, `{"member":%q,"maxPartitions":2,"limit":1000,"values":%q}`, member, values)
				body := send("POST", fmt.Sprintf("/consumers/c%d/claim", consumers), "application/json", claim)
				if !checkDecodersAgree[openapi.ClaimResponse](t, body) {
					t.Errorf("%s, %s: the fast path declines %.300q", state, claim, body)
				}
			}
		}
	}

	check("empty")
	send("POST", "/partitions/0/batches", batch.ContentType, everyForm())
	send("POST", "/partitions/1/batches", batch.ContentType, everyForm())
	check("whole")
	send("DELETE", "/partitions/0/records?before=3", "", nil)
	send("POST", "/partitions/0/erase", "application/json", []byte(`{"offsets":[5,6,40]}`))
	send("POST", "/close", "", nil)
	check("trimmed, erased and closed")
}

const (
	someRecords = `"records":[{"offset":0,"timestamp":"2026-01-02T03:04:05.678Z","key":"k\"é\u001b","valueText":"some\ttext, é","headers":[{"name":"h","value":"w"},{"name":"i","value":""}]},` +
		`{"offset":10,"timestamp":"","keyBase64":"","value": {"a":[1,null]} ,"valueBase64":"AA==","contentType":"a/b","headers":[]},{"offset":11,"timestamp":"","value":null,"headers":[]}]`
	someList   = `{` + someRecords + `,"nextOffset":12,"highWatermark":12,"earliestOffset":0,"closed":true}` + "\n"
	someClaims = `{"claims":[{"partition":1,"generation":2,` + someRecords + `,"nextOffset":12,"trimmed":0,"expiresAt":"x","done":"14-16","cursor":"AQ"}],"finished":true}` + "\n"
)

func TestDecodersAgreeOnDamagedResponses(t *testing.T) {
	if !checkDecodersAgree[openapi.RecordList](t, []byte(someList)) || !checkDecodersAgree[openapi.ClaimResponse](t, []byte(someClaims)) {
		t.Fatal("the fast path declines an undamaged response")
	}

	pieces := []string{
		"", `"`, `\`, `\u`, `\ud800`, `\x`, ",", "]", "}", " ", "\n", "\x00", "\xff", "\xc3", "0", "-", ".5", "null",
		"99999999999999999999",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, whole := range []string{someList, someClaims} {
		for at := range len(whole) + 1 {
			bodies := []string{whole[:at]}
			for _, piece := range pieces {
				bodies = append(bodies, whole[:at]+piece+whole[at:],
					whole[:at]+piece+whole[min(at+1+random.IntN(2), len(whole)):])
			}
			for _, body := range bodies {
				checkDecodersAgree[openapi.RecordList](t, []byte(body))
				checkDecodersAgree[openapi.ClaimResponse](t, []byte(body))
			}
		}
	}
}

func TestResponseArrivesInPieces(t *testing.T) {
	list := func(sizes ...int) string {
		var records []string
		for i, size := range sizes {
			records = append(records,
				fmt.Sprintf(`{"offset":%d,"timestamp":"","value":"%s","headers":[]}`, i, strings.Repeat("v", size)))
		}
		return `{"records":[` + strings.Join(records, ",") + `],"nextOffset":12,"highWatermark":12,"earliestOffset":0}`
	}

	small := list(slices.Repeat([]int{1, 300}, 500)...)
	s := jsonScanner{source: strings.NewReader(small), received: new(bytes.Buffer)}
	if !s.decodeFastPath(new(openapi.RecordList)) {
		t.Error("small records are not decoded as they arrive")
	}

	var used Decoder
	for _, body := range []string{
		small, list(1, 10*readAheadBytes, 1), small + strings.Repeat(" ", 4*readAheadBytes) + "x", small[:len(small)-1],
	} {
		var want openapi.RecordList
		errWant := decodeSlowPath([]byte(body), &want)
		for _, pieces := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			var got openapi.RecordList
			if err := used.Decode(pieces(strings.NewReader(body)), &got); (err == nil) != (errWant == nil) ||
				!reflect.DeepEqual(got, want) {
				t.Errorf("got %d records and %v, want %d and %v", len(got.Records), err, len(want.Records), errWant)
			}
		}
		broken := io.MultiReader(strings.NewReader(body), iotest.ErrReader(io.ErrClosedPipe))
		if err := new(Decoder).Decode(broken, new(openapi.RecordList)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("Decode on a broken connection: got %v, want %v", err, io.ErrClosedPipe)
		}
	}
}

// Another release or a proxy may order the fields differently, add some, or indent them.
func TestOtherLayoutsAreDecoded(t *testing.T) {
	var list openapi.RecordList
	body := `{ "nextOffset": 8, "records": [{"headers":[],"valueText":"v","offset":7,"new":1}] }`
	err := new(Decoder).Decode(strings.NewReader(body), &list)
	if err != nil || len(list.Records) != 1 || *list.Records[0].ValueText != "v" || list.NextOffset != 8 {
		t.Errorf("Decode = %+v, %v, want one record with the value v, and next offset 8", list, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(someList))
	f.Add([]byte(someClaims))
	f.Fuzz(func(t *testing.T, body []byte) {
		checkDecodersAgree[openapi.RecordList](t, body)
		checkDecodersAgree[openapi.ClaimResponse](t, body)
	})
}
