package bucket

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"slices"
	"strings"
)

// Status 200 alone does not prove that a request succeeded. A misrouted proxy may return it for every request,
// and S3 can send an error in the body of a 200 response. Trusting the status would acknowledge records that
// are in no bucket. A success therefore counts only if it has the headers or body that the provider documents.
// Any other response is treated as lost.

// These are the providers' names as they appear in error messages.
const (
	providerS3     = "S3"
	providerGoogle = "Google Cloud Storage"
	providerAzure  = "Azure Blob Storage"
)

// newUnexpectedResponseError returns the error for a response that the provider would never send, such as a
// proxy's error page. The request may still have taken effect.
func newUnexpectedResponseError(provider string, status int) error {
	return fmt.Errorf("the endpoint answered with status %d, and not as %s does", status, provider)
}

// isHTML reports whether a Content-Type is HTML. Callers use it to detect a misconfigured endpoint that returns
// a web page instead of the requested object, since such a page can have an ETag too.
func isHTML(contentType string) bool { return strings.HasPrefix(contentType, "text/html") }

// s3ValidatingTransport turns a 2xx response into an error if it lacks the headers or body that S3 would send.
// The check is in the transport because the MinIO client does not expose raw responses.
type s3ValidatingTransport struct{ next http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t s3ValidatingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil || response.StatusCode/100 != 2 || isGenuineS3Response(request, response) {
		return response, err
	}

	response.Body.Close()
	// If the request was canceled, the body of a valid response may have been cut short, so report the
	// cancellation instead of blaming the endpoint.
	if err := request.Context().Err(); err != nil {
		return nil, err
	}

	err = newUnexpectedResponseError(providerS3, response.StatusCode)
	if isObjectWithoutETag(request, response) {
		return nil, fmt.Errorf("%w: the object has no ETag; check that a proxy forwards that header, and that "+
			"the object store's directory was not copied without its extended attributes", err)
	}
	return nil, err
}

// isObjectWithoutETag reports whether a download lacks nothing but its ETag. Versity keeps each ETag in an extended
// attribute of the object's file, which cp -r, rsync -a and tar leave behind.
func isObjectWithoutETag(request *http.Request, response *http.Response) bool {
	isDownload := request.Method == http.MethodGet && request.URL.RawQuery == ""
	return isDownload && response.Header.Get("Etag") == "" && !isHTML(response.Header.Get("Content-Type"))
}

func isGenuineS3Response(request *http.Request, response *http.Response) bool {
	query, tag := request.URL.Query(), response.Header.Get("Etag")
	switch {
	case request.Method == http.MethodPut:
		// S3 confirms a PUT with a strong ETag and an empty body. The ETag's value cannot be checked, because
		// with SSE-KMS it is not the content's MD5. Weak ETags do not count, because web frameworks add them to
		// every response.
		return tag != "" && !strings.HasPrefix(tag, "W/") && hasEmptyBody(response)
	case request.Method == http.MethodDelete:
		return response.StatusCode == http.StatusNoContent ||
			response.Header.Get("X-Amz-Request-Id") != "" && hasEmptyBody(response)
	case query.Has("list-type"):
		return hasXMLRoot(response, "ListBucketResult", "ListBucketV2Result")
	case query.Has("uploads"):
		return hasXMLRoot(response, "InitiateMultipartUploadResult", "ListMultipartUploadsResult")
	case query.Has("uploadId"), query.Has("object-lock"):
		return true // the MinIO client parses and validates the XML response to this request itself
	}
	return tag != "" && !isHTML(response.Header.Get("Content-Type"))
}

// hasEmptyBody consumes the response body, and reports whether it was read without error and contains only
// white space.
func hasEmptyBody(response *http.Response) bool {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxShortBodyBytes))
	return err == nil && len(bytes.TrimSpace(body)) == 0
}

// hasXMLRoot reports whether the response body is XML whose root element has one of the given names. The whole
// body can still be read afterwards.
func hasXMLRoot(response *http.Response, names ...string) bool {
	var start bytes.Buffer
	decoder := xml.NewDecoder(io.TeeReader(io.LimitReader(response.Body, maxShortBodyBytes), &start))
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&start, response.Body), response.Body}

	for {
		token, err := decoder.Token()
		if root, ok := token.(xml.StartElement); ok || err != nil {
			return slices.Contains(names, root.Name.Local)
		}
	}
}

// maxShortBodyBytes limits how much is read of a response body that should be small, such as an error or the
// confirmation of a write.
const maxShortBodyBytes = 64 << 10

// readLimitedBody reads up to maxShortBodyBytes of a response body. After a read error, it returns the bytes
// received so far.
func readLimitedBody(response *http.Response) []byte {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxShortBodyBytes))
	return body
}
