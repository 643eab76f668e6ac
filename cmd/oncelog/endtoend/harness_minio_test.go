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

// prefixInMinIO is a prefix in a bucket of the test's own.
type prefixInMinIO struct {
	t           *testing.T
	client      *minio.Client
	bucket, url string
	endpoint    string
	credentials string // a file
}

// newPrefix makes a bucket without a store. The test runs beside others, or is skipped if there is no MinIO.
func newPrefix(t *testing.T) *prefixInMinIO {
	t.Helper()
	return newPrefixAt(t, "ONCELOG_TEST_MINIO")
}

// newPrefixAt is newPrefix for the MinIO whose URL is in a variable.
func newPrefixAt(t *testing.T, variable string) *prefixInMinIO {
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

	p := &prefixInMinIO{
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

// newStoreInMinIO is newPrefix with an empty store.
func newStoreInMinIO(t *testing.T) *prefixInMinIO {
	t.Helper()
	p := newPrefix(t)
	p.exits(exitOK, "has an empty store", "bucket", "init", p.url)
	return p
}

// reaching adds the flags for reaching the bucket.
func (p *prefixInMinIO) reaching(args ...string) []string {
	return append(args, "--bucket-endpoint", p.endpoint, "--bucket-credentials-file", p.credentials)
}

// server returns a server of the store that has not been started.
func (p *prefixInMinIO) server(flags ...string) *serverProcess {
	return unstarted(p.t, p.reaching(append([]string{"--bucket", p.url, "--bucket-every", "10ms"}, flags...)...)...)
}

func (p *prefixInMinIO) writer(flags ...string) *serverProcess {
	p.t.Helper()
	g := p.server(flags...)
	g.start()
	return g
}

// standby starts a server and waits until it has caught up.
func (p *prefixInMinIO) standby(flags ...string) *serverProcess {
	p.t.Helper()
	g := p.server(flags...)
	g.launch()
	awaitAnswer(p.t, g.url+"/readyz", "is a standby")
	return g
}

// exits runs a command that reaches the bucket.
func (p *prefixInMinIO) exits(code int, says string, args ...string) {
	p.t.Helper()
	exitsWith(p.t, code, says, p.reaching(args...)...)
}

// through returns the same prefix behind a proxy that can change the answers.
func (p *prefixInMinIO) through(change func(*http.Response)) *prefixInMinIO {
	to, err := url.Parse(p.endpoint)
	if err != nil {
		p.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to) // it keeps the Host, which is signed
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(r *http.Response) error { change(r); return nil }
	s := httptest.NewServer(proxy)
	p.t.Cleanup(s.Close)
	behind := *p
	behind.endpoint = s.URL
	return &behind
}

// objects lists the names of all objects in the bucket.
func (p *prefixInMinIO) objects() (names []string) {
	p.t.Helper()
	for o := range p.client.ListObjectsIter(p.t.Context(), p.bucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			p.t.Fatal(o.Err)
		}
		names = append(names, o.Key)
	}
	return names
}
