package bucket_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A request counts as successful only if the response has the provider's expected headers or body, so a proxy's bare
// 200 is not enough.
func TestUnconfirmedSuccessIsARetryableError(t *testing.T) {
	t.Parallel()
	for name, respond := range map[string]http.HandlerFunc{
		"an empty 200": plainError(200, ""),
		"an empty 201": plainError(201, ""),
		"other JSON":   plainError(200, `{"status":"ok"}`),
		"an error":     plainError(200, "<Error><Code>InternalError</Code></Error>"),
		"half a list":  plainError(200, "<ListBucketResult><Name>logs</Name>"),
		"a web page": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Etag", `"1"`)
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			fmt.Fprint(w, "<html><body>Back soon</body></html>")
		},
	} {
		for _, b := range []bucket.Bucket{
			openS3Stub(t, bucket.S3Options{Getenv: keys}, respond),
			openCloudStub(t, "gs", respond),
			openCloudStub(t, "az", respond),
		} {
			ctx := t.Context()
			results := map[string]error{
				"Create": b.Create(ctx, "log/1", []byte("slot")),
				"Upload": b.Upload(ctx, "base/1", strings.NewReader("base"), 4),
				"Delete": b.Delete(ctx, "log/1"),
			}

			_, results["List"] = b.List(ctx, "log/", "", 1)
			_, _, results["Get"] = b.Get(ctx, "log/1")
			for call, err := range results {
				if err == nil || errors.Is(err, bucket.ErrRefused) || errors.Is(err, bucket.ErrMissing) ||
					errors.Is(err, bucket.ErrExists) {
					t.Errorf("%s at %s, with %s as the response: got %v, want a retryable error", call, b, name, err)
				}
			}
		}
	}
}

func TestGoogleMustConfirmWhatWasSent(t *testing.T) {
	t.Parallel()
	for made, message := range map[string]string{
		`{"name":"a/b/log/2","size":"4"}`:                  "not as Google",
		`{"name":"a/b/log/1","size":"0"}`:                  "other content",
		`{"name":"a/b/log/1","size":"4","md5Hash":"AAAA"}`: "other content",
	} {
		wantMessage(t, openCloudStub(t, "gs", plainError(200, made)).Create(t.Context(), "log/1", []byte("slot")), message)
	}
}

func TestObjectWithoutAnETagIsNamed(t *testing.T) {
	t.Parallel()
	b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "binary/octet-stream")
		fmt.Fprint(w, "slot")
	})

	_, _, err := b.Get(t.Context(), "log/1")

	wantMessage(t, err, "the object has no ETag")
}
