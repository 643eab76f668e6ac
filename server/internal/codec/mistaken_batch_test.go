package codec

import (
	"bytes"
	"encoding/json/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
)

const intactBatch = `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`

// damagedBatches has bodies by the cause that their refusal must name.
var damagedBatches = map[string][]string{
	"form-encoded": {
		"pid=0&epoch=0&baseSeq=0&records=value&records=value",
		"baseSeq=0&epoch=0&pid=0",
		"records=key&records=value",
		"expectedOffset=2&records=value",
		"records%5B0%5D%5Bvalue%5D=a",
		"records=%5Bobject+Object%5D",
		"records=System.Object%5B%5D",
		`records=[{"value":1}]`,
		url.QueryEscape(intactBatch),
	},
	"quotes": {
		`'{pid:0,epoch:0,baseSeq:0,records:[{value:a}]}'`,
		`{records:[{value:a}]}`,
		`'{pid:`,
		`'{records:`,
		"'" + intactBatch + "'",
		`{'records': [{'value': None}]}`,
		`{“records”:[{“value”:1}]}`,
		`{:records=>[{:value=>1}]}`,
		`{records=[{value=a}], pid=0}`,
		`@{pid=0; epoch=0; baseSeq=0; records=System.Object[]}`,
	},
	"not valid JSON": {
		`{"pid":,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`,
		`{"pid":${PID},"epoch":0,"baseSeq":${SEQ},"records":[{"value":"a"}]}`,
		"// An example\n" + intactBatch,
		"```json\n" + intactBatch + "\n```",
		`{"records":$RECORDS}`,
		`{"topic":"t","records":[{"value":"a"},]}`,
		"\ufeff{\r\n  \"records\": [\r\n    {\"value\": 1},\r\n  ]\r\n}",
		`{\"records\":[{\"value\":1}]}`,
		`{"records":[` + strings.Repeat(`{"value":1},`, sniffBytes),
	},
	"trailing comma":       {`{"records":[{"value":1},]}`, `{"records":[{"value":1}],}`},
	"empty shell variable": {`{"records":}`, `{"records":[{"value":}]}`},
	"something follows":    {intactBatch + "\n" + intactBatch},
	"UTF-16":               {"\xff\xfe" + strings.Join(strings.Split(intactBatch, ""), "\x00") + "\x00"},
	"encoded twice":        {`"{\"records\":[{\"value\":1}]}"`},
}

func TestDamagedBatchesAreRefused(t *testing.T) {
	for cause, bodies := range damagedBatches {
		for _, body := range bodies {
			if _, err := RawBatch([]byte(body), nil, place.Type{}); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%.80q: got %v, want a refusal with %q", body, err, cause)
			}
		}
	}
}

func TestOrdinaryValuesAreNotTakenForBatches(t *testing.T) {
	for _, body := range []string{
		"", "closed", "records", "records=3", "records=values", "name=anna&records=3", "pid=4711&state=running",
		"pid=4711&epoch=1790000000&records=3", "pid=1 epoch=0 baseSeq=5 records=3", "pid,epoch,baseSeq,records\n1,0,0,3",
		"records:\n- value: 1\n", "could not send " + intactBatch, "GET /batches?pid=0&epoch=0&baseSeq=0",
		`{"pid":4711,"epoch":1790000000}`, `{pid:4711,state:running}`, `{name: anna, records: [1, 2]}`,
		`{"request":` + intactBatch + `}`, `{"request":` + intactBatch + `,}`, `{"pid":1}` + "\n" + `{"pid":2}`,
		"{user} has 3 records: [a, b, c]", "\x00\x01records\xff",
		`{"value":17}`, `{"key":"a","value":17}` + "\n", `[]`, `[{}]`, `[1,2]`, `[{"key":"a"},{"key":"b"}]`,
		`[{"value":1}] was rejected`,
		`[{"value":1,"unit":"kWh"}]`, `[{"value":1},{"unit":"kWh"}]`, `{"value":1}` + "\n" + `{"id":2}`, `{"value":1} and more`,
		`{"value":NaN}`, "// " + `{"value":1}{"value":2}`, "OL", "OLD", "\x1f\x8b\x07 is not gzip",
	} {
		if b, err := RawBatch([]byte(body), nil, place.Type{}); err != nil || b.Count != 1 {
			t.Errorf("%q: got %d records and %v, want one record", body, b.Count, err)
		}
	}
}

