package server

import (
	"strings"

	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/server/search"
)

// maxSearchText is the size in bytes of the longest text of where and contains.
const maxSearchText = 1 << 10

// parseReadQuery parses the query of a read or an export.
func parseReadQuery(raw string) query { return parseQuery(raw, "where") }

// filter takes the parameters key, where and contains. It returns nil if there is none of them.
func (q *query) filter() *match.Filter {
	const tooLong = "has a text of more than 1024 bytes"
	key, byKey := q.text("key")
	conditions := q.texts("where")
	contained, byText := q.text("contains")
	if !byKey && !byText && conditions == nil {
		return nil
	}
	f := new(match.Filter)
	if byKey {
		f.Key = []byte(key)
	}
	for _, condition := range conditions {
		if name, text, ok := strings.Cut(condition, "="); !ok {
			q.fault("where", "must be PLACE=TEXT, such as body:/type=invoice.paid")
		} else if len(text) > maxSearchText {
			q.fault("where", tooLong)
		} else if name == "body" { // a push's filter takes it for body:, the whole JSON value, which would silently find nothing
			q.fault("where", "has a wrong place; "+match.ErrPlace.Error()+"; to search the whole value, use contains")
		} else if err := f.Where(name, text); err != nil {
			q.fault("where", "has a wrong place; "+err.Error())
		}
	}
	switch {
	case !byText:
	case contained == "":
		q.fault("contains", "must not be empty")
	case len(contained) > maxSearchText:
		q.fault("contains", tooLong)
	default:
		f.Contains = search.New(contained)
	}
	return f
}

// filterParameter returns the name of a parameter of the query that selects records.
func (q *query) filterParameter() string {
	for _, name := range []string{"contains", "where"} {
		if _, given := q.find(name); given {
			return name
		}
	}
	return "key"
}

// mayHaveSearchText reports whether a raw query may say what somebody searches for, even if it cannot be parsed.
func mayHaveSearchText(raw string) bool {
	return strings.Contains(raw, "contains") || strings.Contains(raw, "where")
}

// privateQueryError is the refusal of a query with a search text. The client gets the whole problem, but the log does
// not: the problem quotes a parameter that cannot be parsed, and takes the rest of a text with an unescaped & for the
// name of an unknown one. That text may be the address of a person who has asked to be erased.
type privateQueryError struct{ problem error }

func (e privateQueryError) Error() string {
	return "malformed-request: the query is wrong; the cause is not logged, because it may quote a search text"
}

func (e privateQueryError) Unwrap() error { return e.problem }
