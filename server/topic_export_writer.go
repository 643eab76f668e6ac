package server

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// serveExport streams all matching records of a topic in one response, as CSV or NDJSON, and optionally as a
// gzip file.
//
// An export holds one page of 1 MiB or 10,000 records in memory, plus one batch. Gzip takes 1.5 MiB more.
func (s *Server) serveExport(
	x *request.Exchange, r *http.Request, st store.Engine, media string, compressed bool,
) error {
	q, err := parseExportRequest(x, r, media)
	if err != nil {
		return err
	}
	s.decryptSearchOfAdmin(x.Caller, &q.readRequest)

	for _, c := range []*codec.Cursor{q.cursor, q.until} {
		if err := s.detectDataRollbackForReader(r.Context(), x.Caller, st, q.partition.Topic, c); err != nil {
			return stripOffsetRangeFromError(err)
		}
	}

	ctx, done := s.withCancelOnDrain(r.Context())
	defer done()
	x.MarkNeverIdle()
	x.MarkEndsAtDrain()

	// ctx is cancelled only a moment after shutdown begins. In that moment, the export could fill the space that
	// DeliverLastLineOnDrain adds to the send buffer, and a slow client would not get the last line.
	stop := func() error { return cmp.Or(ctx.Err(), s.draining.Err()) }
	e := topicExporter{
		s:        s,
		x:        x,
		st:       st,
		q:        &q,
		stop:     stop,
		fileName: x.Partition.Topic + strings.TrimPrefix(path.Base(r.URL.Path), "export"),
	}
	var to codec.Sink = x
	if compressed {
		x.SetExtraReadMemory(codec.GzipMemory)
		e.gzip = codec.NewGzip(x)
		to = e.gzip
	}
	e.w = q.newResponseWriter(to)
	defer e.w.Close()

	complete := false
	end := x.ResetUnlessComplete()
	defer func() { end(complete) }()
	cleanup := x.DeliverLastLineOnDrain() //nolint:contextcheck // it watches the drain context, not the request's
	defer cleanup()

	for range maxReadAttempts {
		if err = e.resolveOffsetRange(ctx); err == nil && r.Method != http.MethodHead {
			err = e.sendRecords(ctx)
		}
		// If retention has just trimmed the first records, retry from the new start, unless the response has
		// begun or the client asked for a specific cursor.
		if store.CodeOf(err) != store.CodeRecordsTrimmed || x.Begun() || q.cursor != nil {
			break
		}
	}

	if problem.IsContext(err) && r.Context().Err() == nil && s.draining.Err() != nil {
		err = problem.Draining()
	}
	err = e.finishResponse(r, stripOffsetRangeFromError(err))
	complete = err == nil
	return err
}

// topicExporter streams the response to one export request. It holds only one page of records in memory at a
// time, and none of the engine's resources between pages. A slow download therefore delays neither appends nor
// online compaction. An export has no limit parameter, and ignores the Range header.
type topicExporter struct {
	s        *Server
	x        *request.Exchange
	st       store.Engine
	q        *exportRequest
	stop     func() error // returns an error once the request is cancelled or the server drains
	fileName string
	w        *codec.Writer
	gzip     *codec.Gzip // compresses the output of w; nil for an uncompressed export

	bounds     topicBounds
	start, end codec.Cursor // range to export; both cursors have an offset for every partition
}

// resolveOffsetRange determines the export's start and end offsets in every partition, before any record is
// sent.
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
	if e.bounds, err = newTopicBounds(ctx, e.st, t.Name); err != nil {
		return err
	}
	if _, e.start, err = partitionsWithUnreadRecords(ctx, &e.bounds, &t, at); err != nil {
		return err
	}

	e.end = e.start
	e.end.Partition = 0
	if e.end.Offsets, err = e.resolveEndOffsets(ctx, &t); err != nil {
		return err
	}
	if e.q.until != nil {
		return e.validateEndCursor(t.Partitions)
	}

	// Put the topic's last append time into the end cursor. Read it after the end offsets, so that no exported
	// record is newer. The server would later take a newer record as proof of data loss (see rollback.go).
	b, err := e.bounds.of(ctx, 0)
	e.end.LastArrivalMs = b.LastArrivalMs
	return err
}

// resolveEndOffsets returns the exclusive end offset of the export in each partition.
func (e *topicExporter) resolveEndOffsets(ctx context.Context, t *store.Topic) (ends []int64, err error) {
	if e.q.untilTime != nil {
		return e.resolveEndTime(ctx, t)
	}

	ends = make([]int64, t.Partitions)
	for number := range ends {
		if ends[number], err = e.resolveEndOffset(ctx, number); err != nil {
			return nil, err
		}
	}
	return ends, nil
}

// resolveEndTime returns the end offsets of an export that ends at a time.
func (e *topicExporter) resolveEndTime(ctx context.Context, t *store.Topic) ([]int64, error) {
	ends, err := e.s.resolveTopicOffsets(ctx, e.x, e.st, t, *e.q.untilTime)
	if err != nil || e.q.cursor == nil {
		return ends, err
	}

	// The end must not lie before the start cursor. Otherwise Next-Cursor would move backwards, and the next export
	// would repeat records.
	for number := range ends {
		ends[number] = max(ends[number], e.start.Offsets[number])
	}
	return ends, nil
}

