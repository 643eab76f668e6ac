package server

import (
	"strings"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/server/search"
	"github.com/oncelog/oncelog/store/batch"
)

// maxSearchTextBytes limits the length of the search string in the "where" and "contains" query parameters.
const maxSearchTextBytes = 1 << 10

// parseReadQuery parses the query string of a read or an export, in which the "where" parameter may be
// repeated.
func parseReadQuery(raw string) queryParser { return parseQuery(raw, "where") }

// parseRecordFilter builds a record filter from the "key", "where" and "contains" parameters. It returns nil if
// none of them is present.
func (q *queryParser) parseRecordFilter() *match.Filter {
	const tooLong = "has a text of more than 1024 bytes"
	key, byKey := q.stringParam("key")
	conditions := q.repeatedParam("where")
	contained, byText := q.stringParam("contains")
	if !byKey && !byText && conditions == nil {
		return nil
	}

	f := new(match.Filter)
	if byKey {
		f.Key = []byte(key)
	}

	for _, condition := range conditions {
		if name, text, ok := strings.Cut(condition, "="); !ok {
			q.addValueError("where", "must be PLACE=TEXT, such as body:/type=invoice.paid")
		} else if operator := search.FindComparison(condition); operator != "" {
			q.addError("where", "has the operator "+operator+", but only = exists, as in body:/type=invoice.*; "+
				"if these characters belong to a name or a text, search with key or contains")
		} else if len(text) > maxSearchTextBytes {
			q.addError("where", tooLong)
		} else if name == "body" {
			// Reject where=body=TEXT. It would compare TEXT with the whole JSON value, so a user who expects a
			// substring search would silently get no matches.
			q.addError("where",
				"has a wrong place; "+match.ErrPlace.Error()+"; to search the whole value, use contains")
		} else if err := f.Where(name, text); err != nil {
			q.addError("where", "has a wrong place; "+err.Error())
		}
	}

	switch {
	case !byText:
	case contained == "":
		q.addError("contains", "must not be empty")
	case len(contained) > maxSearchTextBytes:
		q.addError("contains", tooLong)
	default:
		f.Contains = search.New(contained)
	}
	return f
}

// decryptSearchOfAdmin makes an admin's filtered read search and return the responses in dead letters as plain text,
// so that oncelog erase finds a person whom only a response names. Other reads return records as they are stored, so
// that a copy, a relay or a worker never passes the plain text on.
func (s *Server) decryptSearchOfAdmin(caller *access.Caller, q *readRequest) {
	if q.filter == nil || caller.May(access.Admin) != nil {
		return
	}

	isAdmin := func(topic string) bool { return caller.MayTopic(access.Admin, topic) == nil }
	q.decrypt = func(r *batch.Record) bool { return s.options.SecretKey.DecryptResponse(r, isAdmin) }
}

// anyFilterParamName returns the name of one of the filter parameters in the query, for use in an error message.
func (q *queryParser) anyFilterParamName() string {
	for _, name := range []string{"contains", "where"} {
		if _, given := q.findParam(name); given {
			return name
		}
	}
	return "key"
}
