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
	"net/http" //nolint:depguard // this is the client's side of the object store's API
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// googleStorage is a bucket behind the JSON API of Google Cloud Storage. Google's S3 interface cannot be used, because it
// ignores If-None-Match on writes, and Google's SDK would make the program half as large again.
type googleStorage struct {
	bucketLocation
	endpoint string
	client   *http.Client
	tokens   *googleTokenCache // nil: requests have none
}

func openGoogle(address string, o *Options) (Bucket, error) {
	at, err := parseLocation("gs", address)
	if err = cmp.Or(err, o.rejectS3OnlyOptions("gs")); err != nil {
		return nil, err
	}
	endpoint, ok := parseEndpoint(cmp.Or(o.Endpoint, "https://storage.googleapis.com"))
	if !ok || endpoint.Path != "" {
		return nil, errors.New("the bucket's endpoint must be https:// or http:// and a host, without a user or a path, such as http://127.0.0.1:4443")
	}
	transport, err := newTransport(true) // tokens come over TLS, whatever the endpoint is
	if err != nil {
		return nil, err
	}
	tokens, err := o.loadGoogleCredentials(transport)
	if err != nil {
		return nil, err
	}
	if tokens == nil && endpoint.Scheme != "http" { // emulators need none
		return nil, errors.New("there are no credentials for the bucket; set GOOGLE_APPLICATION_CREDENTIALS to the file with a service account's key, or give --bucket-credentials-file or --bucket-role")
	}
	return &googleStorage{bucketLocation: at, endpoint: endpoint.String(), client: transport.client(0), tokens: tokens}, nil
}

// googleRequest is a call of the API.
type googleRequest struct {
	method string
	path   string // escaped
	query  url.Values
	header http.Header
	body   []byte
	// notFound is what a 404 of the API means if it names neither the object nor the bucket; nil: nothing in particular.
	notFound error
}

// objectsPath is the path of the bucket's objects. With /upload before it, it is the path for writing them.
func (g *googleStorage) objectsPath() string { return "/storage/v1/b/" + g.bucket + "/o" }

func (g *googleStorage) objectPath(name string) string {
	return g.objectsPath() + "/" + url.PathEscape(g.prefix+name)
}

// do makes one request. It returns only answers that report a success, or that an upload is incomplete.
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
		failed.URL = g.endpoint // whoever knows the URL of an upload can write to it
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

// googleObject describes an object, in a list or as the proof of a write.
type googleObject struct {
	Name    string
	Size    int64  `json:",string"`
	MD5Hash []byte // Google may leave it out for an encrypted object
}

// readCreatedObject returns the object that a write has made. It fails unless the answer describes one with that name.
func (g *googleStorage) readCreatedObject(response *http.Response, name string) (created googleObject, err error) {
	if json.Unmarshal(readShortBody(response), &created) != nil || created.Name != g.prefix+name {
		return created, newUnexpectedResponseError(providerGoogle, response.StatusCode)
	}
	return created, nil
}

// parseErrorResponse gives an answer its meaning.
func (g *googleStorage) parseErrorResponse(r *googleRequest, response *http.Response, token string) error {
	var errorBody struct {
		Error struct {
			Code    int
			Message string
			Errors  []struct{ Reason string }
		}
	}
	status, body := response.StatusCode, readShortBody(response)
	inJSON := json.Unmarshal(body, &errorBody) == nil && errorBody.Error.Code != 0
	message, reason := errorBody.Error.Message, ""
	if len(errorBody.Error.Errors) > 0 {
		reason = errorBody.Error.Errors[0].Reason
	}
	// Downloads and parts of uploads fail in plain text. Only this header tells them from the answers of a proxy.
	inText := !inJSON && response.Header.Get("X-Guploader-Uploadid") != ""
	if inText {
		message = string(body)
	}
	text := fmt.Sprintf("status %d: %s", status, sanitizeMessage(message, token, r.query.Get(uploadIDParam)))
	switch {
	case status == 412 && reason == "orgPolicyConstraintFailed":
		return fmt.Errorf("%w by a policy of the organization (%s)", ErrRefused, text)
	case status == 412 && r.query.Has(ifGenerationMatch):
		return maybeExistsError{text} // a policy, or an identity that needs uniform access, gets the same reason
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
		return g.tokens.keys.addRenewalFailure(fmt.Errorf("%w (%s)", ErrDenied, text))
	case status == 403 && !strings.HasSuffix(reason, "LimitExceeded"):
		return fmt.Errorf("%w (%s)", ErrDenied, text)
	}
	// This includes 429. A name takes one write a second, so the loser of a race may get that instead of 412, but so may
	// a write to a name that is free.
	return errors.New(text)
}