// resolveEndOffset returns one partition's end offset, for an export that ends at a cursor or at the end of the topic.
func (e *topicExporter) resolveEndOffset(ctx context.Context, partition int) (int64, error) {
	b, err := e.bounds.of(ctx, partition)
	if err != nil {
		return 0, err
	}
	if e.q.until == nil {
		// The start offset can exceed the high watermark if the cursor comes from another server that shares
		// the Kafka cluster and has seen newer records.
		return max(b.HighWatermark, e.start.Offsets[partition]), nil
	}

	offset := e.q.until.Offset(partition)
	if lost := e.q.until.Lost(&b, offset); lost != nil {
		return 0, lost
	}
	if offset > b.HighWatermark && !traits.Of(e.st).SharedByServers {
		return 0, newCursorPastEndError()
	}
	return offset, nil
}

// validateEndCursor returns an error if the export's "until" cursor lies before its start cursor, or covers
// records in partitions that this server does not know.
func (e *topicExporter) validateEndCursor(partitions int) error {
	until := e.q.until
	if beyond := until.Offsets[min(len(until.Offsets), partitions):]; len(beyond) > 0 && slices.Max(beyond) > 0 {
		if traits.Of(e.st).SharedByServers {
			return newRecordsNotVisibleYetError()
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

func newRecordsNotVisibleYetError() error {
	return problem.New(store.CodeNotReady,
		"this gateway cannot see all records before the end of the export yet; ask again")
}

// sendRecords streams the records from e.start to e.end, one partition after another.
//
// It must send them in ascending order. When a topic grows to a multiple of its partitions, a key can only move to a
// higher one, so that order alone keeps each key's older records before its newer ones.
func (e *topicExporter) sendRecords(ctx context.Context) error {
	var ranges []store.ReadRange
	for number, offset := range e.start.Offsets {
		if end := e.end.Offsets[number]; offset < end {
			ranges = append(ranges, store.ReadRange{Partition: number, From: offset, To: end})
		}
	}

	for i, r := range ranges {
		e.q.partition.Number = r.Partition
		e.q.plan = e.bounds.planRead(ranges[i:], e.q.maxBytes)
		for offset := r.From; offset < r.To; {
			p, err := e.readPage(ctx, offset)
			if err != nil {
				return err
			}

			// Send the response headers only after the first read has succeeded, so that an early failure still
			// gets a proper error response.
			e.beginResponse()
			p.End = min(p.End, r.To)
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

// gatewayLagTimeout is how long an export waits for records that this server cannot see yet, although another
// server of the same Kafka cluster has seen them.
const gatewayLagTimeout = 5 * time.Second

// readPage reads the next page of the current partition, starting at offset. It either advances past offset or
// returns an error.
func (e *topicExporter) readPage(ctx context.Context, offset int64) (codec.Part, error) {
	e.x.NextPage(ctx)
	q := e.q.readRequest
	q.from = readPosition{offset: offset, cursor: &e.start}
	p, err := e.s.longPollPartition(ctx, e.x, e.st, q)
	if err != nil || p.End != offset {
		return p, err
	}

	q.wait = gatewayLagTimeout
	q.untilClosed = true
	p, err = e.s.longPollPartition(ctx, e.x, e.st, q)
	if err != nil || p.End != offset {
		return p, err
	}
	return p, newRecordsNotVisibleYetError()
}

// beginResponse sends the export's response headers, unless they have already been sent.
func (e *topicExporter) beginResponse() {
	if e.x.Begun() {
		return
	}

	end := &e.end
	if e.q.until != nil {
		end = e.q.until
	}

	h := e.x.Header()
	h["Content-Type"] = []string{e.q.media}
	// Declare gzip as the Content-Type, not as a Content-Encoding. Clients decode the latter transparently, and
	// many of them would not report a truncated gzip stream.
	if e.gzip != nil {
		h["Content-Type"] = []string{codec.MediaGzip}
	}
	h["Content-Disposition"] = []string{`attachment; filename="` + e.fileName + `"`} // topic names need no escaping
	h["Accept-Ranges"] = []string{"none"}
	h["X-Accel-Buffering"] = []string{"no"} // stop nginx from buffering the export on its disk
	h["Next-Cursor"] = []string{end.String()}

	e.x.WriteHeader(http.StatusOK)
	e.w.BeginExport(e.q.escape, e.stop)
}

// finishResponse completes the export's response, or returns the given error if the export failed. If data has
// already been sent, the status code can no longer show the failure. It then writes a deliberately invalid last
// line, and the returned error aborts the connection.
//
// The abort alone is not enough, because a proxy can make the response look complete. Caddy 2.6 does, and so does
// nginx if it connects over TLS without "proxy_http_version 1.1", and any proxy whose client uses HTTP/1.0.
func (e *topicExporter) finishResponse(r *http.Request, failure error) error {
	switch {
	case failure == nil:
		e.beginResponse()
		if r.Method == http.MethodHead {
			return nil
		}
		if err := e.w.Push(); err != nil || e.gzip == nil {
			return err
		}
		return e.gzip.End()
	case e.x.Begun():
		e.w.BreakOff(errorCodeForAbortedExport(failure))
		_ = e.w.Push() // a failed flush cannot be reported to the client
	}
	return failure
}

// errorCodeForAbortedExport returns the error code to write in the last line of an aborted export.
func errorCodeForAbortedExport(err error) store.Code {
	// A cancelled context means that the client disconnected, or that its token was revoked or changed. Only in
	// the second case can the client still read the error code.
	if problem.IsContext(err) {
		return "access-ended"
	}
	return problem.CodeOf(err)
}
