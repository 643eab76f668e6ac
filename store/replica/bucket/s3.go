package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// S3 implements [Bucket] for Amazon S3 and compatible object stores. Create one with [OpenS3].
type S3 struct {
	bucketLocation
	core   *minio.Core
	keys   *credentialCache
	region string
}

// maxParts is S3's limit on the number of parts in a multipart upload.
const maxParts = 10_000

// String implements [Bucket].
func (s *S3) String() string { return s.bucketLocation.String() }

// Create implements [Bucket].
func (s *S3) Create(ctx context.Context, name string, content []byte) error {
	// This option disables chunked signing. The SHA-256 of the whole body is signed instead.
	o := minio.PutObjectOptions{DisableContentSha256: true}
	o.SetMatchETagExcept("*")
	_, err := s.core.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(content), int64(len(content)),
		contentMD5(content), sha256Hex(content), o)
	if err = s.translateError(err); errors.Is(err, errNotImplemented) {
		return fmt.Errorf("%w; without conditional writes (If-None-Match), it cannot be used", err)
	}
	return translateCreateError(err)
}

// sha256Hex returns the hex SHA-256 of a request body, which lets the object store reject data that was
// corrupted in transit.
func sha256Hex(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// contentMD5 returns the value of the Content-MD5 header, which a bucket with Object Lock requires on uploads.
func contentMD5(content []byte) string { return base64.StdEncoding.EncodeToString(md5Sum(content)) }

// Upload implements [Bucket]. It retries each request a few times, and begins a new upload if S3 drops one.
func (s *S3) Upload(ctx context.Context, name string, content io.Reader, size int64) error {
	return restartUploadIfDropped(content, size, func(content io.Reader) error {
		return s.attemptUpload(ctx, name, content, size)
	})
}

func (s *S3) attemptUpload(ctx context.Context, name string, content io.Reader, size int64) error {
	key := s.prefix + name
	var id string
	err := s.retryUploadRequest(ctx, partStallTimeout, func(ctx context.Context) (err error) {
		id, err = s.core.NewMultipartUpload(ctx, s.bucket, key, minio.PutObjectOptions{})
		return err
	})
	if err != nil {
		return err
	}

	completed := false
	parts, err := s.uploadParts(ctx, key, id, content, size)
	if err == nil {
		err = s.retryUploadRequest(ctx, completeStallTimeout, func(ctx context.Context) error {
			err := s.completeMultipartUpload(ctx, key, id, parts)
			// If an earlier attempt completed the upload but its response was lost, S3 may no longer know the
			// upload ID. The upload has then succeeded if the object exists.
			completed = err == nil
			if completed || objectExists(ctx, s, Entry{Name: name, Size: size}) {
				return nil
			}
			return err
		})
	}

	if !completed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		s.core.AbortMultipartUpload(ctx, s.bucket, key, id) //nolint:errcheck // AbortUploads removes the parts later
	}
	return err
}

// completeMultipartUpload assembles the uploaded parts into the object. It first sends If-None-Match, only
// because a bucket policy may require that header on every write. If the object exists or the condition is
// unsupported, it tries again without the header.
func (s *S3) completeMultipartUpload(ctx context.Context, key, id string, parts []minio.CompletePart) error {
	var conditional minio.PutObjectOptions
	conditional.SetMatchETagExcept("*")
	_, err := s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, conditional)
	if meaning := s.translateError(err); errors.Is(meaning, ErrExists) || errors.Is(meaning, errNotImplemented) {
		_, err = s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
	}
	return err
}

func (s *S3) uploadParts(
	ctx context.Context, name, id string, content io.Reader, size int64,
) ([]minio.CompletePart, error) {
	layout := splitIntoParts(size, maxParts)
	parts := make([]minio.CompletePart, layout.count)
	return parts, layout.sendParts(ctx, content, func(ctx context.Context, i int, part []byte) error {
		o := minio.PutObjectPartOptions{
			Md5Base64:            contentMD5(part),
			Sha256Hex:            sha256Hex(part),
			DisableContentSha256: true,
		}
		return s.retryUploadRequest(ctx, partStallTimeout, func(ctx context.Context) error {
			sent, err := s.core.PutObjectPart(ctx, s.bucket, name, id, i+1, bytes.NewReader(part), int64(len(part)), o)
			parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: sent.ETag}
			return err
		})
	})
}

func (s *S3) retryUploadRequest(
	ctx context.Context, stallLimit time.Duration, request func(context.Context) error,
) error {
	return retryUploadRequest(ctx, stallLimit, func(ctx context.Context) error {
		err := request(ctx)
		// After ConditionalRequestConflict, Amazon rejects every further attempt to complete the same multipart
		// upload, so the upload must start over.
		if code := minio.ToErrorResponse(err).Code; code == minio.NoSuchUpload || code == "ConditionalRequestConflict" {
			return fmt.Errorf("%w (%w)", errUploadGone, s.translateError(err))
		}
		return s.translateError(err)
	})
}

// Get implements [Bucket].
func (s *S3) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	content, info, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	return content, info.Size, s.translateError(err)
}

// GetRange opens length bytes of an object, starting at offset. The reader may return more if the server
// ignores the range.
func (s *S3) GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	var o minio.GetObjectOptions
	o.Set("Range", formatRangeHeader(offset, length))
	content, _, header, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return nil, s.translateError(err)
	}
	return skipToOffsetIfRangeIgnored(content, offset, header.Get("Content-Range") != "")
}

// List implements [Bucket].
func (s *S3) List(ctx context.Context, prefix, after string, limit int) (found []Entry, err error) {
	o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: min(limit, 1000)}
	if after != "" {
		o.StartAfter = s.prefix + after
	}

	for object := range s.core.ListObjectsIter(ctx, s.bucket, o) {
		if object.Err != nil {
			return nil, s.translateError(object.Err)
		}
		found = append(found, Entry{strings.TrimPrefix(object.Key, s.prefix), object.Size, object.LastModified})
		if len(found) == limit {
			break
		}
	}
	return found, ctx.Err() // the MinIO client silently truncates the listing when ctx ends
}

// Delete implements [Bucket].
func (s *S3) Delete(ctx context.Context, name string) error {
	err := s.translateError(s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrMissing) {
		return nil
	}
	return err
}

// CheckUnlocked returns [ErrLocked] if the bucket has an Object Lock rule that retains every new object. Delete
// cannot detect such a rule, because it succeeds by only adding a delete marker. The check needs the permission
// s3:GetBucketObjectLockConfiguration.
func (s *S3) CheckUnlocked(ctx context.Context) error {
	_, mode, length, unit, err := s.core.GetObjectLockConfig(ctx, s.bucket)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == 404 || status == 501: // Object Lock is not configured (404) or not supported (501)
		return nil
	case err != nil:
		return s.translateError(err)
	case mode == nil: // Object Lock has no default retention rule
		return nil
	case length == nil:
		return newRetentionLockError("Object Lock has a rule for each new object, such as a default event hold")
	}

	text := fmt.Sprintf("Object Lock retains each object; its mode is %s, and its period in %s is %d",
		*mode, strings.ToLower(string(*unit)), *length)
	return newRetentionLockError(sanitizeMessage(text))
}

// AbortUploads implements [Bucket]. One call examines at most 1,000 unfinished uploads.
func (s *S3) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	list, err := s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, "", "", "", 1000)
	for i := 0; i < len(list.Uploads) && err == nil; i++ {
		if u := &list.Uploads[i]; u.Initiated.Before(before) {
			err = s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
		}
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
			err = nil // the upload was completed or aborted since it was listed
		}
	}
	return s.translateError(err)
}
