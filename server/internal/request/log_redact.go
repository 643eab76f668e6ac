package request

import (
	"net/http"
	"regexp"
	"strings"
)

// This file redacts URLs for logs and traces. A URL can contain a ticket (a credential), an idempotency key, or
// personal data in a search term. Omitting the query is not enough: a client that writes & or %3F instead of ?
// puts its parameters into the path, and an error message may quote an invalid parameter. Such mistakes cannot
// all be listed, so the code allows what is known to be safe and truncates the rest.

// maxLoggedSegmentBytes is the length above which a path segment might be a credential. It is shorter than any
// ticket or token, and longer than any fixed segment of a route.
const maxLoggedSegmentBytes = 48

// pathBeforeKey matches the part of a lookup's path that precedes the idempotency key. The request's route cannot
// tell where the key begins, because a key with an unescaped slash matches no route.
var pathBeforeKey = regexp.MustCompile(`/topics/[^/]+(?:/source)?/keys/`)

// redactedPath returns the request's path for logs and traces, truncated before anything that may be sensitive.
// whole reports that nothing was removed.
func (x *Exchange) redactedPath(r *http.Request) (path string, whole bool) {
	path = r.URL.EscapedPath()
	end := len(path)
	if at := strings.IndexFunc(path, isUnexpectedPathChar); at >= 0 {
		end = at
	}
	if match := pathBeforeKey.FindStringIndex(path); match != nil {
		end = min(end, match[1])
	}

	// Redact long path segments, which may be credentials put into the path by mistake. Such a request always
	// fails authentication or routing, so other requests are exempt, and their long topic names stay in the
	// log.
	if x.Caller == nil && x.status >= http.StatusBadRequest {
		end = indexOfOverlongSegment(path[:end])
	}

	if end == len(path) {
		return path, true
	}
	return path[:end] + "…", false
}

// isUnexpectedPathChar reports whether c cannot occur in a route or in the name of a topic, consumer or
// producer.
func isUnexpectedPathChar(c rune) bool {
	alphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	return !alphanumeric && !strings.ContainsRune("/._-*", c)
}

// indexOfOverlongSegment returns the index at which the first path segment longer than maxLoggedSegmentBytes
// starts, or len(path) if there is none.
func indexOfOverlongSegment(path string) int {
	start := 0
	for segment := range strings.SplitSeq(path, "/") {
		if len(segment) > maxLoggedSegmentBytes {
			return start
		}
		start += len(segment) + 1
	}
	return len(path)
}

// errorMayLeakURL reports whether a rejected request's error message must be kept out of the log, because it
// could quote the query or a redacted part of the path. The client still receives the message. Server errors
// (5xx) are always logged.
func (x *Exchange) errorMayLeakURL(r *http.Request, wholePath bool) bool {
	return x.code != "" && x.status < http.StatusInternalServerError && (!wholePath || r.URL.RawQuery != "")
}
