package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const mediaHTML = "text/html; charset=utf-8"

// mediaTypes maps the extensions of the served files to their Content-Type. It replaces mime.TypeByExtension,
// whose results depend on the machine's configuration.
var mediaTypes = map[string]string{
	".js":    "text/javascript; charset=utf-8",
	".css":   "text/css; charset=utf-8",
	".svg":   "image/svg+xml",
	".woff2": "font/woff2",
}

// staticFile is an in-memory file that is served over HTTP, and changes only with the binary. Browsers cache it
// but revalidate its ETag on every use, so that a page never mixes files from two releases.
type staticFile struct {
	mediaType string
	head      []byte // optional bytes to send before data; only for files that are served uncompressed
	data      []byte
	etag      string        // ETag of the uncompressed content
	gzipped   func() []byte // returns data compressed with gzip, or nil if the file is served uncompressed
}

func newStaticFile(media string, data []byte) *staticFile {
	sum := sha256.Sum256(data)
	f := &staticFile{mediaType: media, data: data, etag: `"` + base64.RawURLEncoding.EncodeToString(sum[:18]) + `"`}
	f.gzipped = sync.OnceValue(func() []byte { return gzipIfSmaller(media, data) })
	return f
}

// ServeHTTP serves the file for GET and HEAD requests, compressed with gzip if the client accepts that.
func (f *staticFile) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache")
	h.Add("Vary", "Accept-Encoding")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")

	data, tag := f.data, f.etag
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		if gzipped := f.gzipped(); gzipped != nil {
			data, tag = gzipped, strings.TrimSuffix(tag, `"`)+`.gz"` // the gzipped representation needs its own ETag
			h.Set("Content-Encoding", "gzip")
		}
	}

	h.Set("Etag", tag)
	h.Set("Content-Type", f.mediaType)
	size := int64(len(f.head) + len(data))
	if h.Get("Content-Encoding") != "" {
		h.Set("Content-Length", strconv.FormatInt(size, 10)) // ServeContent leaves it out for compressed content
	}
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(joinedBytes{f.head, data}, 0, size))
}

// joinedBytes reads two slices as one, without copying them.
type joinedBytes struct{ first, second []byte }

// ReadAt implements [io.ReaderAt], for a range that lies within the slices.
func (j joinedBytes) ReadAt(p []byte, offset int64) (int, error) {
	inFirst := min(int(offset), len(j.first))
	n := copy(p, j.first[inFirst:])
	return n + copy(p[n:], j.second[int(offset)-inFirst:]), nil
}

// acceptsGzip reports whether an Accept-Encoding header lists gzip and does not disable it with q=0.
func acceptsGzip(accept string) bool {
	for part := range strings.SplitSeq(accept, ",") {
		coding, params, _ := strings.Cut(part, ";")
		if strings.EqualFold(strings.TrimSpace(coding), "gzip") {
			_, weight, ok := strings.Cut(params, "=")
			q, err := strconv.ParseFloat(strings.TrimSpace(weight), 64)
			return !ok || err == nil && q > 0
		}
	}
	return false
}

// gzipIfSmaller returns data compressed with gzip. It returns nil if that saves no space, and for fonts, which
// are already compressed.
func gzipIfSmaller(media string, data []byte) []byte {
	if strings.HasPrefix(media, "font/") {
		return nil
	}

	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil
	}
	if _, err := z.Write(data); err != nil || z.Close() != nil || b.Len() >= len(data) {
		return nil
	}
	return b.Bytes()
}
