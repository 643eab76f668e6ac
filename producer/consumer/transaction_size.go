package consumer

import (
	"cmp"
	"slices"

	"github.com/oncelog/oncelog/producer"
)

// A worker splits its results at these limits before it sends them, because a refused transaction fails the server's
// health check.
const (
	// maxDestinations is the server's limit on the partitions that one transaction appends to.
	maxDestinations = 100
	// defaultMaxBatchBytes is assumed for a topic whose own limit is not known. That is the case for results that
	// name their partition, because the worker does not look up their topic.
	defaultMaxBatchBytes = 1 << 20
	// maxSharedBytes limits the encoded results of input partitions that share a transaction. It leaves room for the
	// commits within nginx's default limit of 1 MiB for a request.
	maxSharedBytes = 800 << 10
)

// appendList describes the appends of a transaction, with one element for each destination.
type appendList []producer.TxAppend

func (l appendList) indexOf(d producer.Destination) int {
	return slices.IndexFunc(l, func(a producer.TxAppend) bool { return a.Destination == d })
}

// merge adds more to l, with new destinations at the end. Like append, it may modify l, and returns the result.
func (l appendList) merge(more appendList) appendList {
	for _, a := range more {
		if i := l.indexOf(a.Destination); i >= 0 {
			l[i].Records += a.Records
			l[i].PayloadBytes += a.PayloadBytes
		} else {
			l = append(l, a)
		}
	}
	return l
}

// hasRoomFor reports whether the transaction would stay within the server's limits if more were merged into it.
func (l appendList) hasRoomFor(more appendList) bool {
	destinations := len(l)
	for _, a := range more {
		bytes := a.PayloadBytes
		if i := l.indexOf(a.Destination); i >= 0 {
			bytes += l[i].PayloadBytes
		} else {
			destinations++
		}

		if bytes > cmp.Or(a.MaxBatchBytes, defaultMaxBatchBytes) {
			return false
		}
	}
	return destinations <= maxDestinations
}

// exceedsKnownLimit reports whether the server would refuse the transaction. It assumes no default for a topic's limit,
// because a wrong guess would discard results that the server accepts.
func (l appendList) exceedsKnownLimit() bool {
	isTooLarge := func(a producer.TxAppend) bool { return a.MaxBatchBytes > 0 && a.PayloadBytes > a.MaxBatchBytes }
	return len(l) > maxDestinations || slices.ContainsFunc(l, isTooLarge)
}

// encodedBytes estimates the size of the records as JSON, with their keys and values in base64.
func (l appendList) encodedBytes() (bytes int) {
	const fieldNameBytes = 64
	for _, a := range l {
		bytes += a.PayloadBytes*4/3 + a.Records*fieldNameBytes
	}
	return bytes
}
