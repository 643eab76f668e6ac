package producer

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer/internal/durations"
	"github.com/oncelog/oncelog/producer/internal/outage"
	"github.com/oncelog/oncelog/producer/internal/page"
)

// emptyPollDelay is how long a reader pauses after a poll that returned early without records. It prevents a
// busy loop.
const emptyPollDelay = 200 * time.Millisecond

// Read first requests firstPageRecords records, which is the server's default, and multiplies the limit by
// pageGrowthFactor after each full page.
const firstPageRecords, pageGrowthFactor = 100, 4

// backlogPages is how many pages in a row Read must fetch without catching up before it switches from JSON to
// the faster binary format. It starts with JSON because binary responses contain whole batches, which is
// wasteful for a caller that wants only a few records.
const backlogPages = 3

// Read returns an iterator over a partition's records, from r.Offset to the end. If r.Wait is set, it keeps
// waiting for new records until the topic is closed, and waits for a missing topic as [Client.AwaitTopic] does.
//
// Temporary failures are retried until ctx ends. Any other error, such as [CodePositionLost] or ctx's error, is
// yielded once and ends the iteration. Once ctx has ended, no further record is yielded. If requests were failing
// at that time, the error also wraps the last failure.
//
// If requests keep failing for three seconds, a warning with the cause is logged to [log/slog.Default], and
// another line when they succeed again. All loops of one Client share these two lines.
//
// Unless r.Limit is set, Read requests a larger page after each full one. It therefore catches up quickly,
// while a loop that stops early fetches only a few times as many records as it uses. r.MaxBytes limits the size
// of each response.
//
// Read fetches a long backlog as binary batches, and prefetches the next page while the loop handles the
// current one. The records are the same either way. Setting Limit, MaxBytes, Base64, Exact, Where or Contains
// turns this optimization off.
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

// canFetchBinaryBatches reports whether the read can be served with binary batches as they are stored. That rules
// out limits, filters and value conversions, which the server does not apply to stored batches.
func (r Read) canFetchBinaryBatches() bool {
	defaultPageSize := r.Limit == 0 && r.MaxBytes == 0
	defaultEncoding := !r.Base64 && !r.Exact
	unfiltered := r.Where == Conditions{} && r.Contains == "" && r.Key == nil
	return defaultPageSize && defaultEncoding && unfiltered
}

// A partitionReader is the state of one loop over [Client.Read] or [Client.Scan].
type partitionReader struct {
	client    *Client
	topic     string
	partition int
	options   Read // the caller's original options
	scan      bool // true for Client.Scan, which omits Stored.JSON and avoids copying keys and values

	request       Read // parameters of the request for the next page
	pagesBehind   int  // consecutive pages that ended before the high watermark
	batchFailures int  // consecutive failed requests for the binary batch format

	decoder page.Decoder
	batches batchFetcher
}

// A recordPage is one response to a read. Its records are in Records for a JSON response, and in batches for a
// binary one.
type recordPage struct {
	openapi.RecordList
	batches []StoredBatch
	count   int64 // number of records in the page
}

func (p *recordPage) caughtUp() bool { return p.NextOffset >= p.HighWatermark }

// run fetches pages and yields their records until the iteration ends. When it returns, no request is in
// flight.
func (r *partitionReader) run(ctx context.Context, yield func(Stored, error) bool) {
	ctx, attempts := r.client.readOutages.Watch(ctx)
	defer attempts.End(ctx)

	// ctx.Err is called for every record. On a context of its own, that is one atomic load, however deeply the
	// caller's context is nested.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	r.batches = batchFetcher{client: r.client, topic: r.topic, partition: r.partition, reuseBuffers: !r.scan}
	defer r.batches.cancelAndFreeBuffers()

	r.request = r.options
	r.request.UntilClosed = true
	// The first request is not a long poll. If its response were lost after a long wait, a retry from Latest
	// would skip the records that arrived during the wait.
	r.request.Wait = 0

	for from := int64(0); ; { // from is the offset at which the previous page ended.
		started := time.Now()
		p, err := fetchWithRetries(ctx, &r.request, r.fetchNextPage)
		if err != nil {
			yield(Stored{}, err)
			return
		}

		// Detect a response that returned early without progress, which happens when the server is shutting
		// down or a proxy breaks long polls. The next request is then delayed to avoid a busy loop.
		stalled := p.NextOffset <= from && (r.options.Wait == 0 || time.Since(started) < r.request.Wait/2)
		r.prepareNextPageRequest(&p)
		if len(p.batches) > 0 && !p.caughtUp() && !stalled {
			r.batches.prefetch(ctx, r.request)
		}

		if !r.yieldPageRecords(ctx, &p, from, yield) {
			return
		}
		if p.Closed || r.options.Wait == 0 && p.caughtUp() {
			return
		}

		from = p.NextOffset
		if stalled && !durations.Sleep(ctx, emptyPollDelay) {
			yield(Stored{}, ctx.Err())
			return
		}
	}
}

