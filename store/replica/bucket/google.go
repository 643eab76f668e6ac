package bucket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// googleStorage implements [Bucket] directly on the JSON API of Google Cloud Storage. Google's S3-compatible
// API cannot be used, because it ignores If-None-Match on writes. Google's SDK would make the binary 50%
// larger.
type googleStorage struct {
	bucketLocation
	endpoint string
	client   *http.Client
	tokens   *googleTokenCache // nil if requests are sent without credentials, as to an emulator
}

func openGoogle(address string, o *Options) (Bucket, error) {
	at, err := parseLocation("gs", address)
	if err = cmp.Or(err, o.rejectS3OnlyOptions("gs")); err != nil {
		return nil, err
	}

	endpoint, ok := parseEndpoint(cmp.Or(o.Endpoint, "https://storage.googleapis.com"))
	if !ok || endpoint.Path != "" {
		return nil, errors.New("the bucket's endpoint must be https:// or http:// and a host, " +
			"without a user or a path, such as http://127.0.0.1:4443")
	}

	// Access tokens are fetched over TLS even if the storage endpoint is plain HTTP.
	transport, err := newTransport(true)
	if err != nil {
		return nil, err
	}
	tokens, err := o.loadGoogleCredentials(transport)
	if err != nil {
		return nil, err
	}
	// A plain HTTP endpoint is taken to be an emulator, which needs no credentials.
	if tokens == nil && endpoint.Scheme != "http" {
		return nil, errors.New("there are no credentials for the bucket; " +
			"set GOOGLE_APPLICATION_CREDENTIALS to the file with a service account's key, " +
			"or give --bucket-credentials-file or --bucket-role")
	}

	return &googleStorage{
		bucketLocation: at,
		endpoint:       endpoint.String(),
		client:         transport.client(0),
		tokens:         tokens,
	}, nil
}

// A googleRequest describes one HTTP request to the JSON API of Google Cloud Storage.
type googleRequest struct {
	method string
	path   string // URL path, already percent-encoded
	query  url.Values
	header http.Header
	body   []byte
	// notFound is the error to return for a 404 whose message does not say whether the object or the bucket is
	// missing. If it is nil, such a 404 becomes a generic error.
	notFound error
}

// objectCollectionPath returns the URL path of the bucket's object collection. Writes use the same path with the prefix
// /upload.
func (g *googleStorage) objectCollectionPath() string { return "/storage/v1/b/" + g.bucket + "/o" }

func (g *googleStorage) objectPath(name string) string {
	return g.objectCollectionPath() + "/" + url.PathEscape(g.prefix+name)
}

// do sends one request with the current access token. It returns the response if the status is 2xx, or 308 for
// an incomplete resumable upload. Any other status becomes an error.
func (g *googleStorage) do(ctx context.Context, r *googleRequest) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, r.method, g.endpoint+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	request.URL.RawQuery = r.query.Encode()
	maps.Copy(request.Header, r.header)

	token, err := g.tokens.currentToken()
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}

	response, err := g.client.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = g.endpoint // keep the full URL out of the error, because an upload's URL grants write access
	}
	if err != nil {
		return nil, redactError(err, token, r.query.Get(uploadIDParam))
	}

	if response.StatusCode/100 == 2 || response.StatusCode == statusResumeIncomplete && r.query.Has(uploadIDParam) {
		return response, nil
	}
	defer response.Body.Close()
	return nil, g.parseErrorResponse(r, response, token)
}

// googleObject is the object metadata that Google returns in a listing or in the response to a write.
type googleObject struct {
	Name    string
	Size    int64  `json:",string"`
	MD5Hash []byte // Google may omit the hash for an encrypted object

	TimeCreated time.Time
}

// parseWriteResponse parses the object metadata in the response to a write. It returns an error unless the
// response describes an object with the given name.
func (g *googleStorage) parseWriteResponse(response *http.Response, name string) (created googleObject, err error) {
	if json.Unmarshal(readLimitedBody(response), &created) != nil || created.Name != g.prefix+name {
		return created, newUnexpectedResponseError(providerGoogle, response.StatusCode)
	}
	return created, nil
}

