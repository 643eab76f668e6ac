package web

import (
	"bytes"
	"net/http"
	"regexp"
	"strings"
)

// safePrefixPattern matches the path prefixes that can be inserted into a URL, an HTTP header, JSON or YAML
// without escaping. A segment cannot be empty or begin with a dot, which rules out "//other-host" and ".."
// traversal.
var safePrefixPattern = regexp.MustCompile(`^(/[\w~@-]([\w~@.-]|%[[:xdigit:]]{2})*)+$`)

// maxPrefixBytes is the maximum accepted length of an X-Forwarded-Prefix path.
const maxPrefixBytes = 256

// Prefix returns the path prefix, such as "/log", under which a reverse proxy exposes the server, taken from
// the request's X-Forwarded-Prefix header. Any client can send that header, so Prefix returns "" unless the
// value is a short path of safe characters.
func Prefix(r *http.Request) string {
	prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/")
	if len(prefix) > maxPrefixBytes || !safePrefixPattern.MatchString(prefix) {
		return ""
	}
	return prefix
}

// maxLinkDepth limits the number of "../" segments in a relative link, so that a request path with many slashes
// cannot inflate the response.
const maxLinkDepth = 32

// makeLinksRelative rewrites the href and src attributes that begin with a slash to be relative to path, the
// URL path of the HTML page. The page then works under any reverse proxy prefix.
func makeLinksRelative(page []byte, path string) []byte {
	root := "./"
	if depth := strings.Count(path, "/") - 1; depth > 0 {
		root = strings.Repeat("../", min(depth, maxLinkDepth))
	}

	for _, attribute := range []string{` href="`, ` src="`} {
		page = bytes.ReplaceAll(page, []byte(attribute+"/"), []byte(attribute+root))
	}
	return page
}

// serverURLPattern matches the URL "/" in the servers list of an OpenAPI document, in JSON or YAML.
var serverURLPattern = regexp.MustCompile(`(?m)\burl"?: "?(/)"?$`)

// openAPIDocument is an HTTP handler that serves an OpenAPI document.
type openAPIDocument struct{ *staticFile }

// ServeHTTP serves the OpenAPI document for GET and HEAD requests. If the request has a proxy path prefix (see
// [Prefix]), the prefix replaces the document's server URL.
func (d openAPIDocument) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := d.staticFile
	if prefix := Prefix(r); prefix != "" {
		if at := serverURLPattern.FindSubmatchIndex(f.data); at != nil {
			// Insert the prefix by copying only the start of the document, and share the large remainder. Do
			// not compress the result either. Otherwise an unauthenticated client could waste memory and CPU by
			// sending many different prefixes.
			f = &staticFile{
				mediaType: f.mediaType,
				head:      []byte(string(f.data[:at[2]]) + prefix),
				data:      f.data[at[3]:],
				etag:      strings.TrimSuffix(f.etag, `"`) + prefix + `"`,
				gzipped:   func() []byte { return nil },
			}
		}
	}
	f.ServeHTTP(w, r)
}
