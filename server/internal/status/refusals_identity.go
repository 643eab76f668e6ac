package status

import (
	"iter"
	"net/http"
	"net/url"
	"strings"

	"github.com/oncelog/oncelog/server/internal/place"
)

// This file finds the keys of an append in its URL and headers, where they tell two requests with equal bodies
// apart. It cannot ask the handler for them, because some requests are rejected before they reach one.

const headerRecordKey = "Record-Key"

// idempotencyKeyInHeaders returns the request's idempotency key if headers alone determine it, and otherwise "".
// Those are the headers that the parameter idempotencyKeyFrom selects, or else Idempotency-Key.
func idempotencyKeyInHeaders(r *http.Request) string {
	key := ""
	for selector := range queryValues(r, "idempotencyKeyFrom") {
		part := selectedHeader(r, selector)
		if part == "" {
			return keyHeaderValue(r)
		}
		if key != "" {
			key += "\n" // A header cannot contain a line break, so different parts give different keys.
		}
		key += part
	}

	if key == "" {
		return keyHeaderValue(r)
	}
	return key
}

// keyHeaderValue returns the value of Idempotency-Key or of another spelling of it, or "".
func keyHeaderValue(r *http.Request) string {
	if names := place.KeyHeaders(r.Header); len(names) > 0 {
		return r.Header.Get(names[0])
	}
	return ""
}

// recordKeyOutsideBody returns the record key that the request has in its URL or headers, or "".
func recordKeyOutsideBody(r *http.Request) string {
	for key := range queryValues(r, "key") {
		return key
	}
	for selector := range queryValues(r, "keyFrom") {
		return selectedHeader(r, selector)
	}
	return r.Header.Get(headerRecordKey)
}

// selectedHeader returns the value that a selector such as header:X-Event-Id selects. It returns "" for a
// selector of another kind.
func selectedHeader(r *http.Request, selector string) string {
	if name, ok := strings.CutPrefix(selector, "header:"); ok {
		return r.Header.Get(name)
	}
	return ""
}

// queryValues yields the values of a query parameter. Unlike [url.URL.Query], it builds no map, which matters
// because it runs for every append while a rejected one awaits its retry.
func queryValues(r *http.Request, name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for parameter := range strings.SplitSeq(r.URL.RawQuery, "&") {
			given, escaped, _ := strings.Cut(parameter, "=")
			if given != name {
				continue
			}
			if value, err := url.QueryUnescape(escaped); err == nil && !yield(value) {
				return
			}
		}
	}
}
