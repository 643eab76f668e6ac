// Package bucket provides the small object store interface that replication needs, with implementations for
// Amazon S3 (s3.go), Google Cloud Storage (google.go), Azure Blob Storage (azure.go) and tests (memory.go).
// Start reading at [Bucket] and [Open].
//
// This package is an implementation detail of oncelog, and can change in any release.
package bucket

import (
	"context"
	"errors"
	"io"
	"time"
)

// Bucket gives access to the objects under one prefix in an object store. Object names are relative to that
// prefix. All methods are safe for concurrent use.
//
// Reads and listings must reflect every completed write. A write that returns an error may still take effect,
// even after the call has returned. A call succeeds only if the object store itself has confirmed it.
type Bucket interface {
	// Create is a conditional write: it stores an object only if the name is unused, and returns [ErrExists]
	// otherwise. It does not retry.
	Create(ctx context.Context, name string, content []byte) error
	// Upload stores an object of any size atomically. If content is an [io.Seeker], Upload may rewind it to
	// start over.
	Upload(ctx context.Context, name string, content io.Reader, size int64) error
	// Get opens an object, which can be read until ctx ends. It returns [ErrMissing] if the object does not
	// exist.
	Get(ctx context.Context, name string) (content io.ReadCloser, size int64, err error)
	// List returns at most limit objects whose names begin with prefix and sort after the name after, sorted by name.
	List(ctx context.Context, prefix, after string, limit int) ([]Entry, error)
	// Delete removes an object, and also succeeds if the object does not exist. It returns [ErrLocked] if a
	// retention policy or a hold protects the object.
	Delete(ctx context.Context, name string) error
	// AbortUploads discards the unfinished multipart uploads under prefix that started before the given time.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error
	// String returns the bucket's URL, for use in logs and error messages.
	String() string
}

// Entry describes one object in the result of [Bucket.List].
type Entry struct {
	Name     string
	Size     int64
	Modified time.Time // when the object was written, on the object store's clock
}

// These errors describe the failures of a [Bucket], whatever its provider. Test for them with [errors.Is].
var (
	// ErrExists means that [Bucket.Create] failed because an object with that name already exists.
	ErrExists = errors.New("the object exists")
	// ErrMissing means that the object store reported that the object does not exist. A 404 from a proxy does
	// not count.
	ErrMissing = errors.New("there is no such object")
	// ErrNoBucket means that the bucket does not exist.
	ErrNoBucket = errors.New("the bucket does not exist")
	// ErrRefused means that a request was rejected because of the configuration, such as wrong credentials,
	// missing permissions or the wrong region.
	ErrRefused = errors.New("the request was refused")
	// ErrDenied means that the credentials are wrong or lack a permission. It wraps [ErrRefused].
	ErrDenied error = requestRefusedError("the bucket has refused the credentials")
	// ErrExpired means that temporary credentials have expired. It wraps [ErrRefused].
	ErrExpired error = requestRefusedError("the credentials for the bucket have expired")
	// ErrLocked means that a retention policy or a legal hold protects an object from deletion. It wraps
	// [ErrRefused].
	ErrLocked error = requestRefusedError("a retention policy or a hold keeps the bucket's objects from being deleted")
	// ErrUnsafe means that an object store lacks the conditional writes or the consistent reads that [Bucket]
	// requires.
	ErrUnsafe = errors.New("two servers could overwrite each other's records there")
)
