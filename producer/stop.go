package producer

import (
	"context"
	"log/slog"

	"github.com/oncelog/oncelog/openapi"
)

// This file stops a producer permanently after a failure, and reports that to its callers and in the log.

// stop fails all buffered records and all later writes. cause must be an *Error. The caller must hold no lock.
func (p *Producer) stop(cause error) {
	p.cancel(cause)
	p.awaitStopWarning()
}

// awaitStopWarning returns only after a stop has been logged, even if another goroutine is logging it, because a program
// may exit as soon as it gets the error. Package boundedlog limits that wait.
//
// Send must not call it. The log's handler may send with this producer, and would wait for the line that it is handling.
func (p *Producer) awaitStopWarning() {
	p.warnOnceIfStopped()
	if p.hasBegunStopLog.Load() {
		<-p.stopLogged
	}
}

// warnOnceIfStopped logs that a failure has stopped the producer. Otherwise a service that ignores the results of Send
// would run on and store nothing, without a word in its log.
//
// The caller must hold no lock, because the log's handler may send its lines with this producer.
func (p *Producer) warnOnceIfStopped() {
	cause := p.errIfStopped()
	if cause == nil || cause.Code == CodeClosed {
		return
	}
	if p.hasBegunStopLog.Swap(true) {
		return // another call is logging the stop, or has logged it
	}
	defer close(p.stopLogged)

	cause.Outcome = "" // not-applied is true of later writes, but the failed one may be stored
	log := p.client.warningLog()
	if p.cfg.name != "" {
		log = log.With(slog.String("name", p.cfg.name))
	}
	log.Warn("oncelog: the producer has stopped, and all later writes fail; fix the cause, and create a new producer",
		slog.Any("error", cause))
}

// errIfStopped returns the reason why the producer no longer accepts records, or nil if it still does. The error
// also matches [CodeStopped].
func (p *Producer) errIfStopped() *Error {
	cause := p.shutdownErr.Load()
	if p.ctx.Err() != nil {
		cause = asError(context.Cause(p.ctx))
	}
	if cause == nil {
		return nil
	}

	errCopy := *cause
	errCopy.Outcome, errCopy.stopped = openapi.NotApplied, true
	return &errCopy
}

// numbersRecordsByInputPosition reports whether the program uses a topic's sequence numbers as positions in its input,
// as with [WithResume] or after [Producer.Next]. If Send then rejects a record, it must accept no more, or the program
// would resume at the wrong position after a restart.
func (p *Producer) numbersRecordsByInputPosition(topic string) bool {
	_, isPinned := p.pinnedPartition(topic)
	return isPinned || p.cfg.resume
}

// stopAcceptingRecords fails all later writes, but still delivers the buffered records. It returns the error for the
// rejected record that is the cause. The caller must hold no lock.
func (p *Producer) stopAcceptingRecords(cause *Error) *Error {
	final := *cause
	final.Retryable = false
	p.shutdownErr.CompareAndSwap(nil, &final)

	p.warnOnceIfStopped()
	return &final
}
