package bucket_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// resumable is one upload as Google documents it.
type resumable struct {
	mu      sync.Mutex
	content []byte
	done    bool
	// keep is how many new bytes it takes from each request, and lose is the numbers of those whose answers get lost.
	keep     int
	lose     map[int]bool
	requests int
}

func (u *resumable) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	u.mu.Lock()
	defer u.mu.Unlock()

	switch r.Method {
	case http.MethodPost:
		w.Header().Set("Location", "http://elsewhere.invalid/upload?upload_id="+secret)
		return
	case http.MethodGet:
		fmt.Fprint(w, "{}")
		return
	}

	var from, to, size int
	if _, err := fmt.Sscanf(r.Header.Get("Content-Range"), "bytes %d-%d/%d", &from, &to, &size); err != nil ||
		from > len(u.content) || to+1-from != len(body) || to+1 < size && len(body)%(256<<10) != 0 {
		googleError(403, "invalid", "A wrong range.")(w, r)
		return
	}

	fresh := body[len(u.content)-from:]
	u.content = append(u.content, fresh[:min(len(fresh), u.keep)]...)
	sum := binary.BigEndian.AppendUint32(nil, crc32.Checksum(u.content, crc32.MakeTable(crc32.Castagnoli)))
	u.done = len(u.content) == size && r.Header.Get("X-Goog-Hash") == "crc32c="+base64.StdEncoding.EncodeToString(sum)
	if u.requests++; u.lose[u.requests] {
		panic(http.ErrAbortHandler)
	}
	if !u.done {
		w.Header().Set("Range", fmt.Sprintf("bytes=0-%d", len(u.content)-1))
		w.WriteHeader(http.StatusPermanentRedirect)
		return
	}
	fmt.Fprintf(w, `{"name":"a/b/base/1","size":"%d"}`, size)
}

func TestGoogleUploadGoesOnWhereGoogleIs(t *testing.T) {
	t.Parallel()
	base := make([]byte, 9<<20+1)
	rand.Read(base)

	for name, u := range map[string]*resumable{
		"it keeps less than it gets": {keep: 768 << 10},
		"answers are lost":           {keep: 8 << 20, lose: map[int]bool{1: true, 3: true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want(t, cloud(t, "gs", u.ServeHTTP).Upload(t.Context(), "base/1", bytes.NewReader(base), int64(len(base))), nil)
			u.mu.Lock()
			defer u.mu.Unlock()
			if !u.done || !bytes.Equal(u.content, base) {
				t.Errorf("Google has %d other bytes", len(u.content))
			}
		})
	}
}

func TestGoogleUploadThatFails(t *testing.T) {
	t.Parallel()
	for says, answer := range map[string]http.HandlerFunc{
		"EOF":                  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"status 410":           googleError(410, "gone", "The upload "+secret+" is gone."),
		"does not get past":    plainError(308, ""),
		"8 bytes instead of 4": plainError(200, `{"name":"a/b/base/1","size":"8"}`),
		"not as Google":        plainError(200, "{}"),
	} {
		var deleted atomic.Bool
		b := cloud(t, "gs", func(w http.ResponseWriter, r *http.Request) {
			switch r.Method {
			case http.MethodPost:
				w.Header().Set("Location", "/upload?upload_id="+secret)
			case http.MethodPut:
				answer(w, r)
			case http.MethodDelete:
				deleted.Store(true)
				w.WriteHeader(http.StatusNoContent)
			}
		})

		if tells(t, b.Upload(t.Context(), "base/1", strings.NewReader("base"), 4), says); deleted.Load() != strings.HasPrefix(says, "8") {
			t.Errorf("%s: deleted is %t", says, deleted.Load())
		}
	}
}