// googleLockText matches the reason and the message for an object that is retained or on hold. The reason may also be
// "forbidden", as for a missing permission.
var googleLockText = regexp.MustCompile(`(?i)^(retentionPolicyNotMet|objectUnderActiveHold) |is subject to .*retention|is under active .*hold`)

// ifGenerationMatch is the parameter that with the value 0 lets a write succeed only if there is no such object.
const ifGenerationMatch = "ifGenerationMatch"

// Create implements [Bucket].
func (g *googleStorage) Create(ctx context.Context, name string, content []byte) error {
	sum := md5Sum(content)
	response, err := g.do(ctx, &googleRequest{
		method: http.MethodPost, path: "/upload" + g.objectsPath(), body: content, notFound: ErrNoBucket,
		query: url.Values{"uploadType": {"media"}, "name": {g.prefix + name}, ifGenerationMatch: {"0"}},
		header: http.Header{
			"Content-Type": {binaryContentType},
			"X-Goog-Hash":  {"md5=" + base64.StdEncoding.EncodeToString(sum)},
		},
	})
	if err != nil {
		return translateCreateError(err)
	}
	defer response.Body.Close()
	created, err := g.readCreatedObject(response, name)
	if err == nil && (created.Size != int64(len(content)) || len(created.MD5Hash) > 0 && !bytes.Equal(created.MD5Hash, sum)) {
		return errors.New("the endpoint has confirmed other content than it was sent")
	}
	return err
}

// download uses the path for which Google documents no redirect. The client follows none.
func (g *googleStorage) download(ctx context.Context, name string, header http.Header) (*http.Response, error) {
	response, err := g.do(ctx, &googleRequest{method: http.MethodGet, path: "/download" + g.objectPath(name), query: url.Values{"alt": {"media"}}, header: header})
	if err != nil {
		return nil, err
	}
	if h := response.Header; cmp.Or(h.Get("X-Goog-Generation"), h.Get("Etag")) == "" || isWebPage(h.Get("Content-Type")) {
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

// GetRange is like [S3.GetRange].
func (g *googleStorage) GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	response, err := g.download(ctx, name, http.Header{"Range": {byteRange(offset, length)}}) //nolint:bodyclose // the caller does
	if err != nil {
		return nil, err
	}
	return skipToOffsetIfRangeIgnored(response.Body, offset, response.StatusCode == http.StatusPartialContent)
}

// List implements [Bucket].
func (g *googleStorage) List(ctx context.Context, prefix, after string, limit int) ([]Entry, error) {
	return g.listPages(prefix, after, limit, func(q listPageQuery) ([]Entry, string, error) {
		query := url.Values{
			"prefix": {q.prefix}, "startOffset": {q.from}, "pageToken": {q.token}, "maxResults": {strconv.Itoa(q.maxResults)},
			"fields": {"kind,nextPageToken,items(name,size)"},
		}
		maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
		response, err := g.do(ctx, &googleRequest{method: http.MethodGet, path: g.objectsPath(), query: query, notFound: ErrNoBucket})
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
			entries[i] = Entry{item.Name, item.Size}
		}
		return entries, page.NextPageToken, nil
	})
}

// Delete implements [Bucket].
func (g *googleStorage) Delete(ctx context.Context, name string) error {
	response, err := g.do(ctx, &googleRequest{method: http.MethodDelete, path: g.objectPath(name), notFound: ErrMissing})
	if errors.Is(err, ErrMissing) {
		return nil
	}
	if err != nil {
		return err
	}
	readShortBody(response) // so that the connection can be used again
	if response.Body.Close(); response.StatusCode == http.StatusNoContent {
		return nil
	}
	// An emulator answers 200, but so may a proxy, and erased records would then stay.
	found, err := g.List(ctx, name, "", 1)
	if len(found) > 0 && found[0].Name == name {
		return newUnexpectedResponseError(providerGoogle, response.StatusCode)
	}
	return err
}

// AbortUploads implements [Bucket]. Google drops an unfinished upload by itself after a week.
func (*googleStorage) AbortUploads(context.Context, string, time.Time) error { return nil }
