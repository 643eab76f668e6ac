package bucket

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// formatRangeHeader formats the HTTP Range header for length bytes starting at offset.
func formatRangeHeader(offset, length int64) string {
	return fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
}

// skipToOffsetIfRangeIgnored returns the response body of a range request, positioned at offset. If the server
// ignored the range and sent the whole object (isRange is false), the first offset bytes are discarded.
func skipToOffsetIfRangeIgnored(content io.ReadCloser, offset int64, isRange bool) (io.ReadCloser, error) {
	if !isRange {
		if _, err := io.CopyN(io.Discard, content, offset); err != nil {
			return nil, errors.Join(err, content.Close())
		}
	}
	return content, nil
}

// maxEntries is the largest number of objects requested in one page of a listing.
const maxEntries = 1000

// A listPageQuery requests one page of an object listing from Google or Azure. The names in the query and in
// the returned page are full names, which include the prefix from the bucket's URL.
type listPageQuery struct {
	prefix     string
	from       string // object name at which the listing starts, inclusive; empty to start at the beginning
	token      string // continuation token from the previous page; empty for the first page
	maxResults int
}

// listPages implements the pagination of [Bucket.List] for Google and Azure. It calls get until it has limit
// entries or the continuation token is empty; a short page does not end the listing.
//
// It drops names <= after itself, because both providers include the start name in a listing, and an emulator
// may ignore the start name altogether.
func (l bucketLocation) listPages(
	prefix, after string, limit int, get func(listPageQuery) (page []Entry, next string, err error),
) (found []Entry, err error) {
	q := listPageQuery{prefix: l.prefix + prefix, maxResults: min(limit, maxEntries-1) + 1}
	if after != "" {
		q.from = l.prefix + after
	}

	for {
		page, next, err := get(q)
		if err != nil {
			return nil, err
		}
		for _, e := range page {
			if (after == "" || e.Name > q.from) && len(found) < limit {
				found = append(found, Entry{strings.TrimPrefix(e.Name, l.prefix), e.Size, e.Modified})
			}
		}

		if next == "" || len(found) == limit {
			return found, nil
		}
		q.token, q.maxResults = next, maxEntries
	}
}
