package bucket

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// byteRange returns a value for the header Range.
func byteRange(offset, length int64) string {
	return fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
}

// skipToOffsetIfRangeIgnored returns the answer to a request for a range from its offset on. A server may ignore the range, and send the
// whole object.
func skipToOffsetIfRangeIgnored(content io.ReadCloser, offset int64, isRange bool) (io.ReadCloser, error) {
	if !isRange {
		if _, err := io.CopyN(io.Discard, content, offset); err != nil {
			return nil, errors.Join(err, content.Close())
		}
	}
	return content, nil
}

// maxEntries is the largest page of a list.
const maxEntries = 1000

// listPageQuery asks Google or Azure for a page of a list. Its names, and those in the page, include the location's prefix.
type listPageQuery struct {
	prefix     string
	from       string // the first name, inclusive; may be empty
	token      string // from the page before; empty for the first one
	maxResults int
}

// listPages is [Bucket.List] for Google and Azure. Their lists begin with the name after, not behind it, and an emulator
// may ignore that name altogether. A page may be short or empty although more follow: only an empty token ends a list.
func (l bucketLocation) listPages(prefix, after string, limit int, get func(listPageQuery) (page []Entry, next string, err error)) (found []Entry, err error) {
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
				found = append(found, Entry{strings.TrimPrefix(e.Name, l.prefix), e.Size})
			}
		}
		if next == "" || len(found) == limit {
			return found, nil
		}
		q.token, q.maxResults = next, maxEntries
	}
}
