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
