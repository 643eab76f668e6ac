package producer

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer/internal/page"
)

// emptyPollDelay is how long Read waits after an empty response that came at once.
const emptyPollDelay = 200 * time.Millisecond

// The pages of Read begin with firstPage records, which is the server's default, and grow by pageGrowth.
const firstPageRecords, pageGrowthFactor = 100, 4

// backlogPages is how many pages in a row must end before the high watermark until Read switches to stored batches.
// The server cannot cut a stored batch to a small limit, so a loop that wants few records is better served by JSON.
const backlogPages = 3

// Read yields the records from r.Offset up to the end of a partition. With r.Wait it follows the
// partition until the topic is closed, and waits for a missing topic as [Client.AwaitTopic] does. Temporary
// failures are retried until ctx ends. Any other error, such as [CodePositionLost], is yielded
// once and ends the sequence, as does the end of ctx.
//
// Unless r.Limit is set, Read asks for more records each time that a response is full. So it catches up quickly, and a
// loop that stops early has fetched only a few times as many records as it has used. r.MaxBytes bounds each response.
//
// Read fetches a long backlog as stored batches, and requests the next page while the loop handles the current one.
// The records are the same either way. Setting Limit, MaxBytes, Base64, Exact, Where or Contains turns this off.
func (c *Client) Read(ctx context.Context, topic string, partition int, r Read) iter.Seq2[Stored, error] {
	return func(yield func(Stored, error) bool) {
		reader := partitionReader{client: c, topic: topic, partition: partition, options: r}
		reader.run(ctx, yield)
	}
}

// Scan is a faster [Client.Read] for large topics. It yields the same records and errors, with two differences:
// [Stored.JSON] is nil, and the Key, Value and Partition of a record may point into memory that its whole page shares.
//
// That memory is never reused, so records stay valid. But keeping one record keeps its page, usually about 1 MiB, from
// being freed. A program that keeps only a few keys or values should copy them.
func (c *Client) Scan(ctx context.Context, topic string, partition int, r Read) iter.Seq2[Stored, error] {
	return func(yield func(Stored, error) bool) {
		reader := partitionReader{client: c, topic: topic, partition: partition, options: r, scan: true}
		reader.run(ctx, yield)
	}
}

// canUseStoredBatches reports whether whole stored batches can serve the read. The server neither cuts, filters nor converts them.
func (r Read) canUseStoredBatches() bool {
	return r.Limit == 0 && r.MaxBytes == 0 && !r.Base64 && !r.Exact && r.Where == Conditions{} && r.Contains == ""
}

// A partitionReader is the state of one loop over [Client.Read] or [Client.Scan].
type partitionReader struct {
	client    *Client
	topic     string
	partition int
	options   Read // as the caller gave them
	scan      bool // records have no JSON, and may point into their page

	request       Read // for the next page
	pagesBehind   int  // consecutive pages that ended before the high watermark
	batchFailures int  // consecutive requests for stored batches that failed

	decoder page.Decoder
	batches batchFetcher
}

// A recordPage is one response to a read. Its records are either in Records or in batches.
type recordPage struct {
	openapi.RecordList
	batches []StoredBatch
	count   int64 // of the records
}

func (p *recordPage) caughtUp() bool { return p.NextOffset >= p.HighWatermark }

// run yields page after page. When it returns, no request is in flight.
func (r *partitionReader) run(ctx context.Context, yield func(Stored, error) bool) {
	r.batches = batchFetcher{client: r.client, topic: r.topic, partition: r.partition, reuseBuffers: !r.scan}
	defer r.batches.release()
	r.request = r.options
	r.request.UntilClosed = true
	// The first request does not wait. If its response were lost after a long wait, a retry from Latest would skip records.
	r.request.Wait = 0
	for from := int64(0); ; { // from is where the previous page ended.
		started := time.Now()
		var p recordPage
		if err := Retry(ctx, func() (err error) { p, err = r.fetchNextPage(ctx); return err }); err != nil {
			yield(Stored{}, cmp.Or(ctx.Err(), err))
			return
		}
		// A response that came at once and got no further has not waited for records: the server is draining,
		// or no long poll gets through.
		stalled := p.NextOffset <= from && (r.options.Wait == 0 || time.Since(started) < r.request.Wait/2)
		r.advancePastPage(&p)
		if len(p.batches) > 0 && !p.caughtUp() && !stalled {
			r.batches.prefetch(ctx, r.request)
		}
		if !r.yieldPage(&p, from, yield) || p.Closed || r.options.Wait == 0 && p.caughtUp() {
			return
		}
		from = p.NextOffset
		if stalled && !sleep(ctx, emptyPollDelay) {
			yield(Stored{}, ctx.Err())
			return
		}
	}
}

