package repeat

import (
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// WithoutTraceContext removes the headers of W3C Trace Context, in place. A service that is called again under the same
// idempotency key runs in another trace, so they do not tell a retry from another record.
func WithoutTraceContext(headers []batch.Header) []batch.Header {
	return slices.DeleteFunc(headers, func(h batch.Header) bool {
		return strings.EqualFold(h.Name, "traceparent") || strings.EqualFold(h.Name, "tracestate")
	})
}

// CompareHeaders returns how the headers of a retry differ from the stored ones. Their order counts only among headers
// with the same name, because a program that builds them from a map may have another order in each attempt.
func CompareHeaders(incoming, stored []batch.Header) store.Difference {
	if slices.Equal(incoming, stored) {
		return store.Difference{}
	}

	incoming, stored = sortedByName(incoming), sortedByName(stored)
	for i, h := range incoming {
		if i < len(stored) && h == stored[i] {
			continue
		}
		if slices.Contains(stored[i:], h) {
			return store.Difference{Headers: true}
		}
		return store.Difference{Headers: true, HeaderName: h.Name}
	}
	return store.Difference{Headers: len(stored) > len(incoming)}
}

func sortedByName(headers []batch.Header) []batch.Header {
	return slices.SortedStableFunc(slices.Values(headers), func(a, b batch.Header) int { return strings.Compare(a.Name, b.Name) })
}

// withoutHeaders returns a copy of a batch without its records' headers. It returns b itself if the first record has
// none, because the server then has copied none from the request.
func withoutHeaders(b batch.Batch) batch.Batch {
	var r batch.Reader
	if r.ResetVerified(b.Bytes) != nil {
		return b
	}

	var bare batch.Builder
	var rec batch.Record
	for i := range b.Count {
		if _, err := r.Next(&rec); err != nil || i == 0 && len(rec.Headers) == 0 {
			return b
		}
		rec.Headers = rec.Headers[:0]
		bare.Add(&rec)
	}
	return bare.Build()
}
