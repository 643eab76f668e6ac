package bucket_test

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestOpenS3RefusesBadOptions(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	const local = "http://127.0.0.1:1"
	for _, c := range []struct {
		url  string
		o    bucket.S3Options
		want string
	}{
		{"logs/a", bucket.S3Options{Endpoint: local, Getenv: keys}, "write s3://bucket/prefix"},
		{"s3://", bucket.S3Options{Endpoint: local, Getenv: keys}, "not the name of a bucket"},
		{"s3://localhost:9000/logs", bucket.S3Options{Endpoint: local, Getenv: keys}, "--bucket-endpoint"},
		{"s3://logs/a/../b", bucket.S3Options{Endpoint: local, Getenv: keys}, "cannot be a prefix"},
		{"s3://logs", bucket.S3Options{Endpoint: "127.0.0.1:1", Getenv: keys}, "https:// or http://"},
		{"s3://logs", bucket.S3Options{Endpoint: "http://me:hunter2@127.0.0.1:1", Getenv: keys}, "without a user"},
		{"s3://logs", bucket.S3Options{Endpoint: local, Getenv: func(string) string { return "" }}, "no credentials"},
		{"s3://logs", bucket.S3Options{Endpoint: local, Getenv: keys, CredentialsFile: file}, "AWS's format"},
		{"s3://logs", bucket.S3Options{Endpoint: local, Getenv: keys, CredentialsFile: file + "x"}, file + "x"},
	} {
		_, err := bucket.OpenS3(c.url, c.o)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with %q and no secret", c.url, err, c.want)
		}
	}
}

func TestCreateIsOneConditionalRequest(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	const credentials = "\ufeff[work]\r\naws_access_key_id = from-file\r\naws_secret_access_key = a#b\r\n"
	if err := os.WriteFile(file, []byte(credentials), 0o600); err != nil {
		t.Fatal(err)
	}

	env := map[string]string{"AWS_PROFILE": "work", "AWS_REGION": "eu-north-1"}
	var requests atomic.Int64
	options := bucket.S3Options{CredentialsFile: file, Getenv: func(name string) string { return env[name] }}
	b := openS3Stub(t, options, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path != "/logs/a/b/log/1" || string(body) != "content" {
			t.Errorf("got %q for %s, want \"content\" for /logs/a/b/log/1", body, r.URL)
		}
		if r.Header.Get("If-None-Match") != "*" || len(r.Header.Get("X-Amz-Content-Sha256")) != 64 {
			t.Errorf("got the headers %v, want If-None-Match: * and the content's SHA-256", r.Header)
		}
		signed := r.Header.Get("Authorization")
		if !strings.Contains(signed, "=from-file/") || !strings.Contains(signed, "/eu-north-1/") {
			t.Errorf("Authorization = %q, want the key from-file and the region eu-north-1", signed)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})

	if err := b.Create(t.Context(), "log/1", []byte("content")); err == nil || requests.Load() != 1 {
		t.Errorf("Create = %v after %d requests, want an error after 1", err, requests.Load())
	}
}

func TestS3ErrorsAreClassified(t *testing.T) {
	t.Parallel()
	errorBody := func(code string) string {
		return fmt.Sprintf("<Error><Code>%s</Code><Message>Why.</Message></Error>", code)
	}

	for _, c := range []struct {
		status int
		body   string
		want   error // nil: none of the package's
	}{
		{404, errorBody("NoSuchKey"), bucket.ErrMissing},
		{404, errorBody("NoSuchBucket"), bucket.ErrNoBucket},
		{404, "", nil},
		{404, "<html>no such route</html>", nil},
		{412, errorBody("PreconditionFailed"), bucket.ErrExists},
		{409, errorBody("ConditionalRequestConflict"), nil},
		{403, errorBody("SignatureDoesNotMatch"), bucket.ErrRefused},
		{400, errorBody("KMS.ThrottlingException"), nil},
		{503, errorBody("SlowDown"), nil},
	} {
		b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		})

		_, _, err := b.Get(t.Context(), "log/1")
		for _, known := range []error{bucket.ErrMissing, bucket.ErrNoBucket, bucket.ErrExists, bucket.ErrRefused} {
			if err == nil || errors.Is(err, known) != errors.Is(c.want, known) {
				t.Errorf("status %d with %q: got %v, want %v", c.status, c.body, err, c.want)
			}
		}
	}
}

