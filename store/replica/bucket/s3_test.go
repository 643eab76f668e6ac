package bucket_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

func keys(name string) string {
	return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
}

func serve(t *testing.T, o bucket.S3Options, h http.HandlerFunc) *bucket.S3 {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	o.Endpoint = server.URL
	b, err := bucket.OpenS3("s3://logs/a/b/", o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestOpenRefuses(t *testing.T) {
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
		if _, err := bucket.OpenS3(c.url, c.o); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", c.url, err, c.want)
		}
	}
}

func TestCreateIsOneConditionalRequest(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("\ufeff[work]\r\naws_access_key_id = from-file\r\naws_secret_access_key = a#b\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"AWS_PROFILE": "work", "AWS_REGION": "eu-north-1"}
	var requests atomic.Int64
	b := serve(t, bucket.S3Options{CredentialsFile: file, Getenv: func(name string) string { return env[name] }}, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, _ := io.ReadAll(r.Body)
		signed := r.Header.Get("Authorization")
		if r.URL.Path != "/logs/a/b/log/1" || r.Header.Get("If-None-Match") != "*" || string(body) != "content" ||
			len(r.Header.Get("X-Amz-Content-Sha256")) != 64 || !strings.Contains(signed, "=from-file/") || !strings.Contains(signed, "/eu-north-1/") {
			t.Errorf("%s %v %q", r.URL, r.Header, body)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	if err := b.Create(t.Context(), "log/1", []byte("content")); err == nil || requests.Load() != 1 {
		t.Errorf("%v after %d requests", err, requests.Load())
	}
}

func TestAnswers(t *testing.T) {
	t.Parallel()
	said := func(code string) string {
		return fmt.Sprintf("<Error><Code>%s</Code><Message>Why.</Message></Error>", code)
	}
	for _, c := range []struct {
		status int
		body   string
		want   error // nil: none of the package's
	}{
		{404, said("NoSuchKey"), bucket.ErrMissing},
		{404, said("NoSuchBucket"), bucket.ErrNoBucket},
		{404, "", nil},
		{404, "<html>no such route</html>", nil},
		{412, said("PreconditionFailed"), bucket.ErrExists},
		{409, said("ConditionalRequestConflict"), nil},
		{403, said("SignatureDoesNotMatch"), bucket.ErrRefused},
		{400, said("KMS.ThrottlingException"), nil},
		{503, said("SlowDown"), nil},
	} {
		b := serve(t, bucket.S3Options{Getenv: keys}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		})
		_, _, err := b.Get(t.Context(), "log/1")
		for _, known := range []error{bucket.ErrMissing, bucket.ErrNoBucket, bucket.ErrExists, bucket.ErrRefused} {
			if err == nil || errors.Is(err, known) != errors.Is(c.want, known) {
				t.Errorf("%d %s: %v, want %v", c.status, c.body, err, c.want)
			}
		}
	}
}