func rawBatchError(body, media string) error {
	_, err := RawBatch([]byte(body), nil, place.Type{Field: media, Media: media})
	return err
}

func compress(t testing.TB, coding, text string) string {
	t.Helper()
	if coding == "zstd" {
		w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		return string(w.EncodeAll([]byte(text), nil))
	}

	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write([]byte(text))
	w.Close()
	return out.String()
}

func TestEachRuleIsTheFirstToMatchItsExample(t *testing.T) {
	d := newDecoder(nil)
	defer d.release()
	for i, rule := range mistakenBatchRules {
		body := d.inspect([]byte(rule.example))
		first := slices.IndexFunc(mistakenBatchRules, func(r mistakenBatchRule) bool { return r.matches(body) })
		if first != i {
			t.Errorf("%q is the example of rule %d, but the first match is %d", rule.example, i, first)
		}
		if err := rawBatchError(rule.example, place.MediaBytes); (err == nil) != rule.onlyUntyped {
			t.Errorf("%q with a chosen media type: got %v, want accepted: %t", rule.example, err, rule.onlyUntyped)
		}
	}
}

func TestBatchesWithoutTheirHeadersAreRefused(t *testing.T) {
	const lines = `{"key":"a","value":{"n":1}}` + "\n" + `{"valueText":"b","headers":[]}` + "\n"
	binary, err := LinesBatch([]byte(lines))
	if err != nil {
		t.Fatal(err)
	}

	for header, bodies := range map[string][]string{
		"Content-Type: application/x-ndjson": {
			lines, strings.ReplaceAll(lines, "\n", ""), strings.ReplaceAll(lines, "\n", ",\r\n\r\n"), "\ufeff" + lines + `{"val`,
			"\xff\xfe" + strings.Join(strings.Split(lines, ""), "\x00") + "\x00",
			`{"valueText":"` + strings.Repeat("x", 5*sniffBytes) + `"}` + "\n" + lines, strings.Repeat(lines, 10_000),
			"// exported today\n" + lines, "```json\n" + lines + "```", `{"value": NaN}` + "\n" + `{"value": [-Infinity]}`,
		},
		"Content-Type: application/json": {
			`[{"value":1}]`, "[\n  {\n    \"value\": 1\n  },\n  {\"value\": null}\n]\n",
		},
		"Content-Type: application/vnd.oncelog.batch": {string(binary.Bytes[:len(binary.Bytes)-1])},
	} {
		for _, body := range bodies {
			for _, media := range []string{"", place.MediaForm, "text/plain"} {
				if err := rawBatchError(body, media); err == nil || !strings.Contains(err.Error(), header) {
					t.Errorf("%.80q as %q: got %v, want a refusal with %q", body, media, err, header)
				}
			}

			for _, coding := range []string{"gzip", "zstd"} {
				err := rawBatchError(compress(t, coding, body), "")
				if err == nil || !strings.Contains(err.Error(), header) ||
					!strings.Contains(err.Error(), "Content-Encoding: "+coding) {
					t.Errorf("%.80q in %s: got %v, want a refusal that names both headers", body, coding, err)
				}
			}

			if _, err := RawBatch([]byte(body), []string{"key"}, place.Type{}); err != nil {
				t.Errorf("%.80q with a Record-Key: got %v, want no error", body, err)
			}
		}
	}
}

