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
