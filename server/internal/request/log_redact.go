package request

import (
	"net/http"
	"strings"
)

// A URL can contain a ticket, an idempotency key, or a person's address that somebody searches for. None of that may
// reach a log or a trace. Leaving out the query is not enough: a page that writes & or %3F instead of ? puts its
// parameters into the path, and the detail of a refusal quotes the parameter that was wrong. Nobody can list all such
// mistakes, so this file lists what is safe to show, and cuts off the rest.

// maxLoggedSegmentBytes is shorter than any ticket or token, and longer than any fixed segment of a route.
const maxLoggedSegmentBytes = 48

// redactedPath returns the request's path for logs and traces, and whether that is all of it.
func (x *Exchange) redactedPath(r *http.Request) (path string, whole bool) {
	path = r.URL.EscapedPath()
	end := len(path)
	if at := strings.IndexFunc(path, isUnexpectedPathChar); at >= 0 {
		end = at
	}
	if strings.HasSuffix(r.Pattern, "/{key}") {
		end = min(end, strings.LastIndexByte(strings.TrimSuffix(path, "/"), '/')+1)
	}
	// A ticket has the same characters as a name. If one has slipped into the path, the request has no credentials or
	// no route, so the long names of topics are still shown for callers who have both.
	if x.Caller == nil && x.status >= http.StatusBadRequest {
		end = lengthBeforeLongSegment(path[:end])
	}
	if end == len(path) {
		return path, true
	}
	return path[:end] + "…", false
}

// isUnexpectedPathChar reports whether a character is in no route, and in no name of a topic, consumer or producer.
func isUnexpectedPathChar(c rune) bool {
	alphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	return !alphanumeric && !strings.ContainsRune("/._-*", c)
}

// lengthBeforeLongSegment returns where the first segment above longSegment begins, or else the length of the path.
func lengthBeforeLongSegment(path string) int {
	start := 0
	for segment := range strings.SplitSeq(path, "/") {
		if len(segment) > maxLoggedSegmentBytes {
			return start
		}
		start += len(segment) + 1
	}
	return len(path)
}

// errorMayLeakURL reports whether the cause of a refusal could quote a part of the URL that the log does not show. The
// client still gets that cause in its answer. The causes of the server's own failures are always logged.
func (x *Exchange) errorMayLeakURL(r *http.Request, wholePath bool) bool {
	return x.code != "" && x.status < http.StatusInternalServerError && (!wholePath || r.URL.RawQuery != "")
}
