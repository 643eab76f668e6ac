// Package bucket has the little that package replica needs of an object store, for S3, Google Cloud Storage, Azure
// Blob Storage and in memory.
package bucket

import (
	"context"
	"errors"
	"io"
	"time"
)

// Bucket is a prefix in an object store. Names are relative to it. Reads and lists must show every write that has
// ended. A write that fails may still take effect, even later. A call succeeds only if the object store itself has
// confirmed it. All methods are safe for concurrent use.
type Bucket interface {
	// Create stores an object unless the name is taken, and then fails with [ErrExists]. It does not retry.
	Create(ctx context.Context, name string, content []byte) error
	// Upload stores an object of any size, which appears whole or not at all. If content is an [io.Seeker], it may be
	// read more than once.
	Upload(ctx context.Context, name string, content io.Reader, size int64) error
	// Get opens an object, which can be read until ctx ends. It fails with [ErrMissing].
	Get(ctx context.Context, name string) (content io.ReadCloser, size int64, err error)
	// List returns at most limit objects whose names begin with prefix and sort after the name after, sorted by name.
	List(ctx context.Context, prefix, after string, limit int) ([]Entry, error)
	// Delete succeeds if there is no such object, too. It fails with [ErrLocked].
	Delete(ctx context.Context, name string) error
	// AbortUploads frees the parts of unfinished uploads that began before a time, and whose names begin with prefix.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error
	// String returns the URL, for messages.
	String() string
}

// Entry is an object in a list.
type Entry struct {
	Name string
	Size int64
}

// Errors of a bucket.
var (
	// ErrExists means that the condition of Create has failed.
	ErrExists = errors.New("the object exists")
	// ErrMissing means that the object store itself has said that there is no such object.
	ErrMissing = errors.New("there is no such object")
	// ErrNoBucket means that the bucket does not exist.
	ErrNoBucket = errors.New("the bucket does not exist")
	// ErrRefused means that the credentials, the permissions or the region are wrong.
	ErrRefused = errors.New("the request was refused")
	// ErrDenied is the [ErrRefused] for credentials that are wrong, or that lack a permission.
	ErrDenied error = refusedError("the bucket has refused the credentials")
	// ErrExpired is the [ErrRefused] for credentials that were valid for a limited time.
	ErrExpired error = refusedError("the credentials for the bucket have expired")
	// ErrLocked is the [ErrRefused] for an object that a retention policy or a hold protects.
	ErrLocked error = refusedError("a retention policy or a hold keeps the bucket's objects from being deleted")
	// ErrUnsafe means that a bucket does not behave as [Bucket] requires.
	ErrUnsafe = errors.New("two servers could overwrite each other's records there")
)
