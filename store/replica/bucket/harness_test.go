package bucket_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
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

// The tests of this file are for both Google and Azure. Like those in google_test.go, they talk only to
// stubs on this machine.

const secret = "hunter2"

// azureKey is secret twice, which is valid Base64.
var azureKey = map[string]string{"AZURE_STORAGE_ACCOUNT": "acme", "AZURE_STORAGE_KEY": secret + secret + "0="}

func with(env map[string]string, name, value string) map[string]string {
	more := maps.Clone(env)
	more[name] = value
	return more
}

// cloud returns the bucket logs with the prefix a/b, behind a stub.
func cloud(t *testing.T, scheme string, h http.HandlerFunc) bucket.Bucket {
	t.Helper()
	return open(t, scheme+"://logs/a/b/", bucket.Options{Endpoint: stub(t, h)}, azureKey)
}

// tells expects an error with some words, and without the secret.
func tells(t *testing.T, err error, words string) {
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
	want(t, err, nil)
	return b
}

// stub starts a server, and returns its URL.
func stub(t *testing.T, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}
