package web

import (
	"bytes"
	"net/http"
	"regexp"
	"strings"
)

// safePrefixPattern matches paths that mean the same in a URL, a header field, JSON and YAML. A segment cannot be empty or
// begin with a dot, so a browser cannot take the path for another host, or leave it.
var safePrefixPattern = regexp.MustCompile(`^(/[\w~@-]([\w~@.-]|%[[:xdigit:]]{2})*)+$`)

// maxPrefixBytes is the length in bytes of the longest prefix.
const maxPrefixBytes = 256

// Prefix returns the path below which a proxy offers the server, such as "/log", from the request's
// X-Forwarded-Prefix. Any client can send that field, so Prefix returns "" unless it is a plain path.
func Prefix(r *http.Request) string {
	prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/")
	if len(prefix) > maxPrefixBytes || !safePrefixPattern.MatchString(prefix) {
		return ""
	}
	return prefix
}

// maxLinkDepth limits how far a link climbs, so that a path of many slashes cannot make a page large.
const maxLinkDepth = 32

// makeLinksRelative rewrites the links of a page that begin with a slash for the page's path.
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

// serverURLPattern matches the URL in the servers of an OpenAPI document, in JSON or YAML.
var serverURLPattern = regexp.MustCompile(`(?m)\burl"?: "?(/)"?$`)

// openAPIDocument is an OpenAPI document. Its server is the request's [Prefix], if there is one.
type openAPIDocument struct{ *staticFile }

// ServeHTTP answers GET and HEAD.
func (d openAPIDocument) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := d.staticFile
	if prefix := Prefix(r); prefix != "" {
		if at := serverURLPattern.FindSubmatchIndex(f.data); at != nil {
			// The large rest is shared, and stays uncompressed: a stranger can ask with any number of prefixes.
			f = &staticFile{
				mediaType: f.mediaType, head: []byte(string(f.data[:at[2]]) + prefix), data: f.data[at[3]:],
				etag: strings.TrimSuffix(f.etag, `"`) + prefix + `"`, gzipped: func() []byte { return nil },
			}
		}
	}
	f.ServeHTTP(w, r)
}
