package codec

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
)

const multipartType = "multipart/form-data"

const recordLines = `{"value":1}` + "\n" + `{"value":2}` + "\n"

func filePart(content string) string {
	return "Content-Disposition: form-data; name=\"file\"; filename=\"a\"\r\nContent-Type: application/octet-stream\r\n\r\n" + content
}

func fieldPart(name, content string) string {
	return "Content-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + content
}

func multipartForm(parts ...string) string {
	const boundary = "--------------------------6f1c2d"
	return boundary + "\r\n" + strings.Join(parts, "\r\n"+boundary+"\r\n") + "\r\n" + boundary + "--\r\n"
}

func TestFormsWithABatchAreRefused(t *testing.T) {
	longRecords := strings.Repeat(`{"value":1},`, sniffBytes) + `{"value":1}`
	for name, body := range map[string]string{
		"a file":                     multipartForm(filePart(intactBatch + "\n")),
		"a field":                    multipartForm(fieldPart("data", intactBatch)),
		"only the records":           multipartForm(fieldPart("records", `[{"value":1}]`)),
		"without a sequence":         multipartForm(filePart(`{"records":[{"valueText":"a"}]}`)),
		"with its sequence last":     multipartForm(filePart(`{"records":[` + longRecords + `],"pid":0,"epoch":0,"baseSeq":0}`)),
		"of a tombstone":             multipartForm(filePart(`{"pid":0,"epoch":0,"baseSeq":0,"records":[{"key":"a"}]}`)),
		"with a byte order mark":     multipartForm(filePart("\ufeff" + intactBatch)),
		"with a trailing comma":      multipartForm(filePart(`{"records":[{"value":1},]}`)),
		"in NDJSON":                  multipartForm(filePart(recordLines)),
		"in the binary format":       multipartForm(filePart(exampleBinaryBatch())),
		"after many fields":          multipartForm(append(slices.Repeat([]string{fieldPart("tag", "a")}, 20), filePart(intactBatch))...),
		"after a long field":         multipartForm(fieldPart("note", strings.Repeat("x", 2*sniffBytes)), filePart(intactBatch)),
		"with the headers from .NET": multipartForm("Content-Type: text/plain\r\nContent-Disposition: form-data; name=f; filename=a\r\n\r\n" + recordLines),
	} {
		if err := rawBatchError(body, multipartType); err == nil || !strings.Contains(err.Error(), "instead of -F") {
			t.Errorf("%s: got %v, want a refusal that says what to use instead of -F", name, err)
		}
	}
}

func TestOtherFormsAreStored(t *testing.T) {
	for name, body := range map[string]string{
		"an image":                     multipartForm(fieldPart("title", "records"), filePart("\x89PNG\r\n\x1a\n\x00")),
		"an empty file":                multipartForm(filePart("")),
		"a table of sequences":         multipartForm(filePart("pid,epoch,baseSeq,records\n1,0,0,3\n")),
		"a log that quotes a batch":    multipartForm(filePart("could not send " + intactBatch)),
		"an object that has a batch":   multipartForm(filePart(`{"request":` + intactBatch + `}`)),
		"a report":                     multipartForm(filePart(`{"records":3}`)),
		"an export":                    multipartForm(filePart(`{"records":[{"id":1,"value":2}]}`)),
		"other lines of JSON":          multipartForm(filePart(`{"id":1}` + "\n" + `{"id":2}`)),
		"a field with a list of tags":  multipartForm(fieldPart("tags", `[{"value":"red"},{"value":"blue"}]`)),
		"a mail with a batch attached": multipartForm("Content-Disposition: attachment; filename=a\r\n\r\n" + intactBatch),
		"a comment in SQL":             "-- a batch\r\n\r\n" + intactBatch,
		"only dashes":                  "--",
	} {
		if err := rawBatchError(body, multipartType); err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	}
}

func TestRecordKeyDeclaresAnUploadedListToBeOneValue(t *testing.T) {
	body := []byte(multipartForm(filePart(recordLines)))
	if _, err := RawBatch(body, []string{"key"}, place.Type{Field: multipartType, Media: multipartType}); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}
