package endtoend

import (
	"maps"
	"net/http"
	"strings"
	"testing"
)

func TestBucketInitIfNotExists(t *testing.T) {
	t.Parallel()
	s3 := newMockS3(t)
	step := s3.reaching("bucket", "init", "--if-not-exists", mockBucket)
	change := func(do func()) {
		s3.mu.Lock()
		defer s3.mu.Unlock()
		do()
	}
	exitsWith(t, exitOK, "has an empty store", step...)
	s3.setRefusal(func(r *http.Request) (int, string) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			t.Errorf("%s %s changes the bucket", r.Method, r.URL)
		}
		return 0, ""
	})
	exitsWith(t, exitOK, "already has a store", step...)
	exitsWith(t, exitFailure, "not empty", s3.reaching("bucket", "init", mockBucket)...)
	exitsWith(t, exitUsage, "cannot be combined", s3.reaching("bucket", "init", "--if-not-exists", "--from", t.TempDir(), mockBucket)...)

	change(func() {
		maps.DeleteFunc(s3.objects, func(name string, _ []byte) bool { return strings.HasPrefix(name, "base") })
	})
	exitsWith(t, exitFailure, "init has not finished", step...)
	change(func() { s3.objects = map[string][]byte{"photo.jpg": nil} })
	exitsWith(t, exitFailure, `it has "photo.jpg"`, step...)
}
