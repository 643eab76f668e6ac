package bucket

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http" //nolint:depguard // this is the client's side of the object store's API
	"slices"
	"strings"
)

// A status of 200 proves nothing. A proxy that has lost its route may send one for every request, and S3 can put an error
// under one. Records would then be acknowledged that no bucket has. So a success counts only with what the provider
// documents for it, and any other answer is treated like one that never came.

// The providers, for messages.
const (
	providerS3     = "S3"
	providerGoogle = "Google Cloud Storage"
	providerAzure  = "Azure Blob Storage"
)

// newUnexpectedResponseError is the error for an answer that the provider would not give. The request may have taken effect.
func newUnexpectedResponseError(provider string, status int) error {
	return fmt.Errorf("the endpoint answered with status %d, and not as %s does", status, provider)
}

// isWebPage recognises a page of a web server, which can have an ETag just as an object has.
func isWebPage(contentType string) bool { return strings.HasPrefix(contentType, "text/html") }

// s3ValidatingTransport fails each request whose success lacks S3's proof. It is a transport because the client hides the answers.
type s3ValidatingTransport struct{ next http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t s3ValidatingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil || response.StatusCode/100 != 2 || isGenuineS3Response(request, response) {
		return response, err
	}
	response.Body.Close()
	if err := request.Context().Err(); err != nil { // the proof may have been on its way
		return nil, err
	}
	return nil, newUnexpectedResponseError(providerS3, response.StatusCode)
}

func isGenuineS3Response(request *http.Request, response *http.Response) bool {
	query, tag := request.URL.Query(), response.Header.Get("Etag")
	switch {
	case request.Method == http.MethodPut:
		// With SSE-KMS the ETag is no MD5, so it cannot be compared. Web frameworks add weak ones to every answer.
		return tag != "" && !strings.HasPrefix(tag, "W/") && hasEmptyBody(response)
	case request.Method == http.MethodDelete:
		return response.StatusCode == http.StatusNoContent || response.Header.Get("X-Amz-Request-Id") != "" && hasEmptyBody(response)
	case query.Has("list-type"):
		return hasXMLRoot(response, "ListBucketResult", "ListBucketV2Result")
	case query.Has("uploads"):
		return hasXMLRoot(response, "InitiateMultipartUploadResult", "ListMultipartUploadsResult")
	case query.Has("uploadId"), query.Has("object-lock"):
		return true // the client itself demands these documents
	}
	return tag != "" && !isWebPage(response.Header.Get("Content-Type"))
}

// hasEmptyBody reads the body of an answer, and reports whether it has ended with nothing but white space.
func hasEmptyBody(response *http.Response) bool {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxShortBodyBytes))
	return err == nil && len(bytes.TrimSpace(body)) == 0
}

// hasXMLRoot reports whether an answer is XML with one of some root elements. The whole body can still be read afterwards.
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

// maxShortBodyBytes is how much is read of an answer that is neither an object nor a list.
const maxShortBodyBytes = 64 << 10

// readShortBody returns as much of a short answer as arrives.
func readShortBody(response *http.Response) []byte {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxShortBodyBytes))
	return body
}
