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

// queryParser parses the parameters of a request one by one. done reports all errors at once, including
// parameters that were not asked for.
type queryParser struct {
	params   []queryParam
	errs     []openapi.MemberError
	known    [maxQueryParams]string // known[:asked] are the parameters of this operation
	numKnown int
}

type queryParam struct {
	name, value string
	consumed    bool
}

// maxQueryParams is more than any operation has.
const maxQueryParams = 20

// parseQuery parses a raw query. Each name may be given only once, except those that are repeatable.
func parseQuery(raw string, repeatable ...string) queryParser {
	var q queryParser
	if raw != "" {
		n := 1 + strings.Count(raw, "&")
		if n > maxQueryParams { // each costs time, and maybe an error in the answer
			q.addError("", "the query has more than "+strconv.Itoa(maxQueryParams)+" parameters")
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
		if errName != nil || errValue != nil || !utf8.ValidString(n) || !utf8.ValidString(v) || strings.Contains(part, ";") {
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

func (q *queryParser) addError(name, detail string) {
	q.errs = append(q.errs, openapi.MemberError{Pointer: name, Detail: detail})
}

func (q *queryParser) findParam(name string) (*queryParam, bool) {
	for i := range q.params {
		if q.params[i].name == name {
			return &q.params[i], true
		}
	}
	return nil, false
}

// stringParam takes a parameter as text.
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

// repeatedParam takes all values of a repeatable parameter.
func (q *queryParser) repeatedParam(name string) (values []string) {
	q.stringParam(name)
	for i := range q.params {
		if p := &q.params[i]; p.name == name {
			p.consumed, values = true, append(values, p.value)
		}
	}
	return values
}

// filterQueryParams returns a raw query without the parameters whose names are not listed.
func filterQueryParams(raw string, names ...string) string {
	var kept []string
	for part := range strings.SplitSeq(raw, "&") {
		if name, _, _ := strings.Cut(part, "="); slices.Contains(names, name) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, "&")
}

// intParam takes a number from low to high, or returns def if it is absent.
func (q *queryParser) intParam(name string, def, low, high int64) int64 {
	v, ok := q.stringParam(name)
	if !ok {
		return def
	}
	n, ok := codec.ParseInteger(v)
	if !ok || n < low || n > high {
		q.addError(name, "must be an integer from "+strconv.FormatInt(low, 10)+" to "+strconv.FormatInt(high, 10)+codec.IntegerHint(v))
		return def
	}
	return n
}

// boolParam takes true or false, or 1 or 0 as generated PHP clients send them; if it is absent, false.
func (q *queryParser) boolParam(name string) bool {
	v, ok := q.stringParam(name)
	if v == "true" || v == "1" {
		return true
	}
	if ok && v != "false" && v != "0" {
		q.addError(name, "must be true or false")
	}
	return false
}

// validate returns a malformed-request problem with all errors, or nil.
func (q *queryParser) validate() error {
	for i := range q.params {
		if !q.params[i].consumed {
			q.addError(q.params[i].name, problem.Unknown("parameter", q.params[i].name, q.known[:q.numKnown]))
		}
	}
	if len(q.errs) == 0 {
		return nil
	}
	return problem.Members(problem.CodeMalformed, q.errs)
}

const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// The tokens of each list start with a mark of its own, so that no list accepts the token of
// another.
const (
	topicTokenPrefix     = "t"
	producerTokenPrefix  = "p"
	snapshotTokenPrefix  = "s"
	consumerTokenPrefix  = "c"
	partitionTokenPrefix = "n" // of partitions
)

// parsePagination takes limit and pageToken. after is the key of the last item on the previous page; "": this
// is the first page.
func (q *queryParser) parsePagination(tokenPrefix string) (limit int, after string) {
	limit = int(q.intParam("limit", defaultPageSize, 1, maxPageSize))
	token, ok := q.stringParam("pageToken")
	if !ok {
		return limit, ""
	}
	text, err := base64.RawURLEncoding.Strict().DecodeString(token)
	kind, key, cut := strings.Cut(string(text), ":")
	if err != nil || !cut || kind != tokenPrefix || key == "" {
		q.addError("pageToken", "is not a token of this list")
		return limit, ""
	}
	return limit, key
}

// parseNumericPagination is like page for a list that is sorted by a number; after is −1 for the first page.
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

// paginate returns the first limit items and the token of the next page, or nil if there is none.
// The caller reads one item more than limit to find out.
func paginate[T any](items []T, limit int, tokenPrefix string, key func(*T) string) ([]T, *string) {
	if len(items) <= limit {
		return items, nil
	}
	items = items[:limit]
	token := base64.RawURLEncoding.EncodeToString([]byte(tokenPrefix + ":" + key(&items[limit-1])))
	return items, &token
}

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }
