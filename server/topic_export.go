package server

import (
	"net/http"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		Export a topic as CSV
// @Description	Returns all selected records in one answer, partition after partition and each in order. The end is fixed before the first byte, and the header Next-Cursor names it; HEAD gets that header without exporting anything. The same cursor and until give the same rows, except those erased since.
// @Description	The columns are partition, offset, timestamp, key, keyBase64, form, value, contentType and headers. form is json, text, base64, or none for a tombstone. A key or value that is not UTF-8 or has a NUL is in base64. What a record does not have is an empty cell without quotes.
// @Description	If the export fails after its first byte, it ends with an unfinished line that has an open quote and the byte 0xFF, and the connection is broken off. Programs that parse the export then fail, instead of taking a part for the whole.
// @Tags			records
// @Produce		text/csv
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later, whatever its own timestamp says. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor, or a time, which means before the first record that arrived at that time or later. Like from, it goes by arrival. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
// @Param			escape		query		string		false	"By default, a text that a spreadsheet could take for a formula gets an apostrophe in front, and so does a text that begins with one. none turns that off, for databases. spreadsheet is for Excel and the like: it adds a byte order mark, puts JSON on one line with its semicolons escaped, and also guards a formula after a semicolon, a tab or a line break in a text"	Enums(none,spreadsheet)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.csv [get]
func (s *Server) exportCSV(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaCSV, false)
}

// @Summary		Export a topic as compressed CSV
// @Description	The export as CSV in a gzip file, without Content-Encoding. The file gets its end only if the export is complete, so gunzip notices a cut behind any proxy.
// @Tags			records
// @Produce		application/gzip
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later, whatever its own timestamp says. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor, or a time, which means before the first record that arrived at that time or later. Like from, it goes by arrival. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
// @Param			escape		query		string		false	"By default, a text that a spreadsheet could take for a formula gets an apostrophe in front, and so does a text that begins with one. none turns that off, for databases. spreadsheet is for Excel and the like: it adds a byte order mark, puts JSON on one line with its semicolons escaped, and also guards a formula after a semicolon, a tab or a line break in a text"	Enums(none,spreadsheet)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.csv.gz [get]
func (s *Server) exportCSVGzip(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaCSV, true)
}

// @Summary		Export a topic as NDJSON
// @Description	Like the export as CSV, but with one record in JSON on each line, as in a read of the topic with values=exact. `oncelog produce --input json` restores the exact bytes from these lines.
// @Tags			records
// @Produce		application/x-ndjson
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later, whatever its own timestamp says. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor, or a time, which means before the first record that arrived at that time or later. Like from, it goes by arrival. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
// @Success		200			{object}	openapi.TopicRecordList	"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.ndjson [get]
func (s *Server) exportNDJSON(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.serveExport(x, r, st, codec.MediaNDJSON, false)
}

// @Summary		Export a topic as compressed NDJSON
// @Description	The export as NDJSON in a gzip file, without Content-Encoding. The file gets its end only if the export is complete, so gunzip notices a cut behind any proxy.
// @Tags			records
// @Produce		application/gzip
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later, whatever its own timestamp says. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"Where to end: a cursor, or a time, which means before the first record that arrived at that time or later. Like from, it goes by arrival. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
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
	cursor, until *codec.Cursor // start and end of the export; nil if not given
	untilTime     *readPosition // set instead of until if the "until" parameter is a time
	escape        codec.Escape
}

func parseExportRequest(x *request.Exchange, r *http.Request, media string) (req exportRequest, err error) {
	q := parseReadQuery(r.URL.RawQuery)
	req.readRequest = readRequest{
		partition: x.Partition, limit: store.MaxReadRecords, maxBytes: x.Meter.Answer(defaultReadBytes),
		media: media, values: codec.ValuesExact, untruncated: true, from: q.parseFromParam(), filter: q.parseRecordFilter(),
	}
	cursor, hasCursor := q.stringParam("cursor")
	until, hasUntil := q.stringParam("until")
	if _, both := q.findParam("from"); both && hasCursor {
		q.addError("cursor", "and from cannot be given together")
	}
	if media == codec.MediaCSV {
		v, given := q.stringParam("escape")
		if req.escape = codec.Escape(v); given && req.escape != codec.EscapeNone && req.escape != codec.EscapeSpreadsheet {
			q.addError("escape", "must be spreadsheet or none, or be left out")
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
	if end, isTime := parseTimePosition(restoreTimeZonePlus(until)); isTime {
		if q.untilTime = &end; end.since.Before(q.from.since) {
			return problem.Malformed("until", "lies before from")
		}
		return nil
	}
	if _, err := codec.ParseCursor("until", until); err != nil {
		return problem.Malformed("until", "must be the whole cursor of a read or an export, or a time with its zone, such as 2026-01-02T03:04:05Z")
	}
	q.until, err = parseTopicCursor("until", until)
	return err
}