func TestCompressedBodiesAreJudgedByTheirContents(t *testing.T) {
	long := `{"records":[` + strings.Repeat(`{"value":1},`, decompressedHeadBytes) + `{"value":1}]}`
	for _, coding := range []string{"gzip", "zstd"} {
		for _, body := range []string{intactBatch, long} {
			err := rawBatchError(compress(t, coding, body), place.MediaForm)
			if err == nil || !strings.Contains(err.Error(), "Content-Encoding: "+coding) ||
				strings.Contains(err.Error(), "damaged") {
				t.Errorf("%.40q in %s: got %v, want a refusal for the missing header", body, coding, err)
			}
		}

		for _, file := range []string{"", "a log file\n", `{"value":17}`, strings.Repeat(`{"id":1}`+"\n", 100_000)} {
			if err := rawBatchError(compress(t, coding, file), ""); err != nil {
				t.Errorf("%.40q in %s: got %v, want no error", file, coding, err)
			}
		}
	}

	curlD := strings.NewReplacer("\x00", "", "\r", "", "\n", "")
	for _, body := range []string{compress(t, "gzip", intactBatch), compress(t, "zstd", intactBatch), "OL\x01\x00\x07"} {
		if err := rawBatchError(curlD.Replace(body), place.MediaForm); err == nil ||
			!strings.Contains(err.Error(), "--data-binary") {
			t.Errorf("%q, which curl -d has damaged: got %v, want a refusal that names --data-binary", body, err)
		}
	}
}

func TestGzipFileMayBePaddedWithZeros(t *testing.T) {
	file := compress(t, "gzip", "a log file\n")
	splitBatch := compress(t, "gzip", `{"value":1}`) + compress(t, "gzip", `{"value":2}`)
	wrongChecksum := file[:len(file)-8] + "1234" + file[len(file)-4:]
	refused := map[string]string{splitBatch: "NDJSON", wrongChecksum: "damaged", file + "other data": "damaged"}

	for _, zeros := range []int{0, 1, 10, 10240} {
		padding := strings.Repeat("\x00", zeros)
		for _, body := range []string{file, file + file, compress(t, "gzip", "")} {
			if err := rawBatchError(body+padding, ""); err != nil {
				t.Errorf("%q and %d zeros: got %v, want no error", body, zeros, err)
			}
		}

		for body, cause := range refused {
			if err := rawBatchError(body+padding, ""); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%q and %d zeros: got %v, want a refusal with %q", body, zeros, err, cause)
			}
		}
	}
}

// An intact binary batch that is sent with another media type is refused.
func TestBinaryBatchIsRecognisedByItsChecksum(t *testing.T) {
	intact := exampleBinaryBatch()
	for _, media := range []string{"", place.MediaBytes, "application/x-binary"} {
		if err := rawBatchError(intact, media); err == nil || !strings.Contains(err.Error(), "vnd.oncelog.batch") {
			t.Errorf("as %q: got %v, want a refusal that names the media type", media, err)
		}
	}

	for _, similar := range []string{binaryBatchMagic, intact[:len(intact)-1] + "x", intact + "x"} {
		if err := rawBatchError(similar, place.MediaBytes); err != nil {
			t.Errorf("%q: got %v, want no error", similar, err)
		}
	}
}

func BenchmarkRawBatch(b *testing.B) {
	for name, body := range map[string]string{
		"text":   strings.Repeat("v", 1024),
		"object": `{"id":1,"text":"` + strings.Repeat("v", 1000) + `"}`,
		"array":  "[" + strings.Repeat(`{"id":1},`, 110) + "1]",
	} {
		b.Run(name, func(b *testing.B) {
			value := []byte(body)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := RawBatch(value, nil, place.Type{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// FuzzCheckNotBatch checks that every refusal can be sent as a problem, and that no text is refused once it is the
// field of an ordinary JSON object.
func FuzzCheckNotBatch(f *testing.F) {
	for _, bodies := range damagedBatches {
		for _, body := range bodies {
			f.Add(body)
		}
	}

	for _, rule := range mistakenBatchRules {
		f.Add(rule.example)
		f.Add(compress(f, "gzip", rule.example))
		f.Add(compress(f, "zstd", rule.example))
	}

	f.Fuzz(func(t *testing.T, body string) {
		err := rawBatchError(body, "")
		if err != nil && (problem.CodeOf(err) != problem.CodeUnsupportedMediaType || !utf8.ValidString(err.Error())) {
			t.Errorf("got the refusal %q, want unsupported-media-type in valid UTF-8", err)
		}
		if wrapped, err := json.Marshal(map[string]string{"message": body}); err == nil &&
			rawBatchError(string(wrapped), "") != nil {
			t.Errorf("%s was refused, want it accepted", wrapped)
		}
	})
}
