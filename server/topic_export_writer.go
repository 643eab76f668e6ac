package server

import (
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// serveExport answers with all selected records of a topic.
func (s *Server) serveExport(x *request.Exchange, r *http.Request, st store.Engine, media string, compressed bool) error {
	q, err := parseExportRequest(x, r, media)
	if err != nil {
		return err
	}
	for _, c := range []*codec.Cursor{q.cursor, q.until} {
		if err := s.checkCursorForRollback(r.Context(), st, q.partition.Topic, c); err != nil {
			return stripBoundsFromError(err)
		}
	}
	ctx, done := s.withCancelOnDrain(r.Context())
	defer done()
	x.NeverIdle()
	x.EndsAtDrain()
	e := topicExporter{s: s, x: x, st: st, q: &q, stop: ctx.Err, fileName: x.Partition.Topic + strings.TrimPrefix(path.Base(r.URL.Path), "export")}
	var to codec.Sink = x
	if compressed {
		x.NeedsBesideRecords(codec.GzipMemory)
		e.gzip = codec.NewGzip(x)
		to = e.gzip
	}
	e.w = q.newResponseWriter(to)
	defer e.w.Close()
	complete, end := false, x.ResetUnlessComplete()
	defer func() { end(complete) }()
	ended := x.HasLastLine() //nolint:contextcheck // it watches the server's draining, not the request
	defer ended()
	for range maxReadAttempts {
		if err = e.resolveOffsetRange(ctx); err == nil && r.Method != http.MethodHead {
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
	err = e.finishResponse(r, stripBoundsFromError(err))
	complete = err == nil
	return err
}

// topicExporter sends one export. It holds one page of records at a time.
type topicExporter struct {
	s        *Server
	x        *request.Exchange
	st       store.Engine
	q        *exportRequest
	stop     func() error // why the export must not go on
	fileName string
	w        *codec.Writer
	gzip     *codec.Gzip // between w and x; nil: the export is not compressed

	start, end codec.Cursor // each has an offset for every partition
}

// resolveOffsetRange fixes where the export begins and ends.
func (e *topicExporter) resolveOffsetRange(ctx context.Context) (err error) {
	at := e.q.cursor
	if at == nil {
		if at, err = e.s.resolveStartCursor(ctx, e.x, e.st, &e.q.readRequest); err != nil {
			return err
		}
	}
	t, err := e.st.Topic(ctx, e.q.partition.Topic)
	if err != nil {
		return err
	}
	if _, e.start, err = partitionsWithUnreadRecords(ctx, e.st, &t, at); err != nil {
		return err
	}
	e.end = e.start
	e.end.Partition, e.end.Offsets = 0, make([]int64, t.Partitions)
	for number := range e.end.Offsets {
		if e.end.Offsets[number], err = e.resolveEndOffset(ctx, number); err != nil {
			return err
		}
	}
	if e.q.until != nil {
		return e.validateEndCursor(t.Partitions)
	}
	b, err := e.st.Bounds(ctx, store.Partition{Topic: t.Name}) // only now, when all offsets are known
	e.end.LastArrivalMs = b.LastArrivalMs
	return err
}

// resolveEndOffset returns the offset before which the export of a partition ends.
func (e *topicExporter) resolveEndOffset(ctx context.Context, partition int) (int64, error) {
	p := store.Partition{Topic: e.q.partition.Topic, Number: partition}
	if e.q.untilTime != nil {
		offset, err := e.s.resolveOffset(ctx, e.x, e.st, p, *e.q.untilTime)
		if e.q.cursor != nil { // if Next-Cursor led back, the next export would repeat records
			offset = max(offset, e.start.Offsets[partition])
		}
		return offset, err
	}
	b, err := e.st.Bounds(ctx, p)
	if err != nil {
		return 0, err
	}
	if e.q.until == nil {
		// On a gateway, the cursor may come from another one that knows of later records.
		return max(b.HighWatermark, e.start.Offsets[partition]), nil
	}
	offset := e.q.until.Offset(partition)
	if lost := e.q.until.Lost(&b, offset); lost != nil {
		return 0, lost
	}
	if _, clustered := store.As[store.Clustered](e.st); offset > b.HighWatermark && !clustered {
		return 0, newCursorPastEndError()
	}
	return offset, nil
}

// validateEndCursor fails if until lies before the cursor, or has records in partitions that this server does not have.
func (e *topicExporter) validateEndCursor(partitions int) error {
	until := e.q.until
	if beyond := until.Offsets[min(len(until.Offsets), partitions):]; len(beyond) > 0 && slices.Max(beyond) > 0 {
		if _, clustered := store.As[store.Clustered](e.st); clustered {
			return newGatewayLaggingError()
		}
		return newCursorPastEndError()
	}
	if e.q.cursor == nil {
		return nil
	}
	for number, offset := range e.q.cursor.Offsets {
		if until.Offset(number) < offset {
			return problem.Malformed("until", "lies before cursor in partition "+formatInt(int64(number)))
		}
	}
	return nil
}

func newGatewayLaggingError() error {
	return problem.New(store.CodeNotReady, "this gateway cannot see all records before the end of the export yet; ask again")
}

// sendRecords sends the records between the start and the end.
func (e *topicExporter) sendRecords(ctx context.Context) error {
	for number, offset := range e.start.Offsets {
		e.q.partition.Number = number
		for end := e.end.Offsets[number]; offset < end; {
			p, err := e.readPage(ctx, offset)
			if err != nil {
				return err
			}
			e.beginResponse() // only now, so that a failure of the first read is answered with a problem
			p.End = min(p.End, end)
			if err := e.w.Part(&p); err != nil {
				return err
			}
			if err := e.w.Push(); err != nil {
				return err
			}
			offset = p.End
		}
	}
	return nil
}

// gatewayLagTimeout is how long an export waits for records that another gateway has seen, but this one has not.
const gatewayLagTimeout = 5 * time.Second

// readPage reads from an offset on. The page ends after that offset.
func (e *topicExporter) readPage(ctx context.Context, offset int64) (codec.Part, error) {
	e.x.NextPage(ctx)
	q := e.q.readRequest
	q.from = readPosition{offset: offset, cursor: &e.start}
	p, err := e.s.longPollPartition(ctx, e.x, e.st, q)
	if err == nil && p.End == offset {
		q.wait, q.untilClosed = gatewayLagTimeout, true
		p, err = e.s.longPollPartition(ctx, e.x, e.st, q)
	}
	if err == nil && p.End == offset {
		err = newGatewayLaggingError()
	}
	return p, err
}

// beginResponse sends the header of the answer, unless that has been done.
func (e *topicExporter) beginResponse() {
	if e.x.Begun() {
		return
	}
	end := &e.end
	if e.q.until != nil {
		end = e.q.until
	}
	h := e.x.Header()
	h["Content-Type"], h["Cache-Control"] = []string{e.q.media}, request.NoStore
	if e.gzip != nil { // no Content-Encoding: clients would unpack the file on the way, and many ignore a missing end
		h["Content-Type"] = []string{codec.MediaGzip}
	}
	h["Content-Disposition"] = []string{`attachment; filename="` + e.fileName + `"`} // topic names need no escapes
	h["Accept-Ranges"] = []string{"none"}
	h["X-Accel-Buffering"] = []string{"no"} // nginx would copy the export to its disk
	h["Next-Cursor"] = []string{end.String()}
	e.x.WriteHeader(http.StatusOK)
	e.w.BeginExport(e.q.escape, e.stop)
}

// finishResponse ends the answer. If the export has failed after its first byte, the error that finish returns breaks
// the connection.
func (e *topicExporter) finishResponse(r *http.Request, failure error) error {
	switch {
	case failure == nil:
		if e.beginResponse(); r.Method == http.MethodHead {
			return nil
		}
		if err := e.w.Push(); err != nil || e.gzip == nil {
			return err
		}
		return e.gzip.End()
	case e.x.Begun():
		e.w.BreakOff(exportAbortCode(failure))
		_ = e.w.Push() // if the client has gone, there is nobody to tell
	}
	return failure
}

// exportAbortCode returns the code of the problem that ends an export.
func exportAbortCode(err error) store.Code {
	if problem.IsContext(err) { // if the client can still read this, its token was revoked or changed
		return "access-ended"
	}
	return problem.CodeOf(err)
}
