package bucket_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestMemory(t *testing.T) {
	t.Parallel()
	testBucket(t, bucket.NewMemory())
}

func TestMinIO(t *testing.T) {
	t.Parallel()
	endpoint := os.Getenv("ONCELOG_TEST_MINIO")
	if endpoint == "" {
		t.Skip("it needs a MinIO at ONCELOG_TEST_MINIO; .ci/minio starts one")
	}

	user, password := os.Getenv("ONCELOG_TEST_MINIO_USER"), os.Getenv("ONCELOG_TEST_MINIO_PASSWORD")
	env := map[string]string{"AWS_ACCESS_KEY_ID": user, "AWS_SECRET_ACCESS_KEY": password}
	name := "test-" + strings.ToLower(rand.Text())
	b, err := bucket.OpenS3("s3://"+name+"/a b+c/ü", bucket.S3Options{
		Endpoint: endpoint, Getenv: func(v string) string { return env[v] },
	})
	wantErr(t, err, nil)
	_, _, err = b.Get(t.Context(), "log/1")
	wantErr(t, err, bucket.ErrNoBucket)

	admin, err := minio.New(strings.TrimPrefix(endpoint, "http://"),
		&minio.Options{Creds: credentials.NewStaticV4(user, password, "")})
	wantErr(t, err, nil)
	wantErr(t, admin.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}), nil)
	testBucket(t, b)
}

// azurite returns the variables and the endpoint of the emulator's account, and a client that may make containers.
func azurite(t *testing.T) (env map[string]string, endpoint string, admin *service.Client) {
	t.Helper()
	if endpoint = os.Getenv("ONCELOG_TEST_AZURITE"); endpoint == "" {
		t.Skip("it needs an Azurite at ONCELOG_TEST_AZURITE; .ci/clouds/run starts one")
	}

	account, key := path.Base(endpoint), os.Getenv("ONCELOG_TEST_AZURITE_KEY")
	signer, err := service.NewSharedKeyCredential(account, key)
	wantErr(t, err, nil)
	admin, err = service.NewClientWithSharedKeyCredential(endpoint, signer, nil)
	wantErr(t, err, nil)
	return map[string]string{"AZURE_STORAGE_ACCOUNT": account, "AZURE_STORAGE_KEY": key}, endpoint, admin
}

// An Azure container must satisfy the same contract as S3. This is tested only with an emulator.
func TestEmulatorOfAzure(t *testing.T) {
	t.Parallel()
	env, endpoint, admin := azurite(t)
	name := "test-" + strings.ToLower(rand.Text())
	b := open(t, "az://"+name+"/a b+c/ü", bucket.Options{Endpoint: endpoint}, env)
	_, _, err := b.Get(t.Context(), "log/1")
	wantErr(t, err, bucket.ErrNoBucket)

	_, err = admin.CreateContainer(t.Context(), name, nil)
	wantErr(t, err, nil)
	testBucket(t, b)

	withSAS := func(rights sas.ContainerPermissions, valid time.Duration) bucket.Bucket {
		signed, err := admin.NewContainerClient(name).GetSASURL(rights, time.Now().Add(valid), nil)
		wantErr(t, err, nil)
		env["AZURE_STORAGE_SAS_TOKEN"] = signed // it comes before the key
		return open(t, "az://"+name+"/sas", bucket.Options{Endpoint: endpoint}, env)
	}
	needed := sas.ContainerPermissions{Read: true, Write: true, Delete: true, List: true}
	testBucket(t, withSAS(needed, time.Hour))
	wantErr(t, withSAS(needed, -time.Hour).Create(t.Context(), "new", []byte("x")), bucket.ErrExpired)
	readOnly := withSAS(sas.ContainerPermissions{Read: true}, time.Hour)
	wantErr(t, readOnly.Create(t.Context(), "new", []byte("x")), bucket.ErrDenied)
}

