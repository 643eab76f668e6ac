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

// query parses the parameters of a request one by one. done reports all errors at once, including
// parameters that were not asked for.
type query struct {
	params []param
	errs   []openapi.MemberError
	known  [maxParams]string // known[:asked] are the parameters of this operation
	asked  int
}

type param struct {
	name, value string
	taken       bool
}

// maxParams is more than any operation has.
const maxParams = 20

// parseQuery parses a raw query. Each name may be given only once, except those that are repeatable.
func parseQuery(raw string, repeatable ...string) query {
	var q query
	if raw != "" {
		n := 1 + strings.Count(raw, "&")
		if n > maxParams { // each costs time, and maybe an error in the answer
			q.fault("", "the query has more than "+strconv.Itoa(maxParams)+" parameters")
			return q
		}
		q.params = make([]param, 0, n)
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
			q.fault(strconv.QuoteToASCII(part), "is not a query parameter")
			continue
		}
		if _, doubled := q.find(n); doubled && !slices.Contains(repeatable, n) {
			q.fault(n, "is given more than once")
			continue
		}
		q.params = append(q.params, param{name: n, value: v})
	}
	return q
}

func (q *query) fault(name, detail string) {
	q.errs = append(q.errs, openapi.MemberError{Pointer: name, Detail: detail})
}

func (q *query) find(name string) (*param, bool) {
	for i := range q.params {
		if q.params[i].name == name {
			return &q.params[i], true
		}
	}
	return nil, false
}

// text takes a parameter as text.
func (q *query) text(name string) (string, bool) {
	if q.asked < len(q.known) {
		q.known[q.asked] = name
		q.asked++
	}
	p, ok := q.find(name)
	if !ok {
		return "", false
	}
	p.taken = true
	return p.value, true
}

// texts takes all values of a repeatable parameter.
func (q *query) texts(name string) (values []string) {
	q.text(name)
	for i := range q.params {
		if p := &q.params[i]; p.name == name {
			p.taken, values = true, append(values, p.value)
		}
	}
	return values
}

// onlyParams returns a raw query without the parameters whose names are not listed.
func onlyParams(raw string, names ...string) string {
	var kept []string
	for part := range strings.SplitSeq(raw, "&") {
		if name, _, _ := strings.Cut(part, "="); slices.Contains(names, name) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, "&")
}

// integer takes a number from low to high, or returns def if it is absent.
func (q *query) integer(name string, def, low, high int64) int64 {
	v, ok := q.text(name)
	if !ok {
		return def
	}
	n, ok := codec.ParseInteger(v)
	if !ok || n < low || n > high {
		q.fault(name, "must be an integer from "+strconv.FormatInt(low, 10)+" to "+strconv.FormatInt(high, 10)+codec.IntegerHint(v))
		return def
	}
	return n
}

// boolean takes true or false, or 1 or 0 as generated PHP clients send them; if it is absent, false.
func (q *query) boolean(name string) bool {
	v, ok := q.text(name)
	if v == "true" || v == "1" {
		return true
	}
	if ok && v != "false" && v != "0" {
		q.fault(name, "must be true or false")
	}
	return false
}

// done returns a malformed-request problem with all errors, or nil.
func (q *query) done() error {
	for i := range q.params {
		if !q.params[i].taken {
			q.fault(q.params[i].name, problem.Unknown("parameter", q.params[i].name, q.known[:q.asked]))
		}
	}
	if len(q.errs) == 0 {
		return nil
	}
	return problem.Members(problem.CodeMalformed, q.errs)
}

const (
	defaultPage = 100
	maxPage     = 1000
)

// The tokens of each list start with a mark of its own, so that no list accepts the token of
// another.
const (
	topicTokens    = "t"
	producerTokens = "p"
	snapshotTokens = "s"
	consumerTokens = "c"
	numberTokens   = "n" // of partitions
)

// page takes limit and pageToken. after is the key of the last item on the previous page; "": this
// is the first page.
func (q *query) page(mark string) (limit int, after string) {
	limit = int(q.integer("limit", defaultPage, 1, maxPage))
	token, ok := q.text("pageToken")
	if !ok {
		return limit, ""
	}
	text, err := base64.RawURLEncoding.Strict().DecodeString(token)
	kind, key, cut := strings.Cut(string(text), ":")
	if err != nil || !cut || kind != mark || key == "" {
		q.fault("pageToken", "is not a token of this list")
		return limit, ""
	}
	return limit, key
}

// numberedPage is like page for a list that is sorted by a number; after is −1 for the first page.
func (q *query) numberedPage(mark string) (limit int, after int64) {
	limit, key := q.page(mark)
	if key == "" {
		return limit, -1
	}
	after, ok := codec.ParseInteger(key)
	if !ok {
		q.fault("pageToken", "is not a token of this list")
	}
	return limit, after
}

// cutPage returns the first limit items and the token of the next page, or nil if there is none.
// The caller reads one item more than limit to find out.
func cutPage[T any](items []T, limit int, mark string, key func(*T) string) ([]T, *string) {
	if len(items) <= limit {
		return items, nil
	}
	items = items[:limit]
	token := base64.RawURLEncoding.EncodeToString([]byte(mark + ":" + key(&items[limit-1])))
	return items, &token
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }
