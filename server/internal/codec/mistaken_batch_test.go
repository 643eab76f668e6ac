package codec

import (
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-json-experiment/json"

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
		"--x\r\nContent-Disposition: form-data; name=\"baseSeq\"\r\n\r\n0\r\n--x--\r\n",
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
			if _, err := RawBatch([]byte(body), nil, ""); err == nil || !strings.Contains(err.Error(), cause) {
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
	} {
		if b, err := RawBatch([]byte(body), nil, ""); err != nil || b.Count != 1 {
			t.Errorf("%q: got %d records and %v, want one record", body, b.Count, err)
		}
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
	f.Fuzz(func(t *testing.T, body string) {
		err := rejectIfLooksLikeBatch([]byte(body))
		if err != nil && (problem.CodeOf(err) != problem.CodeUnsupportedMediaType || !utf8.ValidString(err.Error())) {
			t.Errorf("the refusal is %q", err)
		}
		if wrapped, err := json.Marshal(map[string]string{"message": body}); err == nil && rejectIfLooksLikeBatch(wrapped) != nil {
			t.Errorf("%s is refused", wrapped)
		}
	})
}