// A Google bucket must satisfy the same contract as S3. This is tested only with an emulator.
func TestEmulatorOfGoogle(t *testing.T) {
	t.Parallel()
	emulator, err := url.Parse(os.Getenv("ONCELOG_TEST_FAKE_GCS"))
	wantErr(t, err, nil)
	if emulator.Host == "" {
		t.Skip("it needs a fake-gcs-server at ONCELOG_TEST_FAKE_GCS; .ci/clouds/run starts one")
	}

	relay := httputil.NewSingleHostReverseProxy(emulator)
	// The emulator's 404 for a download lacks the header and the text that Google's has.
	relay.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusNotFound && r.Request.URL.Query().Get("alt") == "media" {
			r.Body.Close()
			r.Header = http.Header{"X-Guploader-Uploadid": {"1"}}
			r.Body = io.NopCloser(strings.NewReader("No such object: x"))
		}
		return nil
	}

	name := "test-" + strings.ToLower(rand.Text())
	b := open(t, "gs://"+name+"/a b+c/ü", bucket.Options{Endpoint: startStub(t, relay.ServeHTTP)}, nil)
	_, err = b.List(t.Context(), "", "", 1)
	wantErr(t, err, bucket.ErrNoBucket)

	made, err := http.Post(emulator.String()+"/storage/v1/b", "application/json", strings.NewReader(`{"name":"`+name+`"}`))
	wantErr(t, err, nil)
	made.Body.Close()
	testBucket(t, b)
}

// testBucket checks what every implementation of Bucket must do. The bucket must be empty.
func testBucket(t *testing.T, b bucket.Bucket) {
	t.Helper()
	ctx := t.Context()
	wantObject := func(name string, content []byte) {
		t.Helper()
		r, size, err := b.Get(ctx, name)
		wantErr(t, err, nil)
		got, err := io.ReadAll(r)
		wantErr(t, errors.Join(err, r.Close()), nil)
		if size != int64(len(content)) || !bytes.Equal(got, content) {
			t.Fatalf("%s has the size %d and %d bytes, want the %d bytes that were stored", name, size, len(got), len(content))
		}
	}

	for i := range 5 {
		wantErr(t, b.Create(ctx, fmt.Sprint("log/", i), []byte("first")), nil)
	}
	wantErr(t, b.Create(ctx, "log/1", []byte("second")), bucket.ErrExists)
	wantObject("log/1", []byte("first"))

	wantErr(t, errors.Join(b.Delete(ctx, "log/2"), b.Delete(ctx, "log/2")), nil)
	_, _, err := b.Get(ctx, "log/2")
	wantErr(t, err, bucket.ErrMissing)

	large := make([]byte, 17<<20) // three parts
	rand.Read(large)
	wantErr(t, b.Upload(ctx, "base/whole", bytes.NewReader(large), int64(len(large))), nil)
	wantObject("base/whole", large)
	broken := io.MultiReader(bytes.NewReader(large[:9<<20]), iotest.ErrReader(os.ErrClosed))
	wantErr(t, b.Upload(ctx, "base/broken", broken, int64(len(large))), os.ErrClosed)
	if err := b.Upload(ctx, "base/short", bytes.NewReader(large[:16<<20]), int64(len(large))); err == nil {
		t.Error("an upload whose content ends early succeeded, want an error")
	}

	wantErr(t, b.Upload(ctx, "empty", strings.NewReader(""), 0), nil)
	wantObject("empty", nil)

	if ranges, ok := b.(rangeGetter); ok {
		r, err := ranges.GetRange(ctx, "base/whole", 9<<20, 100)
		wantErr(t, err, nil)
		got, err := io.ReadAll(r)
		wantErr(t, errors.Join(err, r.Close()), nil)
		if !bytes.Equal(got, large[9<<20:][:100]) {
			t.Errorf("GetRange returned %d bytes that differ from the 100 that were stored there", len(got))
		}
	}
	wantErr(t, b.AbortUploads(ctx, "base/", time.Now()), nil)

	wantList := func(prefix, after string, entries ...bucket.Entry) {
		t.Helper()
		isListed := func(got, want bucket.Entry) bool {
			return got.Name == want.Name && got.Size == want.Size && !got.Modified.IsZero()
		}
		if got, err := b.List(ctx, prefix, after, 2); err != nil || !slices.EqualFunc(got, entries, isListed) {
			t.Errorf("List(%q) after %q = %v, %v; want %v", prefix, after, got, err, entries)
		}
	}

	wantList("base/", "", bucket.Entry{Name: "base/whole", Size: 17 << 20})
	wantList("log/", "log/0", bucket.Entry{Name: "log/1", Size: 5}, bucket.Entry{Name: "log/3", Size: 5})
	wantList("log/", "log/2", bucket.Entry{Name: "log/3", Size: 5}, bucket.Entry{Name: "log/4", Size: 5})
	wantList("log/", "log/4")
}
