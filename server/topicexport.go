package server

import (
	"context"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		Export a topic as CSV
// @Description	Returns all selected records in one answer, partition after partition and each in order. The end is fixed before the first byte, and the header Next-Cursor names it; HEAD gets that header without reading records. The same cursor and until give the same rows, except those erased since.
// @Description	The columns are partition, offset, timestamp, key, keyBase64, form, value, contentType and headers. form is json, text, base64, or none for a tombstone. A key or value that is not UTF-8 or has a NUL is in base64. What a record does not have is an empty cell without quotes.
// @Description	If the export fails after its first byte, it ends with an unfinished line that has an open quote and the byte 0xFF, and the connection is broken off. Programs that parse the export then fail, instead of taking a part for the whole.
// @Tags			records
// @Produce		text/csv
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"The cursor at which to end. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
// @Param			escape		query		string		false	"By default, a text that a spreadsheet could take for a formula gets an apostrophe in front, and so does a text that begins with one. none turns that off, for databases"	Enums(none)
// @Success		200			{string}	string		"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.csv [get]
func (s *Server) exportCSV(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.export(x, r, st, codec.MediaCSV)
}

// @Summary		Export a topic as NDJSON
// @Description	Like the export as CSV, but with one record in JSON on each line, as in a read of the topic with values=exact. `oncelog produce --input json` restores the exact bytes from these lines.
// @Tags			records
// @Produce		application/x-ndjson
// @Param			from		query		string		false	"Where to start: earliest, latest, -N for N records before the end of each partition, or a time, which means the first record that arrived at that time or later. Default: earliest"
// @Param			cursor		query		string		false	"Instead of from: the Next-Cursor of an earlier export, or the cursor of a read of the topic"
// @Param			until		query		string		false	"The cursor at which to end. Default: the present end of the topic"
// @Param			key			query		string		false	"Only records with this key"
// @Param			where		query		[]string	false	"PLACE=TEXT: only records with this text at key, header:NAME or body:/JSON/POINTER. A * at the end matches any rest. Texts for one place are alternatives, and all places must match"	collectionFormat(multi)
// @Param			contains	query		string		false	"Only records whose key, value or a header's value contains this text, in any letter case, also behind the escapes of JSON and forms"	minlength(1)	maxlength(1024)
// @Success		200			{object}	openapi.TopicRecordList	"The records"
// @Header			200			{string}	Next-Cursor	"The cursor at which the export ends, and the next one can begin"
// @Failure	default	{object}	openapi.Problem	"records-trimmed, position-lost, records-damaged, overloaded"
// @Router			/topics/{topic}/export.ndjson [get]
func (s *Server) exportNDJSON(x *request.Exchange, r *http.Request, st store.Engine) error {
	return s.export(x, r, st, codec.MediaNDJSON)
}

// exportRequest holds the parameters of an export.
type exportRequest struct {
	readRequest
	cursor, until *codec.Cursor // nil: not given
	escape        bool
}

func parseExport(x *request.Exchange, r *http.Request, media string) (req exportRequest, err error) {
	q := parseReadQuery(r.URL.RawQuery)
	req.readRequest = readRequest{
		partition: x.Partition, limit: store.MaxReadRecords, maxBytes: x.Meter.Answer(defaultReadBytes),
		media: media, values: codec.ValuesExact, from: q.start(), filter: q.filter(),
	}
	cursor, hasCursor := q.text("cursor")
	until, hasUntil := q.text("until")
	if _, both := q.find("from"); both && hasCursor {
		q.fault("cursor", "and from cannot be given together")
	}
	if media == codec.MediaCSV {
		v, given := q.text("escape")
		if req.escape = !given; given && v != "none" {
			q.fault("escape", "must be none, or be left out")
		}
	}
	if r.Method == http.MethodHead {
		req.from = position{earliest: true} // the end does not depend on it, and finding a time would read records
	}
	if err = q.done(); err == nil && hasCursor {
		req.cursor, err = parseTopicCursor("cursor", cursor)
	}
	if err == nil && hasUntil {
		req.until, err = parseTopicCursor("until", until)
	}
	return req, err
}

// export answers with all selected records of a topic.
func (s *Server) export(x *request.Exchange, r *http.Request, st store.Engine, media string) error {
	q, err := parseExport(x, r, media)
	if err != nil {
		return err
	}
	ctx, done := s.untilDrain(r.Context())
	defer done()
	x.NeverIdle()
	e := exporter{s: s, x: x, st: st, q: &q, fileName: x.Partition.Topic + path.Ext(r.URL.Path), w: q.writer(x)}
	defer e.w.Close()
	for range readAttempts {
		if err = e.findRange(ctx); err == nil && r.Method != http.MethodHead {
			err = e.sendRecords(ctx)
		}
		// If retention has just removed the first records, an export without a cursor begins after them.
		if store.CodeOf(err) != store.CodeRecordsTrimmed || x.Begun() || q.cursor != nil {
			break
		}
	}
	if problem.IsContext(err) && r.Context().Err() == nil && s.draining.Err() != nil {
		err = problem.Draining()
	}
	return e.finish(r, withoutBounds(err))
}

// exporter sends one export. It holds one page of records at a time.
type exporter struct {
	s        *Server
	x        *request.Exchange
	st       store.Engine
	q        *exportRequest
	fileName string
	w        *codec.Writer

	start, end codec.Cursor // each has an offset for every partition
}

// findRange fixes where the export begins and ends.
func (e *exporter) findRange(ctx context.Context) (err error) {
	at := e.q.cursor
	if at == nil {
		if at, err = e.s.startOfTopic(ctx, e.x, e.st, &e.q.readRequest); err != nil {
			return err
		}
	}
	t, err := e.st.Topic(ctx, e.q.partition.Topic)
	if err != nil {
		return err
	}
	if _, e.start, err = pendingPartitions(ctx, e.st, &t, at); err != nil {
		return err
	}
	e.end = e.start
	e.end.Partition, e.end.Offsets = 0, make([]int64, t.Partitions)
	for number := range e.end.Offsets {
		if e.end.Offsets[number], err = e.endOf(ctx, number); err != nil {
			return err
		}
	}
	if e.q.until == nil {
		return nil
	}
	return e.checkUntil(t.Partitions)
}

// endOf returns the offset before which the export of a partition ends.
func (e *exporter) endOf(ctx context.Context, number int) (int64, error) {
	b, err := e.st.Bounds(ctx, store.Partition{Topic: e.q.partition.Topic, Number: number})
	if err != nil {
		return 0, err
	}
	if e.q.until == nil {
		// On a gateway, the cursor may come from another one that knows of later records.
		return max(b.HighWatermark, e.start.Offsets[number]), nil
	}
	offset := e.q.until.Offset(number)
	if lost := e.q.until.Lost(&b, offset); lost != nil {
		return 0, lost
	}
	if _, clustered := store.As[store.Clustered](e.st); offset > b.HighWatermark && !clustered {
		return 0, beyondTheEnd()
	}
	return offset, nil
}

// checkUntil fails if until lies before the cursor, or has records in partitions that this server does not have.
func (e *exporter) checkUntil(partitions int) error {
	until := e.q.until
	if beyond := until.Offsets[min(len(until.Offsets), partitions):]; len(beyond) > 0 && slices.Max(beyond) > 0 {
		if _, clustered := store.As[store.Clustered](e.st); clustered {
			return notSeenYet()
		}
		return beyondTheEnd()
	}
	if e.q.cursor == nil {
		return nil
	}
	for number, offset := range e.q.cursor.Offsets {
		if until.Offset(number) < offset {
			return problem.Malformed("until", "lies before cursor in partition "+decimal(int64(number)))
		}
	}
	return nil
}

func notSeenYet() error {
	return problem.New(store.CodeNotReady, "this gateway cannot see all records before the end of the export yet; ask again")
}

// sendRecords sends the records between the start and the end.
func (e *exporter) sendRecords(ctx context.Context) error {
	for number, offset := range e.start.Offsets {
		e.q.partition.Number = number
		for end := e.end.Offsets[number]; offset < end; {
			recs, err := e.readPage(ctx, offset)
			if err != nil {
				return err
			}
			e.begin() // only now, so that a failure of the first read is answered with a problem
			next := min(recs.End(offset), end)
			if err := e.w.Part(&codec.Part{Partition: number, From: offset, Stored: recs, Cut: codec.Cut{End: next}}); err != nil {
				return err
			}
			if err := e.w.Push(); err != nil {
				return err
			}
			offset = next
		}
	}
	return nil
}

// gatewayLag is how long an export waits for records that another gateway has seen, but this one has not.
const gatewayLag = 5 * time.Second

// readPage reads from an offset on. The page ends after that offset.
func (e *exporter) readPage(ctx context.Context, offset int64) (store.Records, error) {
	e.x.NextPage(ctx)
	q := e.q.readRequest
	q.from = position{offset: offset, of: &e.start}
	q.filter = nil // the writer selects the records, and a search would read larger pages
	recs, _, err := e.s.fetch(ctx, e.x, e.st, q)
	if err == nil && recs.End(offset) == offset {
		q.wait, q.untilClosed = gatewayLag, true
		recs, _, err = e.s.fetch(ctx, e.x, e.st, q)
	}
	if err == nil && recs.End(offset) == offset {
		err = notSeenYet()
	}
	return recs, err
}

// begin sends the header of the answer, unless that has been done.
func (e *exporter) begin() {
	if e.x.Begun() {
		return
	}
	end := &e.end
	if e.q.until != nil {
		end = e.q.until
	}
	h := e.x.Header()
	h["Content-Type"], h["Cache-Control"] = []string{e.q.media}, request.NoStore
	h["Content-Disposition"] = []string{`attachment; filename="` + e.fileName + `"`} // topic names need no escapes
	h["Accept-Ranges"] = []string{"none"}
	h["X-Accel-Buffering"] = []string{"no"} // nginx would copy the export to its disk
	h["Next-Cursor"] = []string{end.String()}
	e.x.WriteHeader(http.StatusOK)
	e.w.BeginExport(e.q.escape)
}

// finish ends the answer. If the export has failed after its first byte, the error that finish returns breaks
// the connection.
func (e *exporter) finish(r *http.Request, failure error) error {
	switch {
	case failure == nil:
		if e.begin(); r.Method == http.MethodHead {
			return nil
		}
		return e.w.Push()
	case e.x.Begun():
		e.w.BreakOff(causeOfBreak(failure))
		_ = e.w.Push() // if the client has gone, there is nobody to tell
	}
	return failure
}

// causeOfBreak returns the code of the problem that ends an export.
func causeOfBreak(err error) store.Code {
	if problem.IsContext(err) { // if the client can still read this, its token was revoked or changed
		return "access-ended"
	}
	return problem.CodeOf(err)
}
