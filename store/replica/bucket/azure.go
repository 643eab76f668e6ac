package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// azureContainer implements [Bucket] for a container in Azure Blob Storage.
type azureContainer struct {
	bucketLocation
	client *container.Client
	sas    sharedAccessSignature // nil unless requests are authorized with a shared access signature
	// awaitsFirstToken is true while a managed identity is configured but has not yet obtained its first access
	// token.
	awaitsFirstToken atomic.Bool
}

// identityRetryTimeout is how long to retry while waiting for a managed identity's first token. It exceeds the
// 70 seconds for which Azure's identity service may be unavailable.
const identityRetryTimeout = 80 * time.Second

// Patience returns the minimum time for which the caller should retry failed requests. It is 0 except while a
// managed identity is waiting for its first token.
func (a *azureContainer) Patience() time.Duration {
	if a.awaitsFirstToken.Load() {
		return identityRetryTimeout
	}
	return 0
}

func (a *azureContainer) blobClient(name string) *blockblob.Client {
	return a.client.NewBlockBlobClient(a.prefix + name)
}

// Create implements [Bucket].
func (a *azureContainer) Create(ctx context.Context, name string, content []byte) error {
	options := &blockblob.UploadOptions{
		AccessConditions: &blob.AccessConditions{
			ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)},
		},
		TransactionalValidation: blob.TransferValidationTypeMD5(md5Sum(content)),
	}
	created, err := a.blobClient(name).Upload(ctx, streaming.NopCloser(bytes.NewReader(content)), options)
	return translateCreateError(a.checkWriteResponse(created.ETag, err))
}

// checkWriteResponse translates the error of a write, and rejects a success response without an ETag. The SDK
// checks only for status 201, which a misconfigured proxy could send too.
func (a *azureContainer) checkWriteResponse(tag *azcore.ETag, err error) error {
	if err == nil && tag == nil {
		return newUnexpectedResponseError(providerAzure, 201)
	}
	return a.translateError(err)
}

// Upload implements [Bucket]. It retries each request a few times.
func (a *azureContainer) Upload(ctx context.Context, name string, content io.Reader, size int64) error {
	to := a.blobClient(name)
	layout := splitIntoParts(size, blockblob.MaxBlocks)

	// Block IDs get a random prefix, because concurrent uploads to the same blob share one namespace of blocks.
	// Azure requires all IDs to have the same length.
	upload := rand.Text()
	ids := make([]string, layout.count)
	if size == 0 { // Azure rejects empty blocks, so an empty blob is committed with none
		ids, layout.count = []string{}, 0
	}

	err := layout.sendParts(ctx, content, func(ctx context.Context, i int, part []byte) error {
		ids[i] = base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%.25s%05d", upload, i))
		o := &blockblob.StageBlockOptions{TransactionalValidation: blob.TransferValidationTypeMD5(md5Sum(part))}
		return retryUploadRequest(ctx, partStallTimeout, func(ctx context.Context) error {
			_, err := to.StageBlock(ctx, ids[i], streaming.NopCloser(bytes.NewReader(part)), o)
			return a.translateError(err)
		})
	})
	if err != nil {
		return err
	}

	return retryUploadRequest(ctx, completeStallTimeout, func(ctx context.Context) error {
		// This is safe to retry, because Azure also accepts block IDs that are already committed.
		created, err := to.CommitBlockList(ctx, ids, nil)
		return a.checkWriteResponse(created.ETag, err)
	})
}

// download opens a byte range of a blob, or the whole blob if part is the zero range.
func (a *azureContainer) download(
	ctx context.Context, name string, part blob.HTTPRange,
) (blob.DownloadStreamResponse, error) {
	response, err := a.blobClient(name).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: part})
	if err == nil && (response.ETag == nil || isHTML(valueOr(response.ContentType, ""))) {
		response.Body.Close()
		return response, newUnexpectedResponseError(providerAzure, 200)
	}
	return response, a.translateError(err)
}

// Get implements [Bucket].
func (a *azureContainer) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	response, err := a.download(ctx, name, blob.HTTPRange{})
	if err != nil {
		return nil, 0, err
	}
	return response.Body, valueOr(response.ContentLength, -1), nil
}

// GetRange opens length bytes of an object, starting at offset. The reader may return more if the server
// ignores the range.
func (a *azureContainer) GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	response, err := a.download(ctx, name, blob.HTTPRange{Offset: offset, Count: length})
	if err != nil {
		return nil, err
	}
	return skipToOffsetIfRangeIgnored(response.Body, offset, response.ContentRange != nil)
}

