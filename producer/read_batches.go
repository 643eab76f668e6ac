package producer

import (
	"bytes"
	"context"
	"fmt"

	"github.com/oncelog/oncelog/store/batch"
)

// A batchFetcher fetches and prefetches pages of binary batches for a reader that is catching up. It holds at
// most two pages: the one being yielded, and the next. Only the reader's goroutine calls its methods, except
// for fetchPage.
type batchFetcher struct {
	client       *Client
	topic        string
	partition    int
	reuseBuffers bool // records are copied out of each page, so its buffer can be reused

	buffers    [2]*bytes.Buffer
	prefetched chan prefetchResult // receives the result of the prefetch; nil if none was started
	cancel     context.CancelFunc  // cancels the prefetch
}

type prefetchResult struct {
	page recordPage
	err  error
}

// prefetch starts fetching a page in the background. The following call of nextPage returns the result.
func (f *batchFetcher) prefetch(ctx context.Context, request Read) {
	ctx, cancel := context.WithCancel(ctx)
	body := f.bufferForNextPage()
	result := make(chan prefetchResult, 1)
	f.prefetched, f.cancel = result, cancel

	go func() {
		defer cancel()
		p, err := f.fetchPage(ctx, request, body)
		result <- prefetchResult{p, err}
	}()
}

// nextPage returns the prefetched page, or sends the request if there is no prefetch.
func (f *batchFetcher) nextPage(ctx context.Context, request Read) (recordPage, error) {
	// After cancellation, return no further page, even if one has been prefetched.
	if err := ctx.Err(); err != nil {
		return recordPage{}, err
	}

	if f.prefetched == nil {
		return f.fetchPage(ctx, request, f.bufferForNextPage())
	}
	result := <-f.prefetched
	f.prefetched = nil
	return result.page, result.err
}

// cancelAndFreeBuffers cancels any prefetch, waits for it to end, and drops the buffers. The fetcher can be used
// again afterwards.
func (f *batchFetcher) cancelAndFreeBuffers() {
	if f.prefetched != nil {
		f.cancel()
		<-f.prefetched
	}
	f.prefetched, f.buffers = nil, [2]*bytes.Buffer{}
}

// bufferForNextPage returns a buffer for the next page. It never returns the previous page's buffer, whose records may
// still be in use.
func (f *batchFetcher) bufferForNextPage() *bytes.Buffer {
	if !f.reuseBuffers {
		return new(bytes.Buffer)
	}
	f.buffers[0], f.buffers[1] = f.buffers[1], f.buffers[0]
	if f.buffers[0] == nil {
		f.buffers[0] = new(bytes.Buffer)
	}
	return f.buffers[0]
}

// fetchPage reads one page into body and verifies its checksums, so that no record of a corrupt page is yielded.
func (f *batchFetcher) fetchPage(ctx context.Context, request Read, body *bytes.Buffer) (p recordPage, err error) {
	parse := func() (pageSummary, error) {
		batches, got, err := parseStoredBatches(body.Bytes())
		if err != nil {
			return got, err
		}

		for _, b := range batches {
			if err := batch.Verify(b.Bytes, batch.Count(b.Bytes)); err != nil {
				return got, fmt.Errorf("the batch at offset %d: %w", b.BaseOffset, err)
			}
		}

		p.batches, p.count = batches, got.records
		return got, nil
	}

	p.RecordList, err = f.client.fetchRawPage(ctx, f.topic, f.partition, request, batch.ContentType, body, parse)
	return p, err
}
