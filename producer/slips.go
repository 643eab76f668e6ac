package producer

import (
	"log/slog"
	"sync"
)

// This file has the warnings about a programmer's slips that can lose or repeat records. The calls are not refused,
// because a program may have worked in spite of them. Each warning is logged once, so a log that sends its lines with
// the same slip does not loop.

// slipWarnings logs the warnings about slips for one [Client] and its [Producer].
type slipWarnings struct {
	log    func() *slog.Logger
	logged sync.Map // has a key for each warning so far
}

// isFirstTime reports whether the warning with this key has yet to be logged, and returns true only once.
func (s *slipWarnings) isFirstTime(key string) bool {
	_, isLogged := s.logged.LoadOrStore(key, true)
	return !isLogged
}

func (s *slipWarnings) transactionUsedAfterReturn(method string) {
	if s.isFirstTime(method) {
		s.log().Warn("oncelog: a Tx was used after its transaction's function had returned, so the call has stored "+
			"nothing; let the function wait for its goroutines", slog.String("method", method))
	}
}

// sendErrorIgnored warns once for each code, or a handler that skips invalid results on purpose would not be told that
// its topic has been deleted.
func (s *slipWarnings) sendErrorIgnored(topic string, err *Error) {
	if s.isFirstTime("ignored " + string(err.Code)) {
		s.log().Warn("oncelog: tx.Send has failed, but the transaction's function has returned nil, "+
			"so the rest is committed without that record; return the error, unless the record may be left out",
			slog.String("topic", topic), slog.Any("error", err))
	}
}

func (s *slipWarnings) negativePartition(topic string, partition int) {
	if s.isFirstTime("partitioner") {
		s.log().Warn("oncelog: the partitioner has returned a number below -1, so the record is placed as if it had "+
			"no key, and its key loses its order; use an unsigned hash",
			slog.String("topic", topic), slog.Int("result", partition))
	}
}

func (s *slipWarnings) nextWithoutName(topic string) {
	if s.isFirstTime("Next") {
		s.log().Warn("oncelog: Next is called on a producer without a name, so every run starts at 0 and stores its "+
			"whole input again; create the producer with WithName", slog.String("topic", topic))
	}
}

func (s *slipWarnings) readerShared(topic string) {
	if s.isFirstTime("Records") {
		s.log().Warn("oncelog: two loops use one TopicReader at once, so records can be repeated or skipped; "+
			"read in one loop, and pass the records to your goroutines", slog.String("topic", topic))
	}
}
