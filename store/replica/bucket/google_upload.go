package bucket

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"net/url"
	"strconv"
	"strings"
)

const (
	// statusResumeIncomplete is the HTTP status with which Google accepts a part of a resumable upload and asks
	// for more.
	statusResumeIncomplete = 308
	// uploadIDParam is the query parameter that identifies a resumable upload. Its value also authorizes writes
	// to that upload, so it is a secret.
	uploadIDParam     = "upload_id"
	binaryContentType = "application/octet-stream"
)

// A googleUpload is the state of one resumable upload. The parts must be sent in order, and Google creates the
// object when it receives the last byte.
type googleUpload struct {
	bucket  *googleStorage
	object  Entry
	session *url.URL
	stored  int64 // how many bytes Google has confirmed
	done    bool
}

// Upload implements [Bucket]. It retries each request a few times, and begins a new upload if Google drops one.
func (g *googleStorage) Upload(ctx context.Context, name string, content io.Reader, size int64) error {
	return restartUploadIfDropped(content, size, func(content io.Reader) error {
		return g.attemptUpload(ctx, name, content, size)
	})
}

func (g *googleStorage) attemptUpload(ctx context.Context, name string, content io.Reader, size int64) error {
	u := &googleUpload{bucket: g, object: Entry{Name: name, Size: size}}
	if err := retryUploadRequest(ctx, partStallTimeout, u.start); err != nil {
		return err
	}

	buffer := make([]byte, min(size, minPartSize)) // all parts but the last must be multiples of 256 KiB
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	for !u.done {
		offset := u.stored
		part := buffer[:min(size-offset, minPartSize)]
		if _, err := io.ReadFull(content, part); err != nil {
			return err
		}
		sum.Write(part)

		err := retryUploadRequest(ctx, partStallTimeout, func(ctx context.Context) error {
			return u.sendPart(ctx, offset, part, sum.Sum(nil))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (u *googleUpload) start(ctx context.Context) error {
	g := u.bucket
	response, err := g.do(ctx, &googleRequest{
		method:   http.MethodPost,
		path:     "/upload" + g.objectCollectionPath(),
		notFound: ErrNoBucket,
		query:    url.Values{"uploadType": {"resumable"}, "name": {g.prefix + u.object.Name}},
		header: http.Header{
			"X-Upload-Content-Type":   {binaryContentType},
			"X-Upload-Content-Length": {strconv.FormatInt(u.object.Size, 10)},
		},
	})
	if err != nil {
		return err
	}
	defer response.Body.Close()

	// Only the path and query of the returned session URL are used, so that the access token and the data are
	// never sent to a host other than the configured endpoint.
	if u.session, err = response.Location(); err != nil || !u.session.Query().Has(uploadIDParam) {
		return errors.New("the endpoint has not started an upload as Google Cloud Storage does")
	}
	return nil
}

// sendPart uploads the part that starts at offset, and resends its remainder until Google has confirmed all of
// it. Google may store fewer bytes than were sent, and ignores bytes that it already has. checksum is the
// CRC32C of the object up to the end of this part.
func (u *googleUpload) sendPart(ctx context.Context, offset int64, part, checksum []byte) error {
	end := offset + int64(len(part))
	last := end == u.object.Size
	for !u.done && (last || u.stored < end) {
		r := &googleRequest{
			method: http.MethodPut,
			path:   u.session.EscapedPath(),
			query:  u.session.Query(),
			body:   part[u.stored-offset:],
			header: http.Header{
				"Content-Type":  {binaryContentType},
				"Content-Range": {formatContentRange(u.stored, end, u.object.Size)},
			},
		}
		if last { // the last part carries the checksum, and Google creates the object only if it matches
			r.header.Set("X-Goog-Hash", "crc32c="+base64.StdEncoding.EncodeToString(checksum))
		}

		response, err := u.bucket.do(ctx, r)
		if err != nil {
			// If an earlier attempt completed the upload but its response was lost, Google may no longer know
			// the session. The upload has then succeeded if the object exists.
			u.done = last && objectExists(ctx, u.bucket, u.object)
			if u.done {
				return nil
			}
			return err
		}

		if response.StatusCode == statusResumeIncomplete {
			err = u.recordConfirmedBytes(response, end)
		} else {
			err = u.checkFinalResponse(ctx, response, last)
		}
		response.Body.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func formatContentRange(from, to, size int64) string {
	if from == to {
		return fmt.Sprintf("bytes */%d", size)
	}
	return fmt.Sprintf("bytes %d-%d/%d", from, to-1, size)
}

// recordConfirmedBytes updates u.stored from the Range header of a 308 response. It returns an error if Google
// confirms no new bytes, or bytes beyond end, which were never sent.
func (u *googleUpload) recordConfirmedBytes(response *http.Response, end int64) error {
	readLimitedBody(response)
	lastByte, err := strconv.ParseInt(strings.TrimPrefix(response.Header.Get("Range"), "bytes=0-"), 10, 64)
	if err != nil || lastByte < u.stored || lastByte >= end {
		return fmt.Errorf("the upload does not get past byte %d", u.stored)
	}
	u.stored = lastByte + 1
	return nil
}

// checkFinalResponse verifies the name and size of the object that a finished upload has created. A storage
// emulator can produce the wrong size when a part is retried. Such an object is deleted, because servers would
// otherwise try to load it as the newest backup.
func (u *googleUpload) checkFinalResponse(ctx context.Context, response *http.Response, last bool) error {
	created, err := u.bucket.parseWriteResponse(response, u.object.Name)
	if err != nil {
		return err
	}
	if created.Size != u.object.Size {
		wrong := fmt.Errorf("the upload has made an object of %d bytes instead of %d", created.Size, u.object.Size)
		return errors.Join(wrong, u.bucket.Delete(ctx, u.object.Name))
	}

	u.done = last
	if !last {
		return errors.New("the endpoint has ended an upload before its last part")
	}
	return nil
}
