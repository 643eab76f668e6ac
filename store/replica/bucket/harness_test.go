package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// keys is a Getenv that has only static credentials for S3.
func keys(name string) string {
	return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
}

// openS3Stub returns the S3 bucket logs with the prefix a/b, served by h.
func openS3Stub(t *testing.T, o bucket.S3Options, h http.HandlerFunc) *bucket.S3 {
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

// secret stands for a credential, which no error may contain.
const secret = "hunter2"

// azureKey is the environment of an Azure account. Its key is secret twice, padded to be valid Base64.
var azureKey = map[string]string{"AZURE_STORAGE_ACCOUNT": "acme", "AZURE_STORAGE_KEY": secret + secret + "0="}

// withVariable returns a copy of env with one more variable.
func withVariable(env map[string]string, name, value string) map[string]string {
	more := maps.Clone(env)
	more[name] = value
	return more
}

// openCloudStub returns the Google or Azure bucket logs with the prefix a/b, served by h.
func openCloudStub(t *testing.T, scheme string, h http.HandlerFunc) bucket.Bucket {
	t.Helper()
	return open(t, scheme+"://logs/a/b/", bucket.Options{Endpoint: startStub(t, h)}, azureKey)
}

// wantMessage checks that err is one line that contains words, and not the secret.
func wantMessage(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), secret) ||
		strings.Contains(err.Error(), "\n") {
		t.Errorf("got %v, want one line with %q and no secret", err, words)
	}
}

// open opens a bucket with no other variables than env.
func open(t *testing.T, address string, o bucket.Options, env map[string]string) bucket.Bucket {
	t.Helper()
	o.Getenv = func(name string) string { return env[name] }
	b, err := bucket.Open(address, o)
	wantErr(t, err, nil)
	return b
}

// startStub starts a server, and returns its URL.
func startStub(t *testing.T, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

type rangeGetter interface {
	GetRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
}

func wantErr(t *testing.T, err, wanted error) {
	t.Helper()
	if !errors.Is(err, wanted) {
		t.Fatalf("got %v, want %v", err, wanted)
	}
}

func googleError(status int, reason, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":%d,"message":%q,"errors":[{"reason":%q}]}}`, status, message, reason)
	}
}

func azureError(status int, code, detail string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Error-Code", code)
		w.WriteHeader(status)
		fmt.Fprintf(w, "\ufeff<?xml version=\"1.0\" encoding=\"utf-8\"?><Error><Code>%s</Code>"+
			"<Message>Why.\nRequestId:1</Message><AuthenticationErrorDetail>%s</AuthenticationErrorDetail></Error>",
			code, detail)
	}
}

func plainError(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for _, name := range headers {
			w.Header().Set(name, "1")
		}
		http.Error(w, body, status)
	}
}