// List implements [Bucket].
func (a *azureContainer) List(ctx context.Context, prefix, after string, limit int) ([]Entry, error) {
	return a.listPages(prefix, after, limit, func(q listPageQuery) ([]Entry, string, error) {
		page, err := a.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{
			Prefix:     nilIfEmpty(q.prefix),
			StartFrom:  nilIfEmpty(q.from),
			Marker:     nilIfEmpty(q.token),
			MaxResults: new(int32(q.maxResults)),
		}).NextPage(ctx)
		if err != nil {
			return nil, "", a.translateError(err)
		}
		if page.Segment == nil {
			return nil, "", errors.New("the endpoint has answered with no list, and not as Azure Blob Storage does")
		}

		var entries []Entry
		for _, item := range page.Segment.BlobItems {
			properties := valueOr(item.Properties, container.BlobProperties{})
			entries = append(entries, Entry{
				Name:     valueOr(item.Name, ""),
				Size:     valueOr(properties.ContentLength, 0),
				Modified: valueOr(properties.LastModified, time.Time{}),
			})
		}
		return entries, valueOr(page.NextMarker, ""), nil
	})
}

func nilIfEmpty(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

// Delete implements [Bucket].
func (a *azureContainer) Delete(ctx context.Context, name string) error {
	_, err := a.blobClient(name).Delete(ctx, nil)
	if err = a.translateError(err); errors.Is(err, ErrMissing) {
		return nil
	}
	return err
}

// AbortUploads implements [Bucket]. Azure drops the blocks of an unfinished upload by itself after a week.
func (*azureContainer) AbortUploads(context.Context, string, time.Time) error { return nil }

// validityPeriodPattern matches Azure's error detail for a shared access signature, or its signing key, that
// has expired or is not valid yet.
var validityPeriodPattern = regexp.MustCompile(`(?i)^[\w\s]*(time frame|expiry time)`)

// translateError maps an Azure SDK error to this package's errors, such as [ErrMissing]. It includes Azure's
// authentication details only if they concern the validity period, because other details quote the secret
// signature.
func (a *azureContainer) translateError(err error) error {
	response, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return redactError(err, a.sas.signature())
	}

	var errorBody struct {
		XMLName                            xml.Name `xml:"Error"`
		Message, AuthenticationErrorDetail string
	}
	if body, err := runtime.Payload(response.RawResponse); err == nil {
		_ = xml.Unmarshal(body, &errorBody) // if the body cannot be parsed, the error code is enough
	}

	message, _, _ := strings.Cut(errorBody.Message, "\n") // later lines hold only a timestamp and the request ID
	status, code := response.StatusCode, bloberror.Code(response.ErrorCode)
	text := strings.TrimSuffix(sanitizeMessage(response.ErrorCode+": "+message, a.sas.signature()), ":")
	times := ""
	if detail := errorBody.AuthenticationErrorDetail; validityPeriodPattern.MatchString(detail) {
		times = "; " + sanitizeMessage(detail, a.sas.signature())
	}

	switch {
	case code == "":
		return newUnexpectedResponseError(providerAzure, status)
	case status == 409 && code == bloberror.BlobAlreadyExists, status == 412 && code == bloberror.ConditionNotMet:
		return ErrExists
	case status == 404 && code == bloberror.BlobNotFound:
		return ErrMissing
	case code == bloberror.ContainerNotFound:
		return ErrNoBucket
	case strings.HasPrefix(string(code), "BlobImmutableDueTo"):
		// This matches BlobImmutableDueToPolicy and BlobImmutableDueToLegalHold.
		return newRetentionLockError(text)
	case code == bloberror.BlobArchived:
		return fmt.Errorf("%w with %s; the object has been archived: rehydrate it, and remove the lifecycle rule",
			ErrRefused, text)
	case code == bloberror.InvalidHeaderValue:
		return fmt.Errorf("%w with %s; the endpoint may lack version %s of the API", ErrRefused, text, azureVersion)
	case status == 403 && strings.Contains(errorBody.AuthenticationErrorDetail, "date header"):
		return fmt.Errorf("%w with %s; check this machine's clock", ErrRefused, text)
	case status == 403 && a.sas.expired():
		return fmt.Errorf("%w (AZURE_STORAGE_SAS_TOKEN was valid until %s%s); start again with a new SAS",
			ErrExpired, a.sas.expiry().Format(time.RFC3339), times)
	case status == 401 || status == 403 || code == bloberror.InvalidAuthenticationInfo:
		return fmt.Errorf("%w (%s%s)", ErrDenied, text, times)
	}
	return errors.New(text)
}
