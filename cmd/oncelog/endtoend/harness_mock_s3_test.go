package endtoend

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// mockS3 implements the part of S3 that oncelog uses, for tests that need no MinIO. It has one bucket and checks no
// signatures.
type mockS3 struct {
	t                     *testing.T
	endpoint, credentials string

	mu      sync.Mutex
	objects map[string][]byte
	parts   map[string]map[int][]byte
	// refuse may return the status and the code of an error for a request. Set it with setRefusal.
	refuse func(*http.Request) (int, string)
}

const mockBucket = "s3://logs"

func newMockS3(t *testing.T) *mockS3 {
	t.Helper()
	m := &mockS3{
		t: t, objects: map[string][]byte{}, parts: map[string]map[int][]byte{}, credentials: credentialsFile(t, "first", "secret"),
	}
	s := httptest.NewServer(m)
	t.Cleanup(s.Close)
	m.endpoint = s.URL
	return m
}

// newStoreInMockS3 is newMockS3 with an empty store.
func newStoreInMockS3(t *testing.T) *mockS3 {
	t.Helper()
	m := newMockS3(t)
	wantExit(t, exitOK, "has an empty store", m.withBucketFlags("bucket", "init", mockBucket)...)
	return m
}

// withBucketFlags appends the flags for the bucket's endpoint and credentials to args.
func (m *mockS3) withBucketFlags(args ...string) []string {
	return append(args, "--bucket-endpoint", m.endpoint, "--bucket-credentials-file", m.credentials)
}

// withServeFlags appends the flags that make a server use the store in the bucket.
func (m *mockS3) withServeFlags(flags ...string) []string {
	return m.withBucketFlags(append(flags, "--bucket", mockBucket, "--bucket-every", "1ms")...)
}

// load stores the files of a directory as objects.
func (m *mockS3) load(dir string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()

	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			m.objects[name], err = fs.ReadFile(files, name)
		}
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mockS3) setRefusal(refuse func(*http.Request) (status int, code string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refuse = refuse
}

func (m *mockS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	fail := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>Refused.</Message></Error>", code)
	}
	if m.refuse != nil {
		if status, code := m.refuse(r); status != 0 {
			fail(status, code)
			return
		}
	}

	name, query := strings.TrimPrefix(r.URL.Path, "/logs/"), r.URL.Query()
	content, exists := m.objects[name]
	w.Header().Set("ETag", `"tag"`)

	switch {
	case query.Has("uploads") && r.Method == http.MethodGet:
		fmt.Fprint(w, "<ListMultipartUploadsResult/>")
	case query.Has("uploads"):
		m.parts[name] = map[int][]byte{}
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case query.Has("partNumber"):
		number, _ := strconv.Atoi(query.Get("partNumber"))
		m.parts[name][number] = body
	case r.Method == http.MethodPost:
		m.objects[name] = nil
		for number := range len(m.parts[name]) {
			m.objects[name] = append(m.objects[name], m.parts[name][number+1]...)
		}
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>logs</Bucket></CompleteMultipartUploadResult>")
	case r.Method == http.MethodPut && exists:
		fail(http.StatusPreconditionFailed, "PreconditionFailed")
	case r.Method == http.MethodPut:
		m.objects[name] = body
	case r.Method == http.MethodDelete:
		if !query.Has("uploadId") {
			delete(m.objects, name)
		}
		w.WriteHeader(http.StatusNoContent)
	case name == "":
		m.list(w, query.Get("prefix"), query.Get("start-after"))
	case !exists:
		fail(http.StatusNotFound, "NoSuchKey")
	default:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
	}
}

func (m *mockS3) list(w io.Writer, prefix, after string) {
	type object struct {
		Key  string
		Size int
	}

	var result struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}

	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		if strings.HasPrefix(name, prefix) && name > after {
			result.Contents = append(result.Contents, object{name, len(m.objects[name])})
		}
	}
	_ = xml.NewEncoder(w).Encode(result) // the client may have gone
}
