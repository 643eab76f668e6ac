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

// S3 is a bucket behind the API of Amazon S3. Make one with [OpenS3].
type S3 struct {
	bucketLocation
	core   *minio.Core
	keys   *credentialCache
	region string
}

// maxParts is how many parts an upload may have.
const maxParts = 10_000

// String implements [Bucket].
func (s *S3) String() string { return s.bucketLocation.String() }

// Create implements [Bucket].
func (s *S3) Create(ctx context.Context, name string, content []byte) error {
	o := minio.PutObjectOptions{DisableContentSha256: true} // in chunks; the whole is signed instead
	o.SetMatchETagExcept("*")
	_, err := s.core.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(content), int64(len(content)), contentMD5(content), sha256Hex(content), o)
	if err = s.translateError(err); errors.Is(err, errNotImplemented) {
		return fmt.Errorf("%w; without conditional writes (If-None-Match), it cannot be used", err)
	}
	return translateCreateError(err)
}

// sha256Hex lets the object store refuse what was damaged on the way.
func sha256Hex(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// contentMD5 is the header Content-MD5, without which a bucket with Object Lock refuses an upload.
func contentMD5(content []byte) string { return base64.StdEncoding.EncodeToString(md5Sum(content)) }

// Upload implements [Bucket]. It retries each request a few times, and begins a new upload if S3 drops one.
func (s *S3) Upload(ctx context.Context, name string, content io.Reader, size int64) error {
	return restartUploadIfDropped(content, size, func(content io.Reader) error { return s.uploadOnce(ctx, name, content, size) })
}

func (s *S3) uploadOnce(ctx context.Context, name string, content io.Reader, size int64) error {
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
			// If an earlier attempt has succeeded and its answer was lost, the store may not know the upload any more.
			if completed = err == nil; completed || objectExists(ctx, s, Entry{name, size}) {
				return nil
			}
			return err
		})
	}
	if !completed {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		s.core.AbortMultipartUpload(ctx, s.bucket, key, id) //nolint:errcheck // AbortUploads gets what is left
	}
	return err
}

// completeMultipartUpload ends an upload. It first tries with a condition, only because a bucket's policy may demand one of every write.
func (s *S3) completeMultipartUpload(ctx context.Context, key, id string, parts []minio.CompletePart) error {
	var conditional minio.PutObjectOptions
	conditional.SetMatchETagExcept("*")
	_, err := s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, conditional)
	if meaning := s.translateError(err); errors.Is(meaning, ErrExists) || errors.Is(meaning, errNotImplemented) {
		_, err = s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
	}
	return err
}

func (s *S3) uploadParts(ctx context.Context, name, id string, content io.Reader, size int64) ([]minio.CompletePart, error) {
	layout := splitIntoParts(size, maxParts)
	parts := make([]minio.CompletePart, layout.count)
	return parts, layout.sendParts(ctx, content, func(ctx context.Context, i int, part []byte) error {
		o := minio.PutObjectPartOptions{Md5Base64: contentMD5(part), Sha256Hex: sha256Hex(part), DisableContentSha256: true}
		return s.retryUploadRequest(ctx, partStallTimeout, func(ctx context.Context) error {
			sent, err := s.core.PutObjectPart(ctx, s.bucket, name, id, i+1, bytes.NewReader(part), int64(len(part)), o)
			parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: sent.ETag}
			return err
		})
	})
}

func (s *S3) retryUploadRequest(ctx context.Context, limit time.Duration, request func(context.Context) error) error {
	return retryUploadRequest(ctx, limit, func(ctx context.Context) error {
		err := request(ctx)
		// After a conflict, Amazon refuses every further attempt to complete the same upload.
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

// GetRange is like Get, for length bytes from an offset on. The content may go on after them.
func (s *S3) GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	var o minio.GetObjectOptions
	o.Set("Range", byteRange(offset, length))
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
		if found = append(found, Entry{strings.TrimPrefix(object.Key, s.prefix), object.Size}); len(found) == limit {
			break
		}
	}
	return found, ctx.Err() // the client ends a list without a word when ctx does
}

// Delete implements [Bucket].
func (s *S3) Delete(ctx context.Context, name string) error {
	err := s.translateError(s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrMissing) {
		return nil
	}
	return err
}

// CheckUnlocked fails with [ErrLocked] if Object Lock retains each new object. Delete does not reveal that, because it
// succeeds, and only hides the object. The check needs the permission s3:GetBucketObjectLockConfiguration.
func (s *S3) CheckUnlocked(ctx context.Context) error {
	_, mode, length, unit, err := s.core.GetObjectLockConfig(ctx, s.bucket)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case status == 404 || status == 501: // the bucket, or the whole object store, has no Object Lock
		return nil
	case err != nil:
		return s.translateError(err)
	case mode == nil: // there is no rule
		return nil
	case length == nil:
		return newRetentionLockError("Object Lock has a rule for each new object, such as a default event hold")
	}
	return newRetentionLockError(sanitizeMessage(fmt.Sprintf("Object Lock retains each object; its mode is %s, and its period in %s is %d", *mode, strings.ToLower(string(*unit)), *length)))
}

// AbortUploads implements [Bucket]. It looks at the first thousand.
func (s *S3) AbortUploads(ctx context.Context, prefix string, before time.Time) error {
	list, err := s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, "", "", "", 1000)
	for i := 0; i < len(list.Uploads) && err == nil; i++ {
		if u := &list.Uploads[i]; u.Initiated.Before(before) {
			err = s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
		}
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload { // somebody else was faster
			err = nil
		}
	}
	return s.translateError(err)
}