func writeS3Error(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>Why.</Message></Error>", code)
}

func TestErrorsNameTheirCause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status        int
		code, message string
		want          error
	}{
		{400, "ExpiredToken", "have expired", bucket.ErrExpired},
		{400, "InvalidToken", "refused the credentials", bucket.ErrDenied},
		{403, "InvalidAccessKeyId", "refused the credentials", bucket.ErrDenied},
		{403, "InvalidObjectState", "archived", bucket.ErrRefused},
		{403, "RequestTimeTooSkewed", "clock", bucket.ErrRefused},
		{301, "PermanentRedirect", "give --bucket-region eu-west-3", bucket.ErrRefused},
		{400, "AuthorizationHeaderMalformed", "give --bucket-region eu-west-3", bucket.ErrRefused},
		{400, "KMS.DisabledException", "KMS key", bucket.ErrRefused},
		{400, "KMS.KMSInvalidStateException", "KMS key", bucket.ErrRefused},
		{501, "NotImplemented", "it cannot be used", bucket.ErrRefused},
	} {
		b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
			writeS3Error(w, c.status, c.code)
		})
		err := b.Create(t.Context(), "log/1", []byte("content"))
		wantErr(t, err, c.want)
		wantErr(t, err, bucket.ErrRefused)
		if !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s: got %v, want it to contain %q", c.code, err, c.message)
		}
	}
}

// Each provider demands Content-MD5, as one with Object Lock does, and completes a multipart upload differently.
func TestUploadAdaptsToS3Providers(t *testing.T) {
	t.Parallel()
	for name, complete := range map[string]func(conditional bool) (stored bool, status int, code string){
		"a policy demands the condition": func(conditional bool) (bool, int, string) {
			if conditional {
				return true, 0, ""
			}
			return false, 403, "AccessDenied"
		},
		"the condition is not implemented": func(conditional bool) (bool, int, string) {
			if conditional {
				return false, 501, "NotImplemented"
			}
			return true, 0, ""
		},
		"it has ended before":    func(bool) (bool, int, string) { return true, 404, "NoSuchUpload" },
		"the object has arrived": func(bool) (bool, int, string) { return true, 412, "PreconditionFailed" },
	} {
		var exists atomic.Bool
		b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			sum := md5.Sum(body)
			w.Header().Set("Etag", `"1"`)

			switch {
			case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]):
				writeS3Error(w, 403, "MissingContentMD5")
			case r.URL.Query().Has("uploads"):
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodPost:
				stored, status, code := complete(r.Header.Get("If-None-Match") == "*")
				exists.Store(stored)
				if status != 0 {
					writeS3Error(w, status, code)
					return
				}
				fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>logs</Bucket></CompleteMultipartUploadResult>")
			case r.Method == http.MethodGet && exists.Load():
				fmt.Fprint(w, "<ListBucketResult><Contents><Key>a/b/base/1</Key><Size>4</Size></Contents></ListBucketResult>")
			}
		})

		wantErr(t, b.Create(t.Context(), "log/1", []byte("slot")), nil)
		if err := b.Upload(t.Context(), "base/1", strings.NewReader("base"), 4); err != nil || !exists.Load() {
			t.Errorf("%s: Upload = %v (stored: %t), want the object stored", name, err, exists.Load())
		}
	}
}