// parseErrorResponse maps an error response from Google Cloud Storage to this package's errors, such as
// [ErrMissing], with secrets redacted.
func (g *googleStorage) parseErrorResponse(r *googleRequest, response *http.Response, token string) error {
	var errorBody struct {
		Error struct {
			Code    int
			Message string
			Errors  []struct{ Reason string }
		}
	}
	status, body := response.StatusCode, readLimitedBody(response)
	inJSON := json.Unmarshal(body, &errorBody) == nil && errorBody.Error.Code != 0
	message, reason := errorBody.Error.Message, ""
	if len(errorBody.Error.Errors) > 0 {
		reason = errorBody.Error.Errors[0].Reason
	}

	// Google reports errors of downloads and upload parts in plain text instead of JSON. Only the
	// X-Guploader-Uploadid header distinguishes them from a proxy's error responses.
	inText := !inJSON && response.Header.Get("X-Guploader-Uploadid") != ""
	if inText {
		message = string(body)
	}

	text := fmt.Sprintf("status %d: %s", status, sanitizeMessage(message, token, r.query.Get(uploadIDParam)))
	switch {
	case status == 412 && reason == "orgPolicyConstraintFailed":
		return fmt.Errorf("%w by a policy of the organization (%s)", ErrRefused, text)
	case status == 412 && r.query.Has(ifGenerationMatch):
		// Status 412 for a conditional write usually means that the object exists, but not always. Google also
		// sends it if a policy forbids the write, or if the caller's identity requires uniform bucket-level
		// access.
		return objectMayExistError{text}
	case (status == 404 || status == 410) && r.query.Has(uploadIDParam):
		return fmt.Errorf("%w (%s)", errUploadGone, text)
	case !inJSON && !inText:
		return newUnexpectedResponseError(providerGoogle, status)
	case status == 412:
		return fmt.Errorf("%w (%s)", ErrRefused, text)
	case status == 403 && googleLockText.MatchString(reason+" "+message):
		return newRetentionLockError(text)
	case status == 404 && strings.HasPrefix(message, "No such object"):
		return ErrMissing
	case status == 404 && strings.Contains(message, "bucket does not exist"):
		return ErrNoBucket
	case status == 404 && reason == "notFound" && r.notFound != nil:
		return r.notFound
	case status == 401 && g.tokens == nil:
		return fmt.Errorf("%w (%s); none were sent: set GOOGLE_APPLICATION_CREDENTIALS", ErrDenied, text)
	case status == 401:
		g.tokens.keys.renewSoon()
		return g.tokens.keys.wrapWithRenewalError(fmt.Errorf("%w (%s)", ErrDenied, text))
	case status == 403 && !strings.HasSuffix(reason, "LimitExceeded"):
		return fmt.Errorf("%w (%s)", ErrDenied, text)
	}
	// All other statuses, including 429, become generic errors that the caller retries. Google allows one write
	// per second to an object name, so the loser of a race may get 429 instead of 412. A write to an unused
	// name may get 429 too, so that status does not prove that the object exists.
	return errors.New(text)
}

// googleLockText matches Google's error reason or message for an object under a retention policy or a hold. The
// message is needed because the reason may just be "forbidden", as for a missing permission.
var googleLockText = regexp.MustCompile(
	`(?i)^(retentionPolicyNotMet|objectUnderActiveHold) |is subject to .*retention|is under active .*hold`)

// ifGenerationMatch is the query parameter for conditional writes. With the value 0, a write succeeds only if
// the object does not exist.
const ifGenerationMatch = "ifGenerationMatch"

// Create implements [Bucket].
func (g *googleStorage) Create(ctx context.Context, name string, content []byte) error {
	sum := md5Sum(content)
	response, err := g.do(ctx, &googleRequest{
		method:   http.MethodPost,
		path:     "/upload" + g.objectCollectionPath(),
		body:     content,
		notFound: ErrNoBucket,
		query:    url.Values{"uploadType": {"media"}, "name": {g.prefix + name}, ifGenerationMatch: {"0"}},
		header: http.Header{
			"Content-Type": {binaryContentType},
			"X-Goog-Hash":  {"md5=" + base64.StdEncoding.EncodeToString(sum)},
		},
	})
	if err != nil {
		return translateCreateError(err)
	}
	defer response.Body.Close()

	created, err := g.parseWriteResponse(response, name)
	if err != nil {
		return err
	}
	hashDiffers := len(created.MD5Hash) > 0 && !bytes.Equal(created.MD5Hash, sum)
	if created.Size != int64(len(content)) || hashDiffers {
		return errors.New("the endpoint has confirmed other content than it was sent")
	}
	return nil
}

