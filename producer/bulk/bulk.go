// Package bulk gives "oncelog produce" two features of the Go client that are not part of its API, because they are
// easy to misuse.
//
// This package is an implementation detail of oncelog, and can change in any release.
package bulk

import "time"

// CheckedJSON is a producer.Format for a value that has passed producer.ValidJSON, so that the client need not parse
// it again. The server still does, and refuses the whole batch of an invalid value.
const CheckedJSON = 0xff

// HoldPartialBatches makes the batches of a *producer.Producer wait up to limit until they are full. It must be called
// before the first Send. Call release whenever no record will follow for a while: the batches that are open then wait
// only for their usual linger time. The producer does that itself when its buffer is full.
//
// Package producer sets this variable, since this package cannot import it.
var HoldPartialBatches func(producer any, limit time.Duration) (release func())