func TestRangeIsRightEvenIfItIsIgnored(t *testing.T) {
	t.Parallel()
	for _, ignored := range []bool{false, true} {
		b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, r *http.Request) {
			if ignored {
				r.Header.Del("Range")
			}
			w.Header().Set("Etag", `"1"`)
			http.ServeContent(w, r, "", time.Now(), strings.NewReader("0123456789"))
		})

		content, err := b.GetRange(t.Context(), "base/1", 7, 3)
		wantErr(t, err, nil)
		if got, _ := io.ReadAll(content); string(got) != "789" {
			t.Errorf("Range ignored = %t: got %q, want 789", ignored, got)
		}
		wantErr(t, content.Close(), nil)
	}
}

func TestCredentialsFileIsReadAgain(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	save := func(text string) { wantErr(t, os.WriteFile(file, []byte(text), 0o600), nil) }
	save("[default]\naws_access_key_id = old\naws_secret_access_key = 1\n")

	b := openS3Stub(t, bucket.S3Options{CredentialsFile: file, Getenv: keys}, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"1"`)
		if !strings.Contains(r.Header.Get("Authorization"), "=new/") {
			writeS3Error(w, 400, "ExpiredToken")
		}
	})

	awaitResult := func(message string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for got := ""; !strings.Contains(got, message); time.Sleep(50 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("got %s, want %s", got, message)
			}
			got = fmt.Sprint(b.Create(ctx, "log/1", []byte("slot")))
		}
	}

	save("[default]\naws_acc")
	awaitResult("they cannot be renewed")
	save("[default]\naws_access_key_id = new\naws_secret_access_key = 2\n")
	awaitResult("<nil>")
}

func TestObjectLockIsFound(t *testing.T) {
	t.Parallel()
	configured := func(rule string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w,
				"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>%s</ObjectLockConfiguration>", rule)
		}
	}
	refusing := func(status int, code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { writeS3Error(w, status, code) }
	}
	check := func(respond http.HandlerFunc) error {
		return openS3Stub(t, bucket.S3Options{Getenv: keys}, respond).CheckUnlocked(t.Context())
	}

	err := check(configured("<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>30</Days></DefaultRetention></Rule>"))
	wantErr(t, err, bucket.ErrLocked)
	wantMessage(t, err, "its period in days is 30")

	const eventHold = "<DefaultEventHold><Years>1</Years></DefaultEventHold>"
	wantErr(t, check(configured("<Rule><DefaultRetention>"+eventHold+"</DefaultRetention></Rule>")), bucket.ErrLocked)
	wantErr(t, check(configured("")), nil) // it retains only the objects that ask for it
	wantErr(t, check(refusing(404, "ObjectLockConfigurationNotFoundError")), nil)
	wantErr(t, check(refusing(403, "AccessDenied")), bucket.ErrDenied)

	const denied = "<Error><Code>AccessDenied</Code>" +
		"<Message>Access Denied because object protected by object lock.</Message></Error>"
	b := openS3Stub(t, bucket.S3Options{Getenv: keys}, plainError(403, denied))
	wantErr(t, b.Delete(t.Context(), "log/1"), bucket.ErrLocked)
}

func TestUploadThatS3DropsIsRestarted(t *testing.T) {
	t.Parallel()
	for code, status := range map[string]int{"ConditionalRequestConflict": 409, "NoSuchUpload": 404} {
		var uploads atomic.Int64
		b := openS3Stub(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, r *http.Request) {
			switch body, _ := io.ReadAll(r.Body); {
			case r.URL.Query().Has("uploads"):
				fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>",
					uploads.Add(1))
			case string(body) == "base":
				w.Header().Set("Etag", `"1"`)
			case r.URL.Query().Get("uploadId") == "2":
				fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>logs</Bucket></CompleteMultipartUploadResult>")
			default:
				writeS3Error(w, status, code)
			}
		})
		wantErr(t, b.Upload(t.Context(), "base/1", strings.NewReader("base"), 4), nil)
	}
}
