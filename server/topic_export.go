package server

import (
	"net/http"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		Export a topic as CSV
// @Description	Returns all matching records in one response, ordered by partition and then by offset. The end of the export is fixed before the response starts, and is returned in the Next-Cursor header. A HEAD request returns that header without exporting anything. Repeating an export with the same `cursor` and `until` returns the same rows, except for records erased in the meantime.
// @Description	The columns are `partition`, `offset`, `timestamp`, `key`, `keyBase64`, `form`, `value`, `contentType` and `headers`. `form` is `json`, `text`, `base64`, or `none` for a tombstone. A key or value that is not UTF-8, or that contains a NUL, is encoded in base64. A missing field is an empty cell without quotes.
// @Description	If the export fails after the response has started, the server writes an incomplete line with an unclosed quote and the byte 0xFF, and aborts the connection. This makes parsers fail, instead of mistaking a partial export for a complete one.
// @Tags			records
// @Produce		text/csv
// @Param			from		query		string		false	"Where to start: `earliest`, `latest`, -N for N records before the end of each partition, or a time. A time selects the first record that arrived at or after it, regardless of the record's own timestamp. Default: `earliest`"
// @Param			cursor		query		string		false	"Where to start, as an alternative to `from`: the Next-Cursor header of an earlier export, or the cursor from a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor or a time. With a time, the export stops before the first record that arrived at or after it, regardless of the record's own timestamp. Default: the current end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"A filter of the form PLACE=TEXT, which selects records whose value at PLACE equals TEXT. PLACE is `key`, `header:NAME` or `body:/JSON/POINTER`. A trailing * matches any suffix. Filters on the same place are combined with OR, and filters on different places with AND"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records that contain this string in their key, their value or a header value. The search ignores case, and also finds JSON-escaped and form-encoded occurrences"	minlength(1)	maxlength(1024)
// @Param			escape		query		string		false	"How to guard against spreadsheet formulas. By default, a key or text that could run as a formula is encoded in base64, and such JSON is written on one line with its semicolons escaped. Base64 that begins with a plus, and a `contentType` with a formula, get an apostrophe. `none` disables all this, for imports into databases. `spreadsheet` is for Excel and similar programs: it adds a byte order mark, puts an apostrophe before each formula instead of using base64, and truncates long rows"	Enums(none,spreadsheet)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.csv [get]
func (s *Server) exportCSV(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaCSV, false)
}

// @Summary		Export a topic as compressed CSV
// @Description	Returns the CSV export as a gzip file, without a Content-Encoding header. The gzip trailer is written only if the export is complete, so gunzip detects a truncated download even if a proxy hides the failure.
// @Tags			records
// @Produce		application/gzip
// @Param			from		query		string		false	"Where to start: `earliest`, `latest`, -N for N records before the end of each partition, or a time. A time selects the first record that arrived at or after it, regardless of the record's own timestamp. Default: `earliest`"
// @Param			cursor		query		string		false	"Where to start, as an alternative to `from`: the Next-Cursor header of an earlier export, or the cursor from a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor or a time. With a time, the export stops before the first record that arrived at or after it, regardless of the record's own timestamp. Default: the current end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"A filter of the form PLACE=TEXT, which selects records whose value at PLACE equals TEXT. PLACE is `key`, `header:NAME` or `body:/JSON/POINTER`. A trailing * matches any suffix. Filters on the same place are combined with OR, and filters on different places with AND"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records that contain this string in their key, their value or a header value. The search ignores case, and also finds JSON-escaped and form-encoded occurrences"	minlength(1)	maxlength(1024)
// @Param			escape		query		string		false	"How to guard against spreadsheet formulas. By default, a key or text that could run as a formula is encoded in base64, and such JSON is written on one line with its semicolons escaped. Base64 that begins with a plus, and a `contentType` with a formula, get an apostrophe. `none` disables all this, for imports into databases. `spreadsheet` is for Excel and similar programs: it adds a byte order mark, puts an apostrophe before each formula instead of using base64, and truncates long rows"	Enums(none,spreadsheet)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.csv.gz [get]
func (s *Server) exportCSVGzip(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaCSV, true)
}

