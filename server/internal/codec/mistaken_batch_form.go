package codec

import (
	"bytes"
	"regexp"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/place"
)

// maxInspectedParts bounds the work for a multipart form that has very many parts.
const maxInspectedParts = 32

const batchInsideForm = "the body is a multipart form that contains a batch; send the batch itself as the body " +
	"(with curl, use --data-binary @FILE instead of -F), and add the Content-Type of its format, such as " + MediaJSON

// These patterns are matched against the headers of a part.
var (
	formPartHeaders      = regexp.MustCompile(`(?im)^Content-Disposition: *form-data`)
	fileOrRecordsHeaders = regexp.MustCompile(`(?i); *(filename\*?=|name="?records"?(;|\r|$))`)
)

// isFormWithBatch reports whether body is a multipart form with a batch in one of its parts, as curl -F and the
// files= of Python's requests send it. A form with other contents is a valid value.
//
// It takes the boundary from the body's first line, because a Content-Type that was set by hand lacks it. It does not
// use mime/multipart, which would copy the parts outside of the server's memory budget.
func (d *decoder) isFormWithBatch(body []byte, untyped bool) bool {
	if !bytes.HasPrefix(body, []byte("--")) {
		return false
	}

	boundary, rest, _ := bytes.Cut(body, []byte("\r\n"))
	for range maxInspectedParts {
		var part []byte
		part, rest, _ = bytes.Cut(rest, boundary)
		headers, content, _ := bytes.Cut(part, []byte("\r\n\r\n"))
		headers = headers[:min(len(headers), sniffBytes)]
		if !formPartHeaders.Match(headers) {
			return false
		}

		// An ordinary field may well have a list such as [{"value":"red"}], so it is judged like a typed body.
		isUntypedPart := untyped && fileOrRecordsHeaders.Match(headers)
		if d.isBatchPart(bytes.TrimSuffix(content, []byte("\r\n")), isUntypedPart) {
			return true
		}
	}
	return false
}

// isBatchPart reports whether the content of a form's part is a batch. It applies the rules for a whole body, except
// that a JSON object needs more than a field "records", which many uploaded reports and exports have.
func (d *decoder) isBatchPart(content []byte, untyped bool) bool {
	if shapeOfObject(content) != shapeJSONBatch {
		return d.explainMistakenBatch(content, untyped) != ""
	}

	var object struct {
		BaseSeq jsontext.Value `json:"baseSeq"`
		Records jsontext.Value `json:"records"`
	}
	if json.Unmarshal(place.TrimBOM(content), &object, place.Lenient) != nil {
		return false
	}
	return object.BaseSeq != nil || d.shapeOfRecordList(object.Records) == shapeRecordArray
}