// download requests an object's content. The HTTP client follows no redirects, so the request goes directly to
// Google's /download path, which is not documented to redirect.
func (g *googleStorage) download(ctx context.Context, name string, header http.Header) (*http.Response, error) {
	response, err := g.do(ctx, &googleRequest{
		method: http.MethodGet,
		path:   "/download" + g.objectPath(name),
		query:  url.Values{"alt": {"media"}},
		header: header,
	})
	if err != nil {
		return nil, err
	}
	if h := response.Header; cmp.Or(h.Get("X-Goog-Generation"), h.Get("Etag")) == "" || isHTML(h.Get("Content-Type")) {
		response.Body.Close()
		return nil, newUnexpectedResponseError(providerGoogle, response.StatusCode)
	}
	return response, nil
}

// Get implements [Bucket].
func (g *googleStorage) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	response, err := g.download(ctx, name, nil)
	if err != nil {
		return nil, 0, err
	}
	return response.Body, response.ContentLength, nil
}

// GetRange opens length bytes of an object, starting at offset. The reader may return more if the server
// ignores the range.
func (g *googleStorage) GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	header := http.Header{"Range": {formatRangeHeader(offset, length)}}
	response, err := g.download(ctx, name, header) //nolint:bodyclose // the caller closes the body
	if err != nil {
		return nil, err
	}
	return skipToOffsetIfRangeIgnored(response.Body, offset, response.StatusCode == http.StatusPartialContent)
}

// List implements [Bucket].
func (g *googleStorage) List(ctx context.Context, prefix, after string, limit int) ([]Entry, error) {
	return g.listPages(prefix, after, limit, func(q listPageQuery) ([]Entry, string, error) {
		query := url.Values{
			"prefix":      {q.prefix},
			"startOffset": {q.from},
			"pageToken":   {q.token},
			"maxResults":  {strconv.Itoa(q.maxResults)},
			"fields":      {"kind,nextPageToken,items(name,size,timeCreated)"},
		}
		maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })

		response, err := g.do(ctx, &googleRequest{
			method:   http.MethodGet,
			path:     g.objectCollectionPath(),
			query:    query,
			notFound: ErrNoBucket,
		})
		if err != nil {
			return nil, "", err
		}
		defer response.Body.Close()

		var page struct {
			NextPageToken string
			Kind          string
			Items         []googleObject
		}
		if err := json.NewDecoder(response.Body).Decode(&page); err != nil {
			return nil, "", fmt.Errorf("read a list of objects: %w", err)
		}
		if page.Kind != "storage#objects" {
			return nil, "", newUnexpectedResponseError(providerGoogle, response.StatusCode)
		}

		entries := make([]Entry, len(page.Items))
		for i, item := range page.Items {
			entries[i] = Entry{item.Name, item.Size, item.TimeCreated}
		}
		return entries, page.NextPageToken, nil
	})
}

// Delete implements [Bucket].
func (g *googleStorage) Delete(ctx context.Context, name string) error {
	response, err := g.do(ctx, &googleRequest{
		method:   http.MethodDelete,
		path:     g.objectPath(name),
		notFound: ErrMissing,
	})
	if errors.Is(err, ErrMissing) {
		return nil
	}
	if err != nil {
		return err
	}

	readLimitedBody(response) // drain the body, so that the connection can be reused
	response.Body.Close()
	if response.StatusCode == http.StatusNoContent {
		return nil
	}

	// Google confirms a delete with 204. An emulator responds with 200, but so may a misrouted proxy that has
	// deleted nothing. Check that the object is gone, or erased records could stay in the bucket.
	found, err := g.List(ctx, name, "", 1)
	if len(found) > 0 && found[0].Name == name {
		return newUnexpectedResponseError(providerGoogle, response.StatusCode)
	}
	return err
}

// AbortUploads implements [Bucket]. Google drops an unfinished upload by itself after a week.
func (*googleStorage) AbortUploads(context.Context, string, time.Time) error { return nil }