// advancePastPage moves the next request past a page.
func (r *partitionReader) advancePastPage(p *recordPage) {
	q := &r.request
	q.Offset, q.Cursor, q.Wait = strconv.FormatInt(p.NextOffset, 10), p.Cursor, r.options.Wait
	if limit := cmp.Or(q.Limit, firstPageRecords); r.options.Limit == 0 && p.count >= int64(limit) {
		q.Limit = min(limit*pageGrowthFactor, page.MaxRecords)
	}
	r.pagesBehind++
	if p.caughtUp() { // A follower may now wait for days, and should not hold the memory of large pages meanwhile.
		r.pagesBehind, r.decoder = 0, page.Decoder{}
		r.batches.release()
	}
}

// fetchNextPage makes one attempt to get the next page.
//
// Stored batches are only an optimization, so after any failure the read continues in JSON, which either succeeds or
// reports the error. Each failure doubles the number of pages until the next attempt. A proxy that never lets batches
// through therefore costs only a few requests.
func (r *partitionReader) fetchNextPage(ctx context.Context) (recordPage, error) {
	if r.options.canUseStoredBatches() && r.pagesBehind>>r.batchFailures >= backlogPages {
		r.decoder = page.Decoder{}
		p, err := r.batches.next(ctx, r.request)
		if err == nil {
			r.batchFailures = 0
			return p, nil
		}
		r.batchFailures++
		r.restartWithSmallPages()
		if e, ok := errors.AsType[*Error](err); !ok || e.Retryable {
			return recordPage{}, err // The caller backs off first, which honors Retry-After.
		}
	}
	list, err := r.fetchJSON(ctx)
	if err != nil {
		r.restartWithSmallPages()
	}
	return recordPage{RecordList: list, count: int64(len(list.Records))}, err
}

// restartWithSmallPages is called after a failure. Over a link that often breaks, a large page might never arrive whole.
func (r *partitionReader) restartWithSmallPages() {
	r.request.Limit, r.pagesBehind = r.options.Limit, 0
	r.batches.release()
}

// fetchJSON requests the next page as JSON. A follower that has read nothing yet waits for its topic to be created.
func (r *partitionReader) fetchJSON(ctx context.Context) (openapi.RecordList, error) {
	list, err := r.client.fetchRecords(ctx, r.topic, r.partition, r.request, &r.decoder)
	if r.options.Wait == 0 || r.request.Cursor != "" || !errors.Is(err, CodeUnknownTopic) {
		return list, err
	}
	if n, err := strconv.ParseInt(r.request.Offset, 10, 64); err != nil || n < 0 {
		r.request.Offset = Earliest // All the topic's records arrive after this read began.
	}
	if _, err := r.client.AwaitTopic(ctx, r.topic); err != nil {
		return list, err
	}
	return r.client.fetchRecords(ctx, r.topic, r.partition, r.request, &r.decoder)
}

// yieldPage yields the records of a page that was requested from an offset. It reports whether the loop continues.
func (r *partitionReader) yieldPage(p *recordPage, from int64, yield func(Stored, error) bool) bool {
	if len(p.batches) > 0 {
		d := batchDecoder{topic: r.topic, partition: r.partition, scan: r.scan}
		return d.yieldRecords(p.batches, from, yield)
	}
	for i := range p.Records {
		record, err := ParseRecord(r.topic, r.partition, &p.Records[i])
		if r.scan {
			record.JSON = nil
		} else {
			record.JSON = new(p.Records[i]) // This is a copy, because the next page overwrites the list.
		}
		if !yield(record, err) || err != nil {
			return false
		}
	}
	return true
}