// prepareNextPageRequest sets up the request for the page after p, and raises the page size if p was full.
func (r *partitionReader) prepareNextPageRequest(p *recordPage) {
	q := &r.request
	q.Offset = strconv.FormatInt(p.NextOffset, 10)
	q.Cursor = p.Cursor
	q.Wait = r.options.Wait
	if r.options.Limit == 0 && p.count >= int64(cmp.Or(q.Limit, firstPageRecords)) {
		q.Limit = grownPageLimit(q.Limit)
	}

	r.pagesBehind++
	// A reader that has caught up may wait for days, so free the buffers that large pages needed.
	if p.caughtUp() {
		r.pagesBehind = 0
		r.decoder = page.Decoder{}
		r.batches.cancelAndFreeBuffers()
	}
}

// grownPageLimit returns the limit for the page after a full one. A limit of 0 is the server's default.
func grownPageLimit(limit int) int {
	return min(cmp.Or(limit, firstPageRecords)*pageGrowthFactor, page.MaxRecords)
}

// fetchWithRetries gets a page from fetch, which sends request, and retries temporary failures until ctx ends.
func fetchWithRetries[P any](
	ctx context.Context, request *Read, fetch func(context.Context) (P, error),
) (p P, err error) {
	err = Retry(ctx, func() (err error) {
		if p, err = fetch(ctx); err != nil {
			// A retry is not a long poll, so that it shows at once whether the server is reachable. Otherwise a
			// proxy that ends every idle long poll with an error would look like an outage.
			request.Wait = 0
		}
		return err
	})
	if err != nil && ctx.Err() != nil {
		err = outage.FromContext(ctx).WithLastFailure(ctx.Err())
	}
	return p, err
}

// fetchNextPage makes one attempt to get the next page.
//
// Binary batches are only an optimization, so after any failure the read continues in JSON, which either
// succeeds or reports the error. Each failure doubles the number of pages until batches are tried again. A
// proxy that never lets batches through therefore costs only a few requests.
func (r *partitionReader) fetchNextPage(ctx context.Context) (recordPage, error) {
	if r.options.canFetchBinaryBatches() && r.pagesBehind>>r.batchFailures >= backlogPages {
		r.decoder = page.Decoder{}
		p, err := r.batches.nextPage(ctx, r.request)
		if err == nil {
			r.batchFailures = 0
			return p, nil
		}

		r.batchFailures++
		r.resetPageSize()
		if e, ok := errors.AsType[*Error](err); !ok || e.Retryable {
			// Return the error, so that the retry loop backs off and honors Retry-After before the read falls
			// back to JSON.
			return recordPage{}, err
		}
	}

	list, err := r.fetchJSON(ctx)
	if err != nil {
		r.resetPageSize()
	}
	return recordPage{RecordList: list, count: int64(len(list.Records))}, err
}

// resetPageSize resets the page size after a failure. Over a link that often breaks, a large page might
// never arrive whole.
func (r *partitionReader) resetPageSize() {
	r.request.Limit = r.options.Limit
	r.pagesBehind = 0
	r.batches.cancelAndFreeBuffers()
}

// fetchJSON requests the next page as JSON. If the read has Wait set and has not received a page yet, it also
// waits for a missing topic to be created.
func (r *partitionReader) fetchJSON(ctx context.Context) (openapi.RecordList, error) {
	list, err := r.client.fetchRecords(ctx, r.topic, r.partition, r.request, &r.decoder)
	if r.options.Wait == 0 || r.request.Cursor != "" || !errors.Is(err, CodeUnknownTopic) {
		return list, err
	}

	if err := r.client.awaitTopicForRead(ctx, r.topic, &r.request); err != nil {
		return list, err
	}
	return r.client.fetchRecords(ctx, r.topic, r.partition, r.request, &r.decoder)
}

// awaitTopicForRead waits for a topic that request has found missing, and adjusts where the request starts.
func (c *Client) awaitTopicForRead(ctx context.Context, topic string, request *Read) error {
	if _, err := strconv.ParseInt(request.Offset, 10, 64); err != nil || strings.HasPrefix(request.Offset, "-") {
		// The topic does not exist yet, so all of its records will be newer than this read. Starting at Latest
		// would skip the first ones.
		request.Offset = Earliest
	}

	outage.FromContext(ctx).Succeeded(ctx) // the server is reachable, however long the wait for the topic takes
	_, err := c.AwaitTopic(ctx, topic)
	return err
}

// yieldPageRecords yields the records of p, which was requested at offset from. It returns false if the iteration must
// stop.
func (r *partitionReader) yieldPageRecords(
	ctx context.Context, p *recordPage, from int64, yield func(Stored, error) bool,
) bool {
	if len(p.batches) > 0 {
		d := batchDecoder{topic: r.topic, partition: r.partition, scan: r.scan}
		return d.yieldRecords(ctx, p.batches, from, yield)
	}

	for i := range p.Records {
		if err := ctx.Err(); err != nil {
			yield(Stored{}, err)
			return false
		}

		record, err := ParseRecord(r.topic, r.partition, &p.Records[i])
		if r.scan {
			record.JSON = nil
		} else {
			// Copy the record, because decoding the next page overwrites p.Records.
			record.JSON = new(p.Records[i])
		}

		if !yield(record, err) || err != nil {
			return false
		}
	}
	return true
}
