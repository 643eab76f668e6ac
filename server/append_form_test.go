package server_test

import (
	"mime/multipart"
	"strings"
	"testing"
)

// curl -F file=@batch.json wraps the batch in a form. As one record, it would be stored again by every retry.
func TestUploadedBatchIsRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")

	var body strings.Builder
	form := multipart.NewWriter(&body)
	file, err := form.CreateFormFile("file", "batch.json")
	if err != nil {
		t.Fatal(err)
	}
	file.Write([]byte(`{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`))
	form.Close()
	contentType := "Content-Type: " + form.FormDataContentType()

	e.do("POST", partition+"/batches", body.String(), contentType).wantProblemDetail("unsupported-media-type", "--data-binary")
	expectEqual(t, 0, len(e.readRecords(partition).Records))

	// The refusal names this route for those who do want to store the form.
	e.do("POST", "/topics/t/records", body.String(), contentType).wantStatus(200)
	expectEqual(t, 1, len(e.readRecords(partition).Records))
}

func TestBatchesRefusesFormsAndCompressedFilesByTheirType(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	body := gzipped(t, oneRecordBatch)

	for media, cause := range map[string]string{
		"multipart/form-data":                  "multipart form",
		"Multipart/Form-Data; boundary=x":      "multipart form",
		"application/octet-stream; boundary=x": "multipart form",
		"application/gzip":                     "Content-Encoding",
		"application/x-gzip":                   "Content-Encoding",
		"application/zstd":                     "Content-Encoding",
		"application/json+gzip":                "Content-Encoding",
		"application/zip":                      "compressed file",
		"application/x-bzip2":                  "compressed file",
	} {
		e.do("POST", partition+"/batches", body, "Content-Type: "+media).wantProblemDetail("unsupported-media-type", cause)
		e.do("POST", "/topics/t/records", body, "Content-Type: "+media).wantStatus(200)
	}
	expectEqual(t, 9, len(e.readRecords(partition).Records))

	// curl -d declares a form whatever it sends, and the other types are formats of their own.
	for _, media := range []string{"application/x-www-form-urlencoded", "multipart/mixed; boundary=x", "application/epub+zip"} {
		e.do("POST", partition+"/batches", "a=1", "Content-Type: "+media).wantStatus(200)
	}
}