// @Summary		Export a topic as NDJSON
// @Description	Returns all matching records in one response, as the CSV export does, but with one JSON record per line. Records have the same form as in a read of the topic with `values=exact`. `oncelog produce --input json` restores the exact bytes from these lines.
// @Tags			records
// @Produce		application/x-ndjson
// @Param			from		query		string		false	"Where to start: `earliest`, `latest`, -N for N records before the end of each partition, or a time. A time selects the first record that arrived at or after it, regardless of the record's own timestamp. Default: `earliest`"
// @Param			cursor		query		string		false	"Where to start, as an alternative to `from`: the Next-Cursor header of an earlier export, or the cursor from a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor or a time. With a time, the export stops before the first record that arrived at or after it, regardless of the record's own timestamp. Default: the current end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"A filter of the form PLACE=TEXT, which selects records whose value at PLACE equals TEXT. PLACE is `key`, `header:NAME` or `body:/JSON/POINTER`. A trailing * matches any suffix. Filters on the same place are combined with OR, and filters on different places with AND"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records that contain this string in their key, their value or a header value. The search ignores case, and also finds JSON-escaped and form-encoded occurrences"	minlength(1)	maxlength(1024)
// @Success		200			{object}	openapi.TopicRecordList	"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.ndjson [get]
func (s *Server) exportNDJSON(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaNDJSON, false)
}

// @Summary		Export a topic as compressed NDJSON
// @Description	Returns the NDJSON export as a gzip file, without a Content-Encoding header. The gzip trailer is written only if the export is complete, so gunzip detects a truncated download even if a proxy hides the failure.
// @Tags			records
// @Produce		application/gzip
// @Param			from		query		string		false	"Where to start: `earliest`, `latest`, -N for N records before the end of each partition, or a time. A time selects the first record that arrived at or after it, regardless of the record's own timestamp. Default: `earliest`"
// @Param			cursor		query		string		false	"Where to start, as an alternative to `from`: the Next-Cursor header of an earlier export, or the cursor from a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor or a time. With a time, the export stops before the first record that arrived at or after it, regardless of the record's own timestamp. Default: the current end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"A filter of the form PLACE=TEXT, which selects records whose value at PLACE equals TEXT. PLACE is `key`, `header:NAME` or `body:/JSON/POINTER`. A trailing * matches any suffix. Filters on the same place are combined with OR, and filters on different places with AND"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records that contain this string in their key, their value or a header value. The search ignores case, and also finds JSON-escaped and form-encoded occurrences"	minlength(1)	maxlength(1024)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.ndjson.gz [get]
func (s *Server) exportNDJSONGzip(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaNDJSON, true)
}

// exportRequest holds the parameters of an export.
type exportRequest struct {
	readRequest
	cursor    *codec.Cursor // where the export starts; nil if not given
	until     *codec.Cursor // where the export ends; nil if not given
	untilTime *readPosition // end of the export, if the client gave a time instead of a cursor
	escape    codec.Escape
}

func parseExportRequest(x *request.Exchange, r *http.Request, media string) (req exportRequest, err error) {
	q := parseReadQuery(r.URL.RawQuery)
	req.readRequest = readRequest{
		partition:   x.Partition,
		limit:       store.MaxReadRecords,
		maxBytes:    x.Meter.Answer(defaultReadBytes),
		media:       media,
		values:      codec.ValuesExact,
		untruncated: true,
		from:        q.parseFromParam(),
		filter:      q.parseRecordFilter(),
	}

	cursor, hasCursor := q.continuationParam("cursor")
	until, hasUntil := q.stringParam("until")
	if _, both := q.findParam("from"); both && hasCursor {
		q.addError("cursor", "and from cannot be given together")
	}

	if media == codec.MediaCSV {
		v, given := q.stringParam("escape")
		req.escape = codec.Escape(v)
		if given && req.escape != codec.EscapeNone && req.escape != codec.EscapeSpreadsheet {
			q.addValueError("escape", "must be spreadsheet or none, or be left out")
		}
	}

	if err = q.validate(); err == nil && hasCursor {
		req.cursor, err = parseTopicCursor("cursor", cursor)
	}
	if err == nil && hasUntil {
		err = req.parseUntilParam(until)
	}

	if r.Method == http.MethodHead {
		// A HEAD request returns only the end cursor, which does not depend on the start. Ignore the start
		// position, because resolving a time would read records.
		req.from = readPosition{earliest: true}
	}
	return req, err
}

// parseUntilParam sets the end of the export from the "until" parameter, which is either a time or a cursor.
func (q *exportRequest) parseUntilParam(until string) (err error) {
	if end, isTime := parseTimePosition(restorePlusInUTCOffset(until)); isTime {
		q.untilTime = &end
		if end.since.Before(q.from.since) {
			return problem.Malformed("until", "lies before from")
		}
		return nil
	}

	if _, err := codec.ParseCursor("until", until); err != nil {
		const rule = "must be the whole cursor of a read or an export, or a time with its zone, " +
			"such as 2026-01-02T03:04:05Z"
		if until == "" {
			return problem.Malformed("until", "is empty, but "+rule)
		}
		return problem.Malformed("until", rule)
	}
	q.until, err = parseTopicCursor("until", until)
	return err
}
