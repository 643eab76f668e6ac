package server

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
)

// queryParser parses a request's query parameters and collects their errors. A handler reads each parameter
// that it supports and then calls validate, which reports all errors at once, including unknown parameters.
type queryParser struct {
	params   []queryParam
	errs     []openapi.MemberError
	known    [maxQueryParams]string // known[:numKnown] are the parameter names that the handler has asked for
	numKnown int

	hasTooManyParams bool
}

type queryParam struct {
	name, value string
	consumed    bool
}

// maxQueryParams limits the number of parameters in a query. It is higher than the number that any operation
// defines.
const maxQueryParams = 20

// parseQuery parses a raw query. Each name may be given only once, except those that are repeatable.
func parseQuery(raw string, repeatable ...string) queryParser {
	var q queryParser
	if raw != "" {
		n := 1 + strings.Count(raw, "&")
		// Reject an excessive query early, because each parameter takes time to parse and may add an error to
		// the response.
		if n > maxQueryParams {
			q.hasTooManyParams = true
			return q
		}
		q.params = make([]queryParam, 0, n)
	}

	for raw != "" {
		var part string
		part, raw, _ = strings.Cut(raw, "&")
		if part == "" {
			continue
		}

		name, value, _ := strings.Cut(part, "=")
		n, errName := url.QueryUnescape(name)
		v, errValue := url.QueryUnescape(value)
		unescaped := errName == nil && errValue == nil
		isText := unescaped && utf8.ValidString(n) && utf8.ValidString(v)
		if !isText || strings.Contains(part, ";") {
			q.addError(strconv.QuoteToASCII(part), "is not a query parameter")
			continue
		}

		if _, doubled := q.findParam(n); doubled && !slices.Contains(repeatable, n) {
			q.addError(n, "is given more than once")
			continue
		}
		q.params = append(q.params, queryParam{name: n, value: v})
	}
	return q
}

// addError records what is wrong with a parameter.
func (q *queryParser) addError(name, detail string) {
	q.errs = append(q.errs, openapi.MemberError{Pointer: name, Detail: detail})
}

// addValueError records the rule that a parameter's value breaks. An empty value usually comes from an unset variable,
// which the sender would not suspect from the rule alone, so the error then says that too.
func (q *queryParser) addValueError(name, rule string) {
	if p, ok := q.findParam(name); ok && p.value == "" {
		rule = "is empty, but " + rule
	}
	q.addError(name, rule)
}

func (q *queryParser) findParam(name string) (*queryParam, bool) {
	for i := range q.params {
		if q.params[i].name == name {
			return &q.params[i], true
		}
	}
	return nil, false
}

// stringParam returns a parameter's value and whether it is present, and marks the parameter as consumed.
func (q *queryParser) stringParam(name string) (string, bool) {
	if q.numKnown < len(q.known) {
		q.known[q.numKnown] = name
		q.numKnown++
	}

	p, ok := q.findParam(name)
	if !ok {
		return "", false
	}
	p.consumed = true
	return p.value, true
}

// continuationParam is stringParam for a cursor or a page token, which the client takes from an earlier response. It
// records an error for an empty value, which a loop sends if it has no response yet. Starting at the beginning instead
// would repeat everything for a client that has lost its position.
func (q *queryParser) continuationParam(name string) (string, bool) {
	v, ok := q.stringParam(name)
	if ok && v == "" {
		q.addError(name, "is empty; leave it out until a response has given you one")
	}
	return v, v != ""
}

// repeatedParam returns all values of a repeatable parameter, and marks them as consumed.
func (q *queryParser) repeatedParam(name string) (values []string) {
	q.stringParam(name)
	for i := range q.params {
		if p := &q.params[i]; p.name == name {
			p.consumed = true
			values = append(values, p.value)
		}
	}
	return values
}

// filterQueryParams returns the raw query string with only the named parameters.
func filterQueryParams(raw string, names ...string) string {
	var kept []string
	for part := range strings.SplitSeq(raw, "&") {
		if name, _, _ := strings.Cut(part, "="); slices.Contains(names, name) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, "&")
}

// intParam returns an integer parameter, or def if it is absent. If the value is not an integer from low to
// high, it records an error and returns def.
func (q *queryParser) intParam(name string, def, low, high int64) int64 {
	v, ok := q.stringParam(name)
	if !ok {
		return def
	}

	n, ok := codec.ParseInteger(v)
	if !ok || n < low || n > high {
		q.addValueError(name, "must be an integer from "+strconv.FormatInt(low, 10)+
			" to "+strconv.FormatInt(high, 10)+codec.IntegerHint(v))
		return def
	}
	return n
}

// boolParam returns a boolean parameter, or false if it is absent. It also accepts 1 and 0, which generated PHP
// clients send.
func (q *queryParser) boolParam(name string) bool {
	v, ok := q.stringParam(name)
	if v == "true" || v == "1" {
		return true
	}
	if ok && v != "false" && v != "0" {
		q.addValueError(name, "must be true or false")
	}
	return false
}

// validate returns a malformed-request error that lists every invalid parameter and every parameter that the
// handler did not read. It returns nil if there are none.
func (q *queryParser) validate() error {
	if q.hasTooManyParams {
		return problem.MalformedSentence("", "the query has more than "+strconv.Itoa(maxQueryParams)+" parameters")
	}

	for _, p := range q.params {
		if !p.consumed {
			q.errs = append(q.errs, problem.Unknown(p.name, "parameter", p.name, q.known[:q.numKnown]))
		}
	}

	if len(q.errs) == 0 {
		return nil
	}
	return problem.Members(problem.CodeMalformed, q.errs...)
}

const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// Each kind of list has its own prefix for page tokens, so that a token from another kind of list is rejected.
const (
	topicTokenPrefix     = "t"
	producerTokenPrefix  = "p"
	snapshotTokenPrefix  = "s"
	consumerTokenPrefix  = "c"
	partitionTokenPrefix = "n"
)

// parsePagination parses the limit and pageToken parameters. after is the key of the last item on the previous
// page, or "" for the first page.
func (q *queryParser) parsePagination(tokenPrefix string) (limit int, after string) {
	limit = int(q.intParam("limit", defaultPageSize, 1, maxPageSize))
	token, ok := q.continuationParam("pageToken")
	if !ok {
		return limit, ""
	}

	text, err := base64.RawURLEncoding.Strict().DecodeString(token)
	kind, key, cut := strings.Cut(string(text), ":")
	ofThisList := cut && kind == tokenPrefix && key != ""
	if err != nil || !ofThisList {
		q.addError("pageToken", "is not a token of this list")
		return limit, ""
	}
	return limit, key
}

// parseNumericPagination parses the limit and pageToken parameters of a list with integer keys. after is the
// key of the last item on the previous page, or -1 for the first page.
func (q *queryParser) parseNumericPagination(tokenPrefix string) (limit int, after int64) {
	limit, key := q.parsePagination(tokenPrefix)
	if key == "" {
		return limit, -1
	}

	after, ok := codec.ParseInteger(key)
	if !ok {
		q.addError("pageToken", "is not a token of this list")
	}
	return limit, after
}

// paginate returns the first limit items and the token of the next page, which is nil on the last page. The
// caller must fetch up to limit+1 items, because the extra item shows that there is a next page.
func paginate[T any](items []T, limit int, tokenPrefix string, key func(*T) string) ([]T, *string) {
	if len(items) <= limit {
		return items, nil
	}
	items = items[:limit]
	token := base64.RawURLEncoding.EncodeToString([]byte(tokenPrefix + ":" + key(&items[limit-1])))
	return items, &token
}

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }
