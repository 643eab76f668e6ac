package endtoend

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	keys "github.com/minio/minio-go/v7/pkg/credentials"
)

// minioPrefix is a prefix in a fresh MinIO bucket.
type minioPrefix struct {
	t           *testing.T
	client      *minio.Client
	bucket, url string
	endpoint    string
	credentials string // path of the credentials file
}

// newMinIOPrefix creates a bucket without a store and marks the test as parallel. It skips the test if there is no
// MinIO.
func newMinIOPrefix(t *testing.T) *minioPrefix {
	t.Helper()
	return newMinIOPrefixAt(t, "ONCELOG_TEST_MINIO")
}

// newMinIOPrefixAt is newMinIOPrefix for the MinIO whose URL is in the given environment variable.
func newMinIOPrefixAt(t *testing.T, variable string) *minioPrefix {
	t.Helper()
	endpoint := os.Getenv(variable)
	if endpoint == "" {
		t.Skip("this needs a MinIO: run bash .ci/minio")
	}

	t.Parallel()
	user, password := os.Getenv("ONCELOG_TEST_MINIO_USER"), os.Getenv("ONCELOG_TEST_MINIO_PASSWORD")
	client, err := minio.New(strings.TrimPrefix(endpoint, "http://"), &minio.Options{
		Creds: keys.NewStaticV4(user, password, ""), Region: "us-east-1", Transport: &http.Transport{DisableKeepAlives: true},
	})
	if err != nil {
		t.Fatal(err)
	}

	p := &minioPrefix{
		t: t, client: client, bucket: strings.ToLower(rand.Text()), endpoint: endpoint,
		credentials: credentialsFile(t, user, password),
	}
	p.url = "s3://" + p.bucket + "/orders"
	if err := client.MakeBucket(t.Context(), p.bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	return p
}

func credentialsFile(t *testing.T, user, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file,
		fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", user, password), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// newStoreInMinIO is newMinIOPrefix with an empty store.
func newStoreInMinIO(t *testing.T) *minioPrefix {
	t.Helper()
	p := newMinIOPrefix(t)
	p.wantExit(exitOK, "has an empty store", "bucket", "init", p.url)
	return p
}

// withBucketFlags appends the flags for the bucket's endpoint and credentials to args.
func (p *minioPrefix) withBucketFlags(args ...string) []string {
	return append(args, "--bucket-endpoint", p.endpoint, "--bucket-credentials-file", p.credentials)
}

// newUnstartedServer returns a server of the store that has not been started.
func (p *minioPrefix) newUnstartedServer(flags ...string) *serverProcess {
	return newUnstartedServer(p.t,
		p.withBucketFlags(append([]string{"--bucket", p.url, "--bucket-every", "10ms"}, flags...)...)...)
}

func (p *minioPrefix) startWriter(flags ...string) *serverProcess {
	p.t.Helper()
	g := p.newUnstartedServer(flags...)
	g.start()
	return g
}

// startStandby starts a server and waits until it has caught up.
func (p *minioPrefix) startStandby(flags ...string) *serverProcess {
	p.t.Helper()
	g := p.newUnstartedServer(flags...)
	g.launch()
	awaitResponse(p.t, g.url+"/readyz", "is a standby")
	return g
}

// wantExit runs a command on the bucket, and checks its exit code and standard error.
func (p *minioPrefix) wantExit(code int, wantStderr string, args ...string) {
	p.t.Helper()
	wantExit(p.t, code, wantStderr, p.withBucketFlags(args...)...)
}

// behindProxy returns the same prefix behind a proxy that passes each response to change.
func (p *minioPrefix) behindProxy(change func(*http.Response)) *minioPrefix {
	to, err := url.Parse(p.endpoint)
	if err != nil {
		p.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to) // it keeps the Host, which is signed
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(r *http.Response) error { change(r); return nil }
	s := httptest.NewServer(proxy)
	p.t.Cleanup(s.Close)
	proxied := *p
	proxied.endpoint = s.URL
	return &proxied
}

// objects lists the names of all objects in the bucket.
func (p *minioPrefix) objects() (names []string) {
	p.t.Helper()
	for o := range p.client.ListObjectsIter(p.t.Context(), p.bucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			p.t.Fatal(o.Err)
		}
		names = append(names, o.Key)
	}
	return names
}
